// What the codec*.cpp files share. Gate file: protobuf's types stay in codec*.
//
// For every structure there are put(structure) -> message and get(message, check) -> structure. A
// get goes on after a mistake with whatever is there: the caller looks at the Checker once, at the
// end.
#pragma once
#include <string>

#include "agent/proto/messages.hpp"
#include "agent/proto/peer.pb.h"
#include "election/durable.hpp"
#include "resources/model/resource.hpp"

namespace cierzo::codec {

inline constexpr std::size_t name_bytes_max = 255;  // Of names, ids, addresses and digests.
inline constexpr Duration length_max{
    1'000'000'000'000'000'000};  // 31 years: sums with it never overflow.

class Checker {
 public:
  explicit Checker(std::string& error) : error_(error) {}
  // Keeps the first mistake. `what` is a literal: the place, as "heartbeat: no term".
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

// codec_values.cpp
wire::Term put(const Term& term);
wire::Stamp put(const Stamp& stamp);
wire::BootTime put(const BootTime& at);
wire::Timing put(const election::Timing& timing);
wire::Longest put(const election::Longest& longest);
wire::Configuration put(const election::Configuration& members);
wire::Catalog put(const election::Catalog& catalog);
wire::CatalogDelta put(const election::CatalogDelta& delta);
Term get(const wire::Term& from);
Stamp get(const wire::Stamp& from, Checker& check);
BootTime get(const wire::BootTime& from, Checker& check);
election::Timing get(const wire::Timing& from, Checker& check);
election::Longest get(const wire::Longest& from, Checker& check);
election::Configuration get(const wire::Configuration& from, Checker& check);
election::Catalog get(const wire::Catalog& from, Checker& check);
election::CatalogDelta get(const wire::CatalogDelta& from, Checker& check);
HostId get_host(std::uint32_t id, Checker& check, const char* what);  // Not nobody.
Duration get_length(std::int64_t nanoseconds, Checker& check,
                    const char* what);  // 0 to length_max.

// codec_election.cpp
wire::ElectionMessage put(const election::Message& message);
election::Message get(const wire::ElectionMessage& from, Checker& check);

// codec_action.cpp
wire::OnIsolation put(OnIsolation value);
wire::Disk put(Disk value);
wire::NetworkBy put(NetworkBy value);
wire::CloudInit put(const CloudInit& from);
wire::Ssh put(const Ssh& from);
wire::Member put(const Member& from);
Member get(const wire::Member& from, Checker& check);
OnIsolation get(wire::OnIsolation from, Checker& check);
Disk get(wire::Disk from, Checker& check);
NetworkBy get(wire::NetworkBy from, Checker& check);
CloudInit get(const wire::CloudInit& from);
Ssh get(const wire::Ssh& from);
wire::Action put(const Action& action);
Action get(const wire::Action& from, Checker& check);
wire::Command put(const Command& command);
Command get(const wire::Command& from, Checker& check);
wire::ExpectVm put(const ExpectVm& from);
ExpectVm get(const wire::ExpectVm& from, Checker& check);
wire::VmExpected put(const VmExpected& from);
VmExpected get(const wire::VmExpected& from, Checker& check);

// codec_report.cpp
wire::Report put(const Report& report);
Report get(const wire::Report& from, Checker& check);

// codec_image.cpp
wire::ImageContent put(const ImageContent& from);
wire::CopyImage put(const CopyImage& from);
wire::ImageRequest put(const ImageRequest& from);
wire::ImageBytes put(const ImageBytes& from);
ImageContent get(const wire::ImageContent& from, Checker& check);
CopyImage get(const wire::CopyImage& from, Checker& check);
ImageRequest get(const wire::ImageRequest& from, Checker& check);
ImageBytes get(const wire::ImageBytes& from, Checker& check);

// codec_disks.cpp
wire::RetainedDisk put(const RetainedDisk& from);
RetainedDisk get(const wire::RetainedDisk& from, Checker& check);

// codec_tunnel.cpp
wire::PassagePart put(const TunnelPart& from);
TunnelPart get(const wire::PassagePart& from, Checker& check);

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
    check.require(to.emplace(pair.key(), pair.value()).second, "a key is there twice");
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
  if (from.cloud_init != CloudInit{}) *to.mutable_cloud_init() = put(from.cloud_init);
  if (from.ssh != Ssh{}) *to.mutable_ssh() = put(from.ssh);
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
  to.cloud_init = get(from.cloud_init());
  to.ssh = get(from.ssh());
}

}  // namespace cierzo::codec
