// The messages of the migration tunnel.
#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {

void put(const TunnelPart& from, wire::Envelope& envelope) {
  wire::TunnelPart& to = *envelope.mutable_tunnel_part();
  to.set_stream(from.stream);
  to.set_instance(from.instance.value);
  to.set_endpoint(static_cast<std::uint32_t>(from.endpoint));
  to.set_offset(from.offset);
  to.set_bytes(from.bytes);
  to.set_taken(from.taken);
  to.set_end(from.end);
  to.set_broken(from.broken);
}

TunnelPart get(const wire::TunnelPart& from, Checker& check) {
  check.require(from.endpoint() <= static_cast<std::uint32_t>(TunnelEndpoint::disks),
                "tunnel: unknown endpoint");
  check.require(from.bytes().size() <= tunnel_bytes_max, "tunnel: too many bytes at once");
  return {from.stream(),
          {check.name(from.instance(), "tunnel: name too long")},
          static_cast<TunnelEndpoint>(from.endpoint()),
          from.offset(),
          from.bytes(),
          from.taken(),
          from.end(),
          from.broken()};
}

}  // namespace cierzo::codec
