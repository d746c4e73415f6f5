// Retained disks and disk records.
#include <algorithm>

#include "agent/proto/codec.hpp"
#include "agent/proto/codec_parts.hpp"

namespace cierzo {
namespace codec {

wire::RetainedDisk put(const RetainedDisk& from) {
  wire::RetainedDisk to;
  to.set_id(from.id);
  to.set_instance(from.instance.value);
  to.set_image(from.image);
  to.set_stateful(from.stateful);
  *to.mutable_last() = put(from.last);
  to.set_bytes(from.bytes);
  to.set_retained_at(from.retained_at);
  to.set_expires_at(from.expires_at);
  to.set_switched(from.switched);
  to.set_pooled(from.pooled);
  if (from.partial) to.set_partial(true);
  to.set_spare(from.spare);
  to.set_reason(from.reason);
  return to;
}

RetainedDisk get(const wire::RetainedDisk& from, Checker& check) {
  // The system clock counts nanoseconds in 64 bits, and ends in the year 2262.
  const auto time = [](std::int64_t seconds) {
    return std::clamp<std::int64_t>(seconds, 0, 9'000'000'000);
  };
  check.require(from.has_last(), "report: a part of a retained disk is missing");
  return {check.name(from.id(), "report: id of a disk too long"),
          InstanceName{check.name(from.instance(), "report: name of an instance too long")},
          from.image(),
          from.stateful(),
          get(from.last(), check),
          from.bytes(),
          time(from.retained_at()),
          time(from.expires_at()),
          from.reason(),
          from.switched(),
          from.pooled(),
          from.partial(),
          from.spare()};
}

}  // namespace codec

std::string encode_disk_record(const DiskRecord& record) {
  wire::DiskRecord to;
  to.set_instance(record.instance.value);
  to.set_resource(record.resource.value);
  to.set_host(record.host.value);
  *to.mutable_incarnation() = codec::put(record.incarnation);
  to.set_local(record.local);
  to.set_next_host(record.next_host.value);
  to.set_abandoned(record.abandoned);
  codec::put_pairs(record.storage, *to.mutable_storage());
  to.set_restore(record.restore);
  to.set_restore_host(record.restore_host.value);
  if (record.reset) to.set_reset(true);
  if (record.may_be_lost) to.set_may_be_lost(true);
  for (const std::string& volume : record.volumes) to.add_volumes(volume);
  if (record.replication != ReplicationRecord{})
    *to.mutable_replication() = codec::put(record.replication);
  return to.SerializeAsString();
}

std::optional<DiskRecord> decode_disk_record(std::string_view bytes, std::string& error) {
  return codec::decode_as<wire::DiskRecord>(
      bytes, error, [](const auto& from, codec::Checker& check) {
        check.require(!from.instance().empty() && from.has_incarnation(),
                      "disk record: a part is missing");
        return DiskRecord{
            InstanceName{check.name(from.instance(), "disk record: name too long")},
            ResourceName{check.name(from.resource(), "disk record: name too long")},
            HostId{from.host()},
            codec::get(from.incarnation(), check),
            from.local(),
            HostId{from.next_host()},
            from.abandoned(),
            codec::get_pairs(from.storage(), check),
            check.name(from.restore(), "disk record: id too long"),
            HostId{from.restore_host()},
            from.has_replication() ? codec::get(from.replication(), check) : ReplicationRecord{},
            from.reset(),
            {from.volumes().begin(), from.volumes().end()},
            from.may_be_lost()};
      });
}

}  // namespace cierzo
