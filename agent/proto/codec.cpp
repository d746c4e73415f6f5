// The envelope of the messages between agents.
#include "agent/proto/codec.hpp"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <climits>

#include "agent/proto/codec_parts.hpp"

namespace cierzo {
namespace {

using codec::Checker;
using codec::put;

void put(const Hello& from, wire::Envelope& to) {
  to.mutable_hello()->set_version(from.version);
  to.mutable_hello()->set_software(from.software);
  to.mutable_hello()->set_process(from.process);
  to.mutable_hello()->set_answer(from.answer);
  to.mutable_hello()->set_link(from.link);
}
void put(const LinkReport& from, wire::Envelope& to) {
  wire::LinkReport& report = *to.mutable_link_report();
  for (const FailedLink& failed : from.failed) {
    wire::FailedLink& made = *report.add_failed();
    made.set_host(failed.host.value);
    made.set_link(failed.link);
  }
}
LinkReport get(const wire::LinkReport& from) {
  LinkReport to;
  for (const auto& failed : from.failed())
    to.failed.push_back({HostId{failed.host()}, failed.link()});
  return to;
}
void put(const AddressTest& from, wire::Envelope& to) {
  to.mutable_address_test()->set_id(from.id);
  to.mutable_address_test()->set_host(from.host.value);
  to.mutable_address_test()->set_address(from.address);
}
AddressTest get(const wire::AddressTest& from, Checker& check) {
  return {check.name(from.id(), "address test: id too long"), HostId{from.host()},
          check.name(from.address(), "address test: address too long")};
}
void put(const AddressTested& from, wire::Envelope& to) {
  to.mutable_address_tested()->set_id(from.id);
  to.mutable_address_tested()->set_reached(from.reached);
}
AddressTested get(const wire::AddressTested& from, Checker& check) {
  return {check.name(from.id(), "address test: id too long"), from.reached()};
}
void put(const ReportRequest& from, wire::Envelope& to) {
  for (const std::string& image : from.images) to.mutable_report_request()->add_images(image);
  to.mutable_report_request()->mutable_storage()->Add(from.storage.begin(), from.storage.end());
  to.mutable_report_request()->mutable_marked()->Add(from.marked.begin(), from.marked.end());
  for (const std::string& uuid : from.originals) to.mutable_report_request()->add_originals(uuid);
  to.mutable_report_request()->set_shared(from.shared);
}
ReportRequest get(const wire::ReportRequest& from, Checker& check) {
  return {codec::get_names(from.images(), check, "report request: path of an image too long"),
          {from.storage().begin(), from.storage().end()},
          {from.marked().begin(), from.marked().end()},
          codec::get_names(from.originals(), check, "report request: UUID too long"),
          from.shared()};
}
void put(const BackupMessage& from, wire::Envelope& to) { to.set_backup(from.bytes); }
void put(const Command& from, wire::Envelope& to) { *to.mutable_command() = codec::put(from); }
void put(const CommandResult& from, wire::Envelope& to) {
  wire::CommandResult& result = *to.mutable_command_result();
  *result.mutable_id() = codec::put(from.id);
  result.set_refused(from.refused);
  result.set_ok(from.ok);
  result.set_error(from.error);
}
void put(const Forward& from, wire::Envelope& to) {
  wire::Forward& forward = *to.mutable_forward();
  forward.set_id(from.id);
  forward.set_method(from.method);
  forward.set_target(from.target);
  forward.set_body(from.body);
  *forward.mutable_term() = codec::put(from.term);
  forward.set_heartbeat_at(from.heartbeat_at.count());
  forward.set_valid(from.valid.count());
  forward.set_user(from.user);
  forward.set_role(from.role);
  forward.set_token(from.token);
}
void put(const ForwardAnswer& from, wire::Envelope& to) {
  to.mutable_forward_answer()->set_id(from.id);
  to.mutable_forward_answer()->set_status(from.status);
  to.mutable_forward_answer()->set_body(from.body);
  to.mutable_forward_answer()->set_part(from.part);
  to.mutable_forward_answer()->set_more(from.more);
}

void put(const ReplicatedEvents& from, wire::Envelope& to) {
  wire::ReplicatedEvents& message = *to.mutable_replicated_events();
  for (const Event& event : from.events) {
    wire::Event& made = *message.add_events();
    made.set_process(event.process);
    made.set_number(event.number);
    made.set_host(event.host);
    made.set_at(event.at.count());
    made.set_kind(event.kind);
    made.set_subject(event.subject);
    made.set_message(event.message);
  }
  for (const EventsKnown& known : from.known) {
    wire::EventsKnown& made = *message.add_known();
    made.set_process(known.process);
    made.set_up_to(known.up_to);
  }
  message.set_asks(from.asks);
  message.set_audit(from.audit);
}

ReplicatedEvents get(const wire::ReplicatedEvents& from, Checker& check) {
  ReplicatedEvents to;
  for (const wire::Event& event : from.events()) {
    check.require(!event.process().empty() && event.number() != 0,
                  "events: an event without a name");
    to.events.push_back({check.name(event.process(), "events: process too long"), event.number(),
                         check.name(event.host(), "events: host too long"), Duration(event.at()),
                         check.name(event.kind(), "events: kind too long"),
                         check.name(event.subject(), "events: subject too long"), event.message()});
  }
  for (const wire::EventsKnown& known : from.known()) {
    to.known.push_back({check.name(known.process(), "events: process too long"), known.up_to()});
  }
  to.asks = from.asks();
  to.audit = from.audit();
  return to;
}

Hello get(const wire::Hello& from, Checker& check) {
  return {from.version(), check.name(from.software(), "hello: version too long"),
          check.name(from.process(), "hello: process too long"), from.answer(), from.link()};
}

CommandResult get(const wire::CommandResult& from, Checker& check) {
  check.require(from.has_id(), "command result: no id");
  check.require(!from.refused() || !from.ok(), "command result: both refused and done");
  return {codec::get(from.id(), check), from.refused(), from.ok(), from.error()};
}

Forward get(const wire::Forward& from, Checker& check) {
  check.require(!from.id().empty() && !from.method().empty() && !from.target().empty(),
                "forward: a part is missing");
  return {check.name(from.id(), "forward: id too long"),
          check.name(from.method(), "forward: method too long"),
          from.target(),
          from.body(),
          codec::get(from.term()),
          Time(from.heartbeat_at()),
          Duration(from.valid()),
          check.name(from.user(), "forward: name of a user too long"),
          check.name(from.role(), "forward: role too long"),
          check.name(from.token(), "forward: token too long")};
}

ForwardAnswer get(const wire::ForwardAnswer& from, Checker& check) {
  check.require(!from.id().empty(), "forward answer: no id");
  check.require(from.status() >= 100 && from.status() <= 599, "forward answer: impossible status");
  return {check.name(from.id(), "forward answer: id too long"), from.status(), from.body(),
          from.part(), from.more()};
}

PeerMessage message_of(const wire::Envelope& from, Checker& check) {
  using Case = wire::Envelope::KindCase;
  switch (from.kind_case()) {
    case Case::kHello:
      return get(from.hello(), check);
    case Case::kElection:
      return codec::get(from.election(), check);
    case Case::kReport:
      return codec::get(from.report(), check);
    case Case::kReportRequest:
      return get(from.report_request(), check);
    case Case::kCommand:
      return codec::get(from.command(), check);
    case Case::kCommandResult:
      return get(from.command_result(), check);
    case Case::kForward:
      return get(from.forward(), check);
    case Case::kForwardAnswer:
      return get(from.forward_answer(), check);
    case Case::kReplicatedEvents:
      return get(from.replicated_events(), check);
    case Case::kImageRequest:
      return codec::get(from.image_request(), check);
    case Case::kImageBytes:
      return codec::get(from.image_bytes(), check);
    case Case::kExpectVm:
      return codec::get(from.expect_vm(), check);
    case Case::kVmExpected:
      return codec::get(from.vm_expected(), check);
    case Case::kTunnelPart:
      return codec::get(from.tunnel_part(), check);
    case Case::kBackup:
      return BackupMessage{from.backup()};
    case Case::kLinkReport:
      return get(from.link_report());
    case Case::kAddressTest:
      return get(from.address_test(), check);
    case Case::kAddressTested:
      return get(from.address_tested(), check);
    case Case::KIND_NOT_SET:
      break;
  }
  check.require(false, "unknown kind of message");
  return {};
}

namespace pb = google::protobuf;

constexpr std::size_t uncounted_bytes_max =
    64 * 1024;                 // A smaller message cannot exceed the limit.
constexpr int depth_max = 32;  // Valid messages are nested at most 6 deep.

// Subtracts the number of fields, including nested ones, from `left`. Returns false if there are
// too many. Malformed data is left for the parser to reject.
bool count_fields(std::string_view bytes, const pb::Descriptor* type, int depth,
                  std::size_t& left) {
  using Wire = pb::internal::WireFormatLite;
  if (depth > depth_max) return false;
  pb::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(bytes.data()),
                              static_cast<int>(bytes.size()));
  while (const std::uint32_t tag = in.ReadTag()) {
    if (left == 0) return false;
    --left;
    if (Wire::GetTagWireType(tag) != Wire::WIRETYPE_LENGTH_DELIMITED) {
      if (!Wire::SkipField(&in, tag)) return true;
      continue;
    }
    std::uint32_t length = 0;
    if (!in.ReadVarint32(&length)) return true;
    const auto begin = static_cast<std::size_t>(in.CurrentPosition());
    if (length > bytes.size() - begin) return true;
    const auto* field = type->FindFieldByNumber(Wire::GetTagFieldNumber(tag));
    const bool message = field != nullptr && field->type() == pb::FieldDescriptor::TYPE_MESSAGE;
    if (message &&
        !count_fields(bytes.substr(begin, length), field->message_type(), depth + 1, left))
      return false;
    if (!in.Skip(static_cast<int>(length))) return true;
  }
  return true;
}

bool within_field_limit(std::string_view bytes) {
  std::size_t left = message_parts_max;
  return bytes.size() <= uncounted_bytes_max ||
         count_fields(bytes, wire::Envelope::descriptor(), 0, left);
}

}  // namespace

std::string encode(const PeerMessage& message, std::uint64_t copy_id) {
  wire::Envelope envelope;
  envelope.set_version(wire_version);
  envelope.set_copy_id(copy_id);
  std::visit([&envelope](const auto& kind) { put(kind, envelope); }, message);
  return envelope.SerializeAsString();
}

std::optional<PeerMessage> decode(std::string_view bytes, std::string& error,
                                  std::uint64_t* copy_id) {
  // Protobuf would log every malformed message to stderr. The caller logs `error` once per peer.
  static const bool quiet = (google::protobuf::SetLogHandler(nullptr), true);
  (void)quiet;
  if (bytes.size() > INT_MAX || !within_field_limit(bytes)) {
    error = "too many fields";
    return std::nullopt;
  }
  return codec::decode_as<wire::Envelope>(bytes, error, [&](const auto& envelope, Checker& check) {
    if (copy_id != nullptr) *copy_id = envelope.copy_id();
    // A Hello is read in any version, so that the transport can say why it refuses the peer.
    check.require(envelope.version() == wire_version || envelope.has_hello(),
                  "incompatible protocol version");
    return check.ok() ? message_of(envelope, check) : PeerMessage();
  });
}

}  // namespace cierzo
