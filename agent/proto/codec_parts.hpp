// Helpers for codec*.cpp, the only files that use the generated peer messages.
//
// Each structure has a put(), which makes its message, and a get(), which reads it. get() continues
// after an error, and the caller consults the Checker once at the end.
#pragma once
#include <climits>
#include <string>
#include <type_traits>

#include "agent/proto/messages.hpp"
#include "agent/proto/peer.pb.h"
#include "election/durable.hpp"
#include "resources/model/resource.hpp"

namespace cierzo::codec {

inline constexpr std::size_t name_bytes_max = 255;  // For names, IDs, addresses and digests.
inline constexpr Duration length_max{
    1'000'000'000'000'000'000};  // 31 years. Prevents overflow in sums.

class Checker {
 public:
  explicit Checker(std::string& error) : error_(error) {}
  // Records the first error. `what` is a literal such as "heartbeat: no term".
  void require(bool condition, const char* what) {
    if (!condition && ok_) {
      ok_ = false;
      error_ = what;
    }
  }
  const std::string& name(const std::string& text, const char* what) {
    require(text.size() <= name_bytes_max, what);
    return text;
  }
  [[nodiscard]] bool ok() const { return ok_; }

 private:
  std::string& error_;
  bool ok_ = true;
};

// Reads an enumerator by inverting `to_wire`, its put(). `last` is the enumeration's last value.
template <class Enum, class Wire>
Enum get_enum(Wire from, std::type_identity_t<Wire (*)(Enum)> to_wire, Enum last, Checker& check,
              const char* what) {
  for (int i = 0; i <= static_cast<int>(last); ++i) {
    if (to_wire(static_cast<Enum>(i)) == from) return static_cast<Enum>(i);
  }
  check.require(false, what);
  return {};
}

// Parses `bytes` as a Message and converts it with `convert(message, check)`. Returns nothing and
// sets `error` if either step fails.
template <class Message, class Convert>
auto decode_as(std::string_view bytes, std::string& error, Convert convert)
    -> std::optional<std::invoke_result_t<Convert, const Message&, Checker&>> {
  Checker check(error);
  Message from;
  check.require(
      bytes.size() <= INT_MAX && from.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())),
      "malformed data");
  if (!check.ok()) return std::nullopt;
  auto to = convert(from, check);
  if (!check.ok()) return std::nullopt;
  return to;
}

// codec_values.cpp
wire::Term put(const Term& term);
wire::Stamp put(const Stamp& stamp);
wire::BootTime put(const BootTime& at);
wire::Timing put(const election::Timing& timing);
wire::LongestLeases put(const election::LongestLeases& longest);
wire::Configuration put(const election::Configuration& members);
wire::Catalog put(const election::Catalog& catalog);
wire::CatalogDelta put(const election::CatalogDelta& delta);
Term get(const wire::Term& from);
Stamp get(const wire::Stamp& from, Checker& check);
BootTime get(const wire::BootTime& from, Checker& check);
election::Timing get(const wire::Timing& from, Checker& check);
election::LongestLeases get(const wire::LongestLeases& from, Checker& check);
election::Configuration get(const wire::Configuration& from, Checker& check);
election::Catalog get(const wire::Catalog& from, Checker& check);
election::CatalogDelta get(const wire::CatalogDelta& from, Checker& check);
HostId get_host(std::uint32_t id, Checker& check, const char* what);  // Rejects 0.
Duration get_length(std::int64_t nanoseconds, Checker& check,
                    const char* what);  // 0 to length_max.

// codec_election.cpp
void put(const election::Message& message, wire::Envelope& envelope);
election::Message get(const wire::ElectionMessage& from, Checker& check);

// codec_action.cpp
wire::OnIsolation put(OnIsolation value);
wire::Disk put(Disk value);
wire::NetworkBy put(NetworkBy value);
wire::Member put(const Member& from);
Member get(const wire::Member& from, Checker& check);
OnIsolation get(wire::OnIsolation from, Checker& check);
Disk get(wire::Disk from, Checker& check);
NetworkBy get(wire::NetworkBy from, Checker& check);
wire::Action put(const Action& action);
Action get(const wire::Action& from, Checker& check);
wire::Command put(const Command& command);
Command get(const wire::Command& from, Checker& check);
void put(const ExpectVm& from, wire::Envelope& envelope);
ExpectVm get(const wire::ExpectVm& from, Checker& check);
void put(const VmExpected& from, wire::Envelope& envelope);
VmExpected get(const wire::VmExpected& from, Checker& check);

// codec_report.cpp
void put(const Report& report, wire::Envelope& envelope);
Report get(const wire::Report& from, Checker& check);

// codec_image.cpp
wire::ImageContent put(const ImageContent& from);
wire::CopyImage put(const CopyImage& from);
void put(const ImageRequest& from, wire::Envelope& envelope);
void put(const ImageBytes& from, wire::Envelope& envelope);
ImageContent get(const wire::ImageContent& from, Checker& check);
CopyImage get(const wire::CopyImage& from, Checker& check);
ImageRequest get(const wire::ImageRequest& from, Checker& check);
ImageBytes get(const wire::ImageBytes& from, Checker& check);

// codec_disks.cpp
wire::RetainedDisk put(const RetainedDisk& from);
RetainedDisk get(const wire::RetainedDisk& from, Checker& check);

