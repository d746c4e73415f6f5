#include "agent/proto/token.hpp"

#include <google/protobuf/stubs/strutil.h>

#include "agent/config/address.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/peer.pb.h"
#include "manifests/utf8.hpp"
#include "resources/common/digest.hpp"

namespace cierzo {
namespace {

constexpr std::string_view token_begin = "cierzo1_";
constexpr std::size_t token_length_max = 8192;  // Characters. Enough for dozens of hosts.
constexpr std::size_t digest_length = 8;        // Hexadecimal digits. Enough to detect truncation.
constexpr const char* damaged =
    "the token is incomplete or damaged; copy all of it, starting with cierzo1_";

}  // namespace

std::string encode_invitation(const Invitation& invitation) {
  wire::InvitationRecord record;
  record.set_expires(invitation.expires);
  record.set_name(manifests::replace_invalid_utf8(invitation.name));
  record.set_key(manifests::replace_invalid_utf8(invitation.key));
  record.set_done(invitation.done);
  return record.SerializeAsString();
}

std::optional<Invitation> decode_invitation(std::string_view bytes) {
  wire::InvitationRecord record;
  if (!record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return std::nullopt;
  return Invitation{record.expires(), record.name(), record.key(), record.done()};
}

std::string encode_token(const api::JoinToken& token) {
  const std::string bytes = token.SerializeAsString();
  std::string text;
  google::protobuf::WebSafeBase64Escape(sha256(bytes).substr(0, digest_length) + bytes, &text);
  return std::string(token_begin) + text;
}

std::optional<api::JoinToken> decode_token(std::string_view text, std::string& error) {
  constexpr const char* blanks = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(blanks), text.size()));
  text = text.substr(0, text.find_last_not_of(blanks) + 1);
  if (!text.starts_with(token_begin) || text.size() > token_length_max) {
    error = "this is not a join token; create one on a cluster member with: agentctl host invite";
    return std::nullopt;
  }
  text.remove_prefix(token_begin.size());
  error = damaged;
  std::string bytes;
  if (!google::protobuf::WebSafeBase64Unescape({text.data(), text.size()}, &bytes) ||
      bytes.size() <= digest_length) {
    return std::nullopt;
  }
  const std::string digest = bytes.substr(0, digest_length);
  bytes.erase(0, digest_length);
  api::JoinToken token;
  if (sha256(bytes).substr(0, digest_length) != digest || !token.ParseFromString(bytes)) {
    return std::nullopt;
  }
  bool usable = !token.members().empty() && !key_error(token.secret_key());
  for (const api::MemberRow& member : token.members()) {
    usable = usable && endpoint_of(member.address()) && !key_error(member.key());
  }
  if (!usable) return std::nullopt;
  error.clear();
  return token;
}

}  // namespace cierzo
