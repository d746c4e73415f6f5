// What travels between the hypervisors of two hosts.
#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {

void put(const TunnelPart& from, wire::Envelope& envelope) {
  wire::PassagePart& to = *envelope.mutable_passage_part();
  to.set_stream(from.stream);
  to.set_instance(from.instance.value);
  to.set_endpoint(static_cast<std::uint32_t>(from.endpoint));
  to.set_offset(from.offset);
  to.set_bytes(from.bytes);
  to.set_taken(from.taken);
  to.set_end(from.end);
  to.set_broken(from.broken);
}

TunnelPart get(const wire::PassagePart& from, Checker& check) {
  check.require(from.endpoint() <= static_cast<std::uint32_t>(TunnelEndpoint::disks),
                "passage: unknown door");
  check.require(from.bytes().size() <= passage_bytes_max, "passage: too many bytes at once");
  return {from.stream(),
          {check.name(from.instance(), "passage: name too long")},
          static_cast<TunnelEndpoint>(from.endpoint()),
          from.offset(),
          from.bytes(),
          from.taken(),
          from.end(),
          from.broken()};
}

}  // namespace cierzo::codec
