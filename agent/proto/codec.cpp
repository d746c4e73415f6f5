// The envelope of the messages between agents, and the field tables of the small ones.
#include "agent/proto/codec.hpp"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <climits>

#include "agent/proto/codec_parts.hpp"
#include "manifests/utf8.hpp"
#include "monitor/inventory/report_shares.hpp"

namespace cierzo::codec {

void describe(Table<Hello>& table) {
  table.add("version", &Hello::version);
  table.add("software", &Hello::software);
  table.add("process", &Hello::process);
  table.add("answer", &Hello::answer);
  table.add("link", &Hello::link);
}

void describe(Table<FailedLink>& table) {
  table.add("host", &FailedLink::host);
  table.add("link", &FailedLink::link);
}

void describe(Table<LinkReport>& table) { table.add("failed", &LinkReport::failed, long_list); }

void describe(Table<PathQuality>& table) {
  table.add("loss_percent", &PathQuality::loss_percent);
  table.add("lossy_rounds", &PathQuality::lossy_rounds);
  table.add("outages", &PathQuality::outages);
  table.add("blocked_rounds", &PathQuality::blocked_rounds);
  table.add("blocked_bytes", &PathQuality::blocked_bytes);
}

void describe(Table<PathReport>& table) { table.add("paths", &PathReport::paths); }

void describe(Table<ReachMessage>& table) {
  table.add("kind", &ReachMessage::kind);
  table.add("at", &ReachMessage::at, duration);
  table.add("hosts", &ReachMessage::hosts);
}

void describe(Table<BandwidthRequest>& table) {
  table.add("link", &BandwidthRequest::link);
  table.add("uses", &BandwidthRequest::uses);
}

void describe(Table<BandwidthGrant>& table) {
  table.add("link", &BandwidthGrant::link);
  table.add("rate", &BandwidthGrant::rate);
}

void describe(Table<AddressTest>& table) {
  table.add("id", &AddressTest::id);
  table.add("host", &AddressTest::host);
  table.add("address", &AddressTest::address);
}

void describe(Table<AddressTested>& table) {
  table.add("id", &AddressTested::id);
  table.add("reached", &AddressTested::reached);
}

void describe(Table<UsageQuestion>& table) {
  table.add("id", &UsageQuestion::id);
  table.add("series", &UsageQuestion::series);
  table.add("now", &UsageQuestion::now);
  table.add("seconds", &UsageQuestion::seconds);
}

void describe(Table<UsageAnswer>& table) {
  table.add("id", &UsageAnswer::id);
  table.add("view", &UsageAnswer::view, long_text);
}

void describe(Table<CommandResult>& table) {
  table.add("id", &CommandResult::id, required);
  table.add("refused", &CommandResult::refused);
  table.add("ok", &CommandResult::ok);
  table.add("error", &CommandResult::error);
  table.require("both refused and done",
                [](const CommandResult& it) { return !it.refused || !it.ok; });
}

void describe(Table<ReportRequest>& table) {
  table.add("images", &ReportRequest::images, long_list);
  table.add("storage", &ReportRequest::storage, long_list);
  table.add("marked", &ReportRequest::marked, long_list);
  table.add("requirements", &ReportRequest::requirements, long_list);
  table.add("originals", &ReportRequest::originals, long_list);
  table.add("shared", &ReportRequest::shared, long_text);
  table.add("expendable", &ReportRequest::expendable, long_list);
}

void describe(Table<Forward>& table) {
  table.add("id", &Forward::id, required);
  table.add("method", &Forward::method, required);
  table.add("target", &Forward::target, required | long_text);
  table.add("body", &Forward::body, long_text);
  table.add("term", &Forward::term);
  table.add("heartbeat_at", &Forward::heartbeat_at);
  table.add("valid", &Forward::valid);
  table.add("user", &Forward::user, short_text);
  table.add("role", &Forward::role, short_text);
  table.add("token", &Forward::token, short_text);
}

void describe(Table<ForwardAnswer>& table) {
  table.add("id", &ForwardAnswer::id, required);
  table.add("status", &ForwardAnswer::status, at_least(100) | at_most(599));
  table.add("body", &ForwardAnswer::body, long_text);
  table.add("part", &ForwardAnswer::part);
  table.add("more", &ForwardAnswer::more);
}

void describe(Table<ImageRequest>& table) {
  table.add("image", &ImageRequest::image, short_text);
  table.add("digest", &ImageRequest::digest);
  table.add("offset", &ImageRequest::offset);
}

void describe(Table<ImageBytes>& table) {
  table.add("image", &ImageBytes::image, short_text);
  table.add("digest", &ImageBytes::digest);
  table.add("offset", &ImageBytes::offset);
  table.add("bytes", &ImageBytes::bytes, at_most(image_bytes_max) | long_text);
  table.add("error", &ImageBytes::error);
}

void describe(Table<ExpectVm>& table) {
  table.add("id", &ExpectVm::id, required);
  table.add("like", &ExpectVm::like, required);
  table.add("disk_bytes", &ExpectVm::disk_bytes);
  table.add("replica", &ExpectVm::replica);
  table.add("snapshots", &ExpectVm::snapshots, long_list);
}

void describe(Table<TunnelTicket>& table) {
  table.add("port", &TunnelTicket::port);
  table.add("key", &TunnelTicket::key);
}

void describe(Table<VmExpected>& table) {
  table.add("id", &VmExpected::id, required);
  table.add("instance", &VmExpected::instance, required);
  table.add("error", &VmExpected::error, note);
  table.add("there", &VmExpected::there, long_text);
  table.add("ticket", &VmExpected::ticket);
  table.add("snapshot_bytes", &VmExpected::snapshot_bytes);
  table.add("copied_bytes", &VmExpected::copied_bytes);
}

void describe(Table<BackupChains>& table) {
  table.add("instance", &BackupChains::instance, required);
  table.add("chains", &BackupChains::chains, long_text);
}

void describe(Table<SnapshotRequest>& table) {
  table.add("number", &SnapshotRequest::number);
  table.add("instance", &SnapshotRequest::instance, required);
  table.add("volume", &SnapshotRequest::volume);
  table.add("snapshot", &SnapshotRequest::snapshot);
  table.add("base", &SnapshotRequest::base);
  table.add("offset", &SnapshotRequest::offset);
}

void describe(Table<SnapshotBlocks>& table) {
  table.add("number", &SnapshotBlocks::number);
  table.add("error", &SnapshotBlocks::error, note);
  table.add("snapshots", &SnapshotBlocks::snapshots, long_list);
  table.add("file_bytes", &SnapshotBlocks::file_bytes);
  table.add("stored", &SnapshotBlocks::stored);
  table.add("data", &SnapshotBlocks::data, at_most(image_bytes_max) | long_text);
  table.add("zeroed", &SnapshotBlocks::zeroed, long_list);
  table.add("unwritten", &SnapshotBlocks::unwritten, long_list);
  table.add("next", &SnapshotBlocks::next);
}

void describe(Table<Event>& table) {
  table.add("process", &Event::process, required);
  table.add("number", &Event::number, required);
  table.add("host", &Event::host);
  table.add("at", &Event::at);
  table.add("kind", &Event::kind);
  table.add("subject", &Event::subject);
  table.add("message", &Event::message);
}

void describe(Table<EventsKnown>& table) {
  table.add("process", &EventsKnown::process);
  table.add("up_to", &EventsKnown::up_to);
}

void describe(Table<ReplicatedEvents>& table) {
  table.add("events", &ReplicatedEvents::events);
  table.add("known", &ReplicatedEvents::known);
  table.add("asks", &ReplicatedEvents::asks);
  table.add("audit", &ReplicatedEvents::audit);
}

void describe(Table<JobMessage>& table) { table.add("bytes", &JobMessage::bytes, long_text); }

void describe(Table<DoctorMessage>& table) { table.add("bytes", &DoctorMessage::bytes, long_text); }

}  // namespace cierzo::codec