// codec_replication.cpp
using WireSamples = google::protobuf::RepeatedPtrField<wire::DiskSample>;
WireSamples put_samples(const DiskSamples& from);
DiskSamples get_samples(const WireSamples& from, Checker& check);
wire::Replicate put(const Replicate& from);
wire::ReplicaLink put(const ReplicaLink& from);
wire::Replica put(const Replica& from);
wire::ReplicationRecord put(const ReplicationRecord& from);
Replicate get(const wire::Replicate& from, Checker& check);
ReplicaLink get(const wire::ReplicaLink& from, Checker& check);
Replica get(const wire::Replica& from, Checker& check);
ReplicationRecord get(const wire::ReplicationRecord& from, Checker& check);

// codec_autoscale.cpp
void put_policies(const Resource& from, wire::ResourceRecord& to);
void get_policies(const wire::ResourceRecord& from, Resource& to, Checker& check);

// codec_cloud.cpp
wire::SetGateway put(const SetGateway& from);
SetGateway get(const wire::SetGateway& from, Checker& check);
void put_overflow(const Resource& from, wire::ResourceRecord& to);
void get_overflow(const wire::ResourceRecord& from, Resource& to, Checker& check);

// codec_tunnel.cpp
void put(const TunnelPart& from, wire::Envelope& envelope);
TunnelPart get(const wire::TunnelPart& from, Checker& check);

using Pairs = google::protobuf::RepeatedPtrField<wire::Pair>;
using Strings = google::protobuf::RepeatedPtrField<std::string>;

inline void put_pairs(const std::map<std::string, std::string>& from, Pairs& to) {
  for (const auto& [key, value] : from) {
    wire::Pair& pair = *to.Add();
    pair.set_key(key);
    pair.set_value(value);
  }
}

inline std::map<std::string, std::string> get_pairs(const Pairs& from, Checker& check) {
  std::map<std::string, std::string> to;
  for (const wire::Pair& pair : from) {
    check.require(to.emplace(pair.key(), pair.value()).second, "duplicate key");
  }
  return to;
}

inline std::vector<std::string> get_names(const Strings& from, Checker& check, const char* what) {
  std::vector<std::string> to;
  for (const std::string& text : from) to.push_back(check.name(text, what));
  return to;
}

// wire::Instance and wire::ResourceRecord have the fields of VmSettings under the same names.
template <class Message>
void put_vm_settings(const VmSettings& from, Message& to) {
  to.set_memory_kib(from.memory_kib);
  to.set_vcpus(from.vcpus);
  to.set_domain_template(from.domain_template);
  for (const std::string& host : from.pool) to.add_pool(host);
  to.set_disk(put(from.disk));
  to.set_on_isolation(put(from.on_isolation));
  to.set_network(put(from.network));
  if (from.cloud_init != CloudInit{}) {
    to.mutable_cloud_init()->set_user_data(from.cloud_init.user_data);
    for (const std::string& key : from.cloud_init.ssh_keys)
      to.mutable_cloud_init()->add_ssh_keys(key);
  }
  if (from.ssh != Ssh{}) {
    to.mutable_ssh()->set_user(from.ssh.user);
    to.mutable_ssh()->set_key(from.ssh.key);
  }
  to.set_disk_bytes(from.disk_bytes);
  for (const auto& [name, volume] : from.volumes) {
    wire::Volume& made = *to.add_volumes();
    made.set_name(name);
    made.set_bytes(volume.bytes);
    made.set_mount(volume.mount);
  }
  if (from.timeouts != GuestTimeouts{}) {
    to.mutable_timeouts()->set_hang(from.timeouts.hang.count());
    to.mutable_timeouts()->set_boot(from.timeouts.boot.count());
    to.mutable_timeouts()->set_shutdown(from.timeouts.shutdown.count());
  }
  if (from.watchdog) to.set_watchdog(true);
  if (!from.disk_format.empty()) to.set_disk_format(from.disk_format);
  for (const std::string& address : from.allowed_addresses) to.add_further_addresses(address);
}

// `pool_error` is the error for a host name that is too long.
template <class Message>
void get_vm_settings(const Message& from, VmSettings& to, Checker& check, const char* pool_error) {
  to.memory_kib = from.memory_kib();
  to.vcpus = from.vcpus();
  to.domain_template = from.domain_template();
  to.pool = get_names(from.pool(), check, pool_error);
  to.on_isolation = get(from.on_isolation(), check);
  to.disk = get(from.disk(), check);
  to.network = get(from.network(), check);
  const Strings& keys = from.cloud_init().ssh_keys();
  to.cloud_init = {from.cloud_init().user_data(), {keys.begin(), keys.end()}};
  to.ssh = {from.ssh().user(), from.ssh().key()};
  to.disk_bytes = from.disk_bytes();
  for (const wire::Volume& volume : from.volumes()) {
    to.volumes[check.name(volume.name(), "name of a volume too long")] = {
        volume.bytes(), check.name(volume.mount(), "mount point of a volume too long")};
  }
  if (from.has_timeouts()) {
    constexpr const char* invalid = "an impossible timeout of a guest";
    to.timeouts = {get_length(from.timeouts().hang(), check, invalid),
                   get_length(from.timeouts().boot(), check, invalid),
                   get_length(from.timeouts().shutdown(), check, invalid)};
  }
  to.watchdog = from.watchdog();
  to.disk_format = check.name(from.disk_format(), "format of a disk too long");
  to.allowed_addresses = get_names(from.further_addresses(), check, "allowed address too long");
}

}  // namespace cierzo::codec
