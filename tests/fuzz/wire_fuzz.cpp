// Fuzzes peer messages and stored records. Input is either rejected with a reason, or survives a
// round trip.
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>

#include "agent/proto/api.pb.h"
#include "agent/proto/codec.hpp"
#include "agent/proto/token.hpp"
#include "election/catalog/catalog.hpp"
#include "election/membership/members.hpp"

namespace {

using namespace cierzo;

void check(bool holds, const char* what, const std::string& error) {
  if (holds) return;
  std::fprintf(stderr, "%s: %s\n", what, error.c_str());
  std::abort();
}

// The first encoding may differ from the input, which can have reordered or unknown fields. Later
// encodings must equal the first.
template <class Decode, class Encode>
void check_roundtrip(std::string_view bytes, const char* what, Decode decode, Encode encode) {
  std::string error;
  const auto got = decode(bytes, error);
  check(got.has_value() == error.empty(), what, "refused without a reason, or with one accepted");
  if (!got) return;
  const std::string sent = encode(*got);
  const auto again = decode(sent, error);
  check(again.has_value(), what, error);
  check(encode(*again) == sent, what, "the round trip changed it");
}

// For decoders that return no error text.
template <class Decode, class Encode>
void check_entry(std::string_view bytes, const char* what, Decode decode, Encode encode) {
  const auto with_reason = [&](std::string_view text, std::string& error) {
    auto got = decode(std::string(text));
    if (!got) error = "cannot be read";
    return got;
  };
  check_roundtrip(bytes, what, with_reason, encode);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  check_roundtrip(
      bytes, "message",
      [](std::string_view text, std::string& error) { return decode(text, error); },
      [](const PeerMessage& message) { return encode(message); });
  check_roundtrip(bytes, "resource", decode_record<Resource>, encode_record<Resource>);
  check_roundtrip(bytes, "type", decode_type_files, encode_type_files);
  check_roundtrip(bytes, "stopped", decode_record<StoppedHostRecord>,
                  encode_record<StoppedHostRecord>);
  check_roundtrip(bytes, "record", decode_record<election::Record>,
                  encode_record<election::Record>);
  check_roundtrip(bytes, "command", decode_record<Command>, encode_record<Command>);
  check_roundtrip(bytes, "drain", decode_drain, encode_drain);
  check_roundtrip(bytes, "move", decode_record<Move>, encode_record<Move>);
  check_roundtrip(bytes, "maintenance", decode_record<MaintenanceRecord>,
                  encode_record<MaintenanceRecord>);
  check_roundtrip(bytes, "boots", decode_record<BootRecord>, encode_record<BootRecord>);
  check_roundtrip(bytes, "revision", decode_record<Revision>, encode_record<Revision>);
  check_roundtrip(bytes, "outputs", decode_record<RoleOutputs>, encode_record<RoleOutputs>);
  check_roundtrip(bytes, "breaker", decode_record<CircuitBreaker>, encode_record<CircuitBreaker>);
  check_roundtrip(bytes, "token", decode_token, encode_token);
  check_entry(bytes, "invitation", decode_invitation, encode_invitation);
  const auto as_text = [](const auto& value) { return election::encode(value); };
  check_entry(bytes, "members", election::decode_members, as_text);
  check_entry(bytes, "timing", election::decode_timing, as_text);
  check_entry(bytes, "fencing record", election::decode_fencing_record, as_text);
  return 0;
}