namespace cierzo {
namespace {

namespace pb = google::protobuf;

constexpr std::size_t uncounted_bytes_max =
    64 * 1024;                 // A smaller message cannot exceed the limit.
constexpr int depth_max = 32;  // Valid messages are nested at most 10 deep.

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

const pb::OneofDescriptor& kinds() { return *wire::Envelope::descriptor()->oneof_decl(0); }

}  // namespace

std::string encode(const PeerMessage& message, std::uint64_t copy_id, std::string* excess,
                   std::uint32_t format_level) {
  wire::Envelope envelope;
  envelope.set_version(wire_version);
  envelope.set_copy_id(copy_id);
  envelope.set_format_level(format_level);
  const bool needs_secrets = std::holds_alternative<Command>(message) ||
                             std::holds_alternative<ExpectVm>(message) ||
                             std::holds_alternative<VmExpected>(message);
  codec::Encoding encoding{needs_secrets ? codec::Purpose::with_secrets : codec::Purpose::message};
  codec::write_oneof(message, envelope, kinds(), encoding);
  if (excess != nullptr) *excess = encoding.excess;
  return envelope.SerializeAsString();
}

std::size_t message_weight(const PeerMessage& message) {
  const std::string bytes = encode(message);
  std::size_t left = message_parts_max;
  (void)count_fields(bytes, wire::Envelope::descriptor(), 0, left);
  return bytes.size() + (message_parts_max - left) * field_weight;
}

bool is_valid_catalog_key(std::string_view key) {
  return !key.empty() && key.size() <= codec::name_bytes_max && manifests::is_utf8(key);
}

// Fields are written in the order of their numbers, so the kind follows the version.
bool is_encoded_report(std::string_view bytes) {
  using Wire = pb::internal::WireFormatLite;
  pb::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(bytes.data()),
                              static_cast<int>(bytes.substr(0, 16).size()));
  return Wire::SkipField(&in, in.ReadTag()) &&
         Wire::GetTagFieldNumber(in.ReadTag()) == wire::Envelope::kReportFieldNumber;
}

