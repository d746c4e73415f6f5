// The commands, reports and records of replicated disks.
#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {
namespace {

// These enumerations have the same order on the wire, after the enumerator for "not set".
template <class Wire, class Enum>
Wire put_in_order(Enum value) {
  return static_cast<Wire>(static_cast<int>(value) + 1);
}
static_assert(static_cast<int>(Replicate::Step::inspect) + 1 == wire::REPLICATE_INSPECT);
static_assert(static_cast<int>(ReplicaLink::State::failed) + 1 == wire::LINK_FAILED);
static_assert(static_cast<int>(ReplicationState::promoting) + 1 == wire::REPLICATION_PROMOTING);

template <class Wire, class Enum>
Enum get_in_order(Wire from, Enum last, Checker& check) {
  return get_enum(from, put_in_order<Wire, Enum>, last, check, "replication: unknown value");
}

std::uint16_t get_port(std::uint32_t port, Checker& check) {
  check.require(port <= UINT16_MAX, "replication: invalid port");
  return static_cast<std::uint16_t>(port);
}

const std::string& get_short(const std::string& text, Checker& check) {
  return check.name(text, "replication: a name is too long");
}

wire::DiskLayout put_layout(const DiskLayout& from) {
  wire::DiskLayout to;
  to.set_id(from.id);
  to.set_image_sample(from.image_sample);
  for (const auto& [volume, bytes] : from.sizes) {
    wire::DiskLayout::Size& size = *to.add_sizes();
    size.set_volume(volume);
    size.set_bytes(bytes);
  }
  to.set_used_bytes(from.used_bytes);
  return to;
}

DiskLayout get_layout(const wire::DiskLayout& from, Checker& check) {
  DiskLayout to{
      get_short(from.id(), check), get_short(from.image_sample(), check), {}, from.used_bytes()};
  for (const wire::DiskLayout::Size& size : from.sizes()) {
    check.require(to.sizes.emplace(get_short(size.volume(), check), size.bytes()).second,
                  "replication: duplicate volume");
  }
  return to;
}

}  // namespace

WireSamples put_samples(const DiskSamples& from) {
  WireSamples to;
  for (const auto& [volume, sample] : from) {
    wire::DiskSample& one = *to.Add();
    one.set_volume(volume);
    one.set_clusters(sample.clusters);
    one.set_digest(sample.digest);
  }
  return to;
}

DiskSamples get_samples(const WireSamples& from, Checker& check) {
  DiskSamples to;
  for (const wire::DiskSample& one : from) {
    const DiskSample sample{one.clusters(), get_short(one.digest(), check)};
    check.require(to.emplace(get_short(one.volume(), check), sample).second,
                  "replication: duplicate volume");
  }
  return to;
}

wire::Replicate put(const Replicate& from) {
  wire::Replicate to;
  to.set_step(put_in_order<wire::ReplicateStep>(from.step));
  to.set_generation(from.generation);
  to.set_resource(from.resource.value);
  to.set_image(from.image);
  *to.mutable_layout() = put_layout(from.layout);
  to.set_address(from.address);
  to.set_port(from.port);
  to.set_key(from.key);
  to.set_with_image(from.with_image);
  *to.mutable_incarnation() = put(from.incarnation);
  to.set_verify(from.verify);
  to.set_spare(from.spare);
  return to;
}

Replicate get(const wire::Replicate& from, Checker& check) {
  check.require(from.has_layout() && from.has_incarnation(), "replication: a part is missing");
  return {get_in_order(from.step(), Replicate::Step::inspect, check),
          from.generation(),
          ResourceName{get_short(from.resource(), check)},
          from.image(),
          get_layout(from.layout(), check),
          get_short(from.address(), check),
          get_port(from.port(), check),
          get_short(from.key(), check),
          from.with_image(),
          get(from.incarnation(), check),
          from.verify(),
          from.spare()};
}

wire::ReplicaLink put(const ReplicaLink& from) {
  wire::ReplicaLink to;
  to.set_state(put_in_order<wire::LinkState>(from.state));
  to.set_generation(from.generation);
  to.set_bytes(from.bytes);
  to.set_done(from.done);
  to.set_error(from.error);
  to.set_own_disk_fails(from.own_disk_fails);
  *to.mutable_layout() = put_layout(from.layout);
  return to;
}

ReplicaLink get(const wire::ReplicaLink& from, Checker& check) {
  return {get_in_order(from.state(), ReplicaLink::State::failed, check),
          from.generation(),
          from.bytes(),
          from.done(),
          from.error(),
          from.own_disk_fails(),
          get_layout(from.layout(), check)};
}

wire::Replica put(const Replica& from) {
  wire::Replica to;
  to.set_instance(from.instance.value);
  to.set_resource(from.resource.value);
  to.set_generation(from.generation);
  to.set_disk_id(from.disk_id);
  to.set_complete(from.complete);
  to.set_bytes(from.bytes);
  to.set_port(from.port);
  to.set_key(from.key);
  *to.mutable_samples() = put_samples(from.samples);
  return to;
}

Replica get(const wire::Replica& from, Checker& check) {
  check.require(!from.instance().empty(), "report: a replica without a name");
  return {InstanceName{get_short(from.instance(), check)},
          ResourceName{get_short(from.resource(), check)},
          from.generation(),
          get_short(from.disk_id(), check),
          from.complete(),
          from.bytes(),
          get_port(from.port(), check),
          get_short(from.key(), check),
          get_samples(from.samples(), check)};
}

wire::ReplicationRecord put(const ReplicationRecord& from) {
  wire::ReplicationRecord to;
  to.set_state(put_in_order<wire::ReplicationState>(from.state));
  to.set_generation(from.generation);
  to.set_replica(from.replica.value);
  to.set_promoted(from.promoted);
  to.set_before_start(from.before_start);
  return to;
}

ReplicationRecord get(const wire::ReplicationRecord& from, Checker& check) {
  return {get_in_order(from.state(), ReplicationState::promoting, check), from.generation(),
          HostId{from.replica()}, from.promoted(), from.before_start()};
}

}  // namespace cierzo::codec
