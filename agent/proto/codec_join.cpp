// What hosts that come by a token say and are told, as protobuf's messages and back; the token
// itself; and what the catalog has of an invitation.
#include <google/protobuf/stubs/strutil.h>

#include "agent/config/address.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/proto/codec_views.hpp"
#include "agent/proto/token.hpp"
#include "resources/common/digest.hpp"

namespace cierzo {
namespace {

constexpr std::string_view token_begin = "cierzo1_";
constexpr std::size_t token_most = 8192;  // Characters: some dozen hosts.
constexpr std::size_t digest_length = 8;  // Of its hexadecimal digits: enough for what was torn.
constexpr const char* torn = "it is torn: copy all of it, from cierzo1_ to its end";

void fill(const api::MemberRow& from, wire::MemberRow& to) {
  to.set_id(from.id);
  to.set_name(api::utf8(from.name));
  to.set_address(api::utf8(from.address));
  to.set_key(api::utf8(from.key));
  to.set_voter(from.voter);
  to.set_witness(from.witness);
}

template <class Rows>
std::vector<api::MemberRow> members_of(const Rows& from) {
  std::vector<api::MemberRow> to;
  for (const wire::MemberRow& row : from) {
    to.push_back({row.id(), row.name(), row.address(), row.key(), row.voter(), row.witness()});
  }
  return to;
}

void fill(const std::vector<api::SettingRow>& from,
          google::protobuf::RepeatedPtrField<wire::SettingRow>* to) {
  for (const api::SettingRow& setting : from) {
    wire::SettingRow& row = *to->Add();
    row.set_key(api::utf8(setting.key));
    row.set_value(api::utf8(setting.value));
  }
}

void read(const google::protobuf::RepeatedPtrField<wire::SettingRow>& from,
          std::vector<api::SettingRow>& to) {
  for (const wire::SettingRow& row : from) to.push_back({row.key(), row.value()});
}

}  // namespace

std::string encode_invitation(const Invitation& invitation) {
  wire::InvitationRecord record;
  record.set_expires(invitation.expires);
  record.set_name(api::utf8(invitation.name));
  record.set_key(api::utf8(invitation.key));
  record.set_done(invitation.done);
  return record.SerializeAsString();
}

std::optional<Invitation> decode_invitation(std::string_view bytes) {
  wire::InvitationRecord record;
  if (!record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return std::nullopt;
  return Invitation{record.expires(), record.name(), record.key(), record.done()};
}

std::string encode_token(const Token& token) {
  wire::Token message;
  message.set_secret_key(token.secret_key);
  message.set_name(api::utf8(token.name));
  for (const api::MemberRow& member : token.members) fill(member, *message.add_members());
  const std::string bytes = message.SerializeAsString();
  std::string text;
  google::protobuf::WebSafeBase64Escape(sha256(bytes).substr(0, digest_length) + bytes, &text);
  return std::string(token_begin) + text;
}

std::optional<Token> decode_token(std::string_view text, std::string& error) {
  constexpr const char* blanks = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(blanks), text.size()));
  text = text.substr(0, text.find_last_not_of(blanks) + 1);
  if (!text.starts_with(token_begin) || text.size() > token_most) {
    error = "it is no token: agentctl host invite, on a host of the site, prints one";
    return std::nullopt;
  }
  text.remove_prefix(token_begin.size());
  error = torn;
  std::string bytes;
  if (!google::protobuf::WebSafeBase64Unescape({text.data(), text.size()}, &bytes) ||
      bytes.size() <= digest_length) {
    return std::nullopt;
  }
  const std::string digest = bytes.substr(0, digest_length);
  bytes.erase(0, digest_length);
  wire::Token message;
  if (sha256(bytes).substr(0, digest_length) != digest || !message.ParseFromString(bytes)) {
    return std::nullopt;
  }
  Token token{message.secret_key(), message.name(), members_of(message.members())};
  bool usable = !token.members.empty() && !key_error(token.secret_key);
  for (const api::MemberRow& member : token.members) {
    usable = usable && endpoint_of(member.address) && !key_error(member.key);
  }
  if (!usable) return std::nullopt;
  error.clear();
  return token;
}

namespace api {

void fill(const InviteRequest& from, wire::InviteRequest& to) {
  to.set_key(utf8(from.key));
  to.set_name(utf8(from.name));
  to.set_seconds(from.seconds);
  to.set_revoke(from.revoke);
}
void read(const wire::InviteRequest& from, InviteRequest& to) {
  to = {from.key(), from.name(), from.seconds(), from.revoke()};
}

void fill(const InviteView& from, wire::InviteView& to) {
  to.set_expires(from.expires);
  for (const MemberRow& member : from.members) cierzo::fill(member, *to.add_members());
  for (const std::string& one : from.revoked) to.add_revoked(one);
}
void read(const wire::InviteView& from, InviteView& to) {
  to = {from.expires(), members_of(from.members()), {from.revoked().begin(), from.revoked().end()}};
}

void fill(const JoinRequest& from, wire::JoinRequest& to) {
  to.set_invitation(utf8(from.invitation));
  to.set_name(utf8(from.name));
  to.set_address(utf8(from.address));
  to.set_key(utf8(from.key));
}
void read(const wire::JoinRequest& from, JoinRequest& to) {
  to = {from.invitation(), from.name(), from.address(), from.key()};
}

void fill(const TimingView& from, wire::TimingView& to) {
  cierzo::fill(from.settings, to.mutable_settings());
}
void read(const wire::TimingView& from, TimingView& to) {
  cierzo::read(from.settings(), to.settings);
}

void fill(const JoinView& from, wire::JoinView& to) {
  to.set_id(from.id);
  for (const MemberRow& member : from.members) cierzo::fill(member, *to.add_members());
  for (const NetworkRow& network : from.networks) {
    wire::NetworkRow& row = *to.add_networks();
    row.set_name(utf8(network.name));
    row.set_cidr(utf8(network.cidr));
    row.set_bridge(utf8(network.bridge));
    row.set_gateway(utf8(network.gateway));
    for (const std::string& server : network.dns) row.add_dns(utf8(server));
  }
  cierzo::fill(from.settings, to.mutable_settings());
}
void read(const wire::JoinView& from, JoinView& to) {
  to.id = from.id();
  to.members = members_of(from.members());
  for (const wire::NetworkRow& row : from.networks()) {
    to.networks.push_back({row.name(),
                           row.cidr(),
                           row.bridge(),
                           row.gateway(),
                           {row.dns().begin(), row.dns().end()}});
  }
  cierzo::read(from.settings(), to.settings);
}

// Printed by agentctl, read by nobody here.
void fill(const TokenView& from, wire::TokenView& to) {
  to.set_token(from.token);
  to.set_expires(from.expires);
}
void fill(const SetupView& from, wire::SetupView& to) {
  to.set_change(from.change);
  to.set_file(utf8(from.file));
  to.set_id(from.id);
  to.set_name(utf8(from.name));
  to.set_address(utf8(from.address));
  to.set_key(utf8(from.key));
  to.set_started(from.started);
  for (const std::string& warning : from.warnings) to.add_warnings(utf8(warning));
}

}  // namespace api
}  // namespace cierzo