std::optional<PeerMessage> decode(std::string_view bytes, std::string& error,
                                  std::uint64_t* copy_id, bool* is_of_later_release) {
  // Protobuf would log every malformed message to stderr. The caller logs `error` once per peer.
  static const bool quiet = (google::protobuf::SetLogHandler(nullptr), true);
  (void)quiet;
  if (bytes.size() > INT_MAX || !within_field_limit(bytes)) {
    error = "too many fields";
    return std::nullopt;
  }
  codec::Checker check(error);
  wire::Envelope envelope;
  if (!codec::parse_message(bytes, envelope, check)) return std::nullopt;
  if (copy_id != nullptr) *copy_id = envelope.copy_id();
  // A Hello is read in any version, so that the transport can say why it refuses the peer.
  check.require(envelope.version() == wire_version || envelope.has_hello(),
                "incompatible protocol version");
  // The election judges the level of its messages, because it knows their cluster.
  // (rule 38: format levels)
  const bool is_above = envelope.format_level() > supported_format_levels.highest &&
                        !envelope.has_hello() && !envelope.has_election();
  const bool has_later_kind = envelope.kind_case() == wire::Envelope::KIND_NOT_SET &&
                              !envelope.GetReflection()->GetUnknownFields(envelope).empty();
  if (is_of_later_release != nullptr)
    *is_of_later_release = check.ok() && (is_above || has_later_kind);
  check.require(!is_above, "unsupported format level");
  PeerMessage message;
  check.require(check.ok() && codec::read_oneof(envelope, kinds(), message, check),
                "unknown kind of message");
  return check.ok() ? std::optional(std::move(message)) : std::nullopt;
}

}  // namespace cierzo
