// The messages between agents, apart from those of the election. No message names its sender, which
// the connection's key identifies. (pitfall S5: sender identity)
#pragma once
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "election/message.hpp"
#include "monitor/events/event.hpp"
#include "monitor/health/path_quality.hpp"
#include "monitor/inventory/report.hpp"
#include "resources/model/action.hpp"
#include "resources/model/storage/snapshot_transfer.hpp"

namespace cierzo {

// The version handshake: the first message on every connection, in both directions. An answer shows
// that the keys are accepted. Its encoding must never change, because it is the only message that
// agents of different protocol versions read from each other.
struct Hello {
  std::uint32_t version = 0;  // The sender's wire_version.
  std::string software;       // "0.1.0"
  std::string process;        // Random for each start of the process.
  bool answer = false;        // This is the answer to a Hello.
  std::uint32_t link = 0;     // The link that carried the Hello. An answer repeats the number.
};

// A link that does not connect the reporting host with `host`, although another link does.
struct FailedLink {
  HostId host;
  std::uint32_t link = 0;
  bool operator==(const FailedLink&) const = default;
};
// Host to leader: all failed links of the sender. It is used only for the status.
struct LinkReport {
  std::vector<FailedLink> failed;
};

// Host to voters: the sender's measurements, while it knows of a faulty path.
struct PathReport {
  PathQualities paths;
};

// A message of the survey by which the leader learns which hosts each voter can reach. See
// agent/links/reach_survey.hpp. (rule 36: leader handover)
struct ReachMessage {
  enum class Kind { question, ping, pong, answer };
  Kind kind = Kind::question;
  Time at{};  // The sender's clock in a question or ping. The answer or pong echoes it.
  std::set<HostId> hosts{};  // The hosts in question, or in an answer all that the voter reaches.
};

// Leader to host: asks whether the agent of `host` can be reached at `address`.
struct AddressTest {
  std::string id;  // Matches the response.
  HostId host;
  std::string address;
};
// The response to an AddressTest.
struct AddressTested {
  std::string id;
  bool reached = false;
};

// Leader to host: orders an action. The host refuses the command if its term is old, if the host
// lease has expired or is from another term or epoch, if the boot ID or the state ID differs, or if
// its number n is not above the highest n so far. (rule 17: command fencing)
struct Command {
  Stamp id;                       // (term, n), where n increases for each host.
  std::string boot, state_id;     // The host's IDs, from the last report that the leader has.
  std::uint64_t lease_epoch = 0;  // The host's lease epoch when the command was sent.
  Action action;
  // The failovers that the catalog does not have yet; usually empty. The host stores and reports
  // these bytes until its next command, and does not read them. (rule N8: failover records)
  std::string failovers{};
};

// Host to leader: the result of a command. It is only a hint; the next report is authoritative.
struct CommandResult {
  Stamp id;
  bool refused = false;  // The command was invalid on arrival, or became invalid later.
  bool ok = false;
  std::string error;
};

// Leader to host: requests a new report, because the leader's copy is outdated or it needs
// information about further images or storage.
struct ReportRequest {
  std::vector<std::string> images;     // Absolute paths, also in the image directory; sorted.
  std::vector<std::string> storage{};  // Sources to identify, sorted.
  // The sources that the catalog declares as external disks. Only these get a marker file, because
  // a client with the role `reader` can make the leader ask about any path.
  std::vector<std::string> marked{};
  // The UUIDs of the libvirt domains that running resources were imported from, sorted. The host
  // keeps those domains from starting.
  std::vector<std::string> originals{};
  std::string shared{};                     // See agent/cluster/shared_state.hpp.
  std::vector<Requirement> requirements{};  // To check, sorted.
  // The IDs of the host's retained disks that may expire, sorted. The leader lists them only while
  // one is due. (kept_disks.hpp)
  std::vector<std::string> expendable{};
  bool operator==(const ReportRequest&) const = default;
};

// An API request that is forwarded to the leader. Only the leader of `term` may begin a change, and
// only within `valid` after it sent the heartbeat `heartbeat_at`, by its own clock. Thus a change
// never begins after its sender has reported an unknown outcome. (rule 10: leader lease check)
struct Forward {
  std::string id;  // Matches the response. Random, and new for each attempt.
  std::string method, target, body;
  Term term{};
  Time heartbeat_at{};  // Heartbeat::at of the sender's newest heartbeat from the leader.
  Duration valid{};
  std::string user{};                   // api::ApiRequest::user
  std::string role = "admin", token{};  // The client's role and token, from api::Identity.
};
// The leader's response to a Forward. `status` and `body` are those of HTTP.
struct ForwardAnswer {
  std::string id;
  int status = 200;
  std::string body;
  // A long response is split into parts, numbered from 0. `more` is false in the last one.
  std::uint32_t part = 0;
  bool more = false;
};
// A part must fit into message_bytes_max (net/transport.hpp). All parts together must hold the
// longest response, which is the export of a full catalog.
inline constexpr std::size_t answer_part_bytes = 7 * 1024 * 1024;
inline constexpr std::uint32_t answer_parts_max = 4;

// Requests the bytes of an image from `offset` on. `digest` (from digest_of()) identifies the
// content, so that late responses and changed images are detected.
struct ImageRequest {
  std::string image;  // A file name in the image directory.
  std::string digest;
  std::uint64_t offset = 0;
};
// The response to an ImageRequest. It uses a separate connection, so that it delays no heartbeat.
struct ImageBytes {
  std::string image, digest;
  std::uint64_t offset = 0;
  std::string bytes;
  std::string error;  // Empty on success.
};
// The limit for one ImageBytes.
inline constexpr std::size_t image_bytes_max = 512 * 1024;

// Source to target of a live migration: prepares the target for the VM. `id` is the ID of the
// leader's command to the source. (rule 24: migration switchover)
struct ExpectVm {
  Stamp id;
  StartVm like;  // The instance and the incarnation of the VM.
  std::uint64_t disk_bytes = 0;
  std::uint64_t replica = 0;  // This and `snapshots` are as in MigrateVm.
  std::set<std::string> snapshots{};
};
// What the source of a live migration needs to connect to the target (agent/tunnel).
struct TunnelTicket {
  std::uint16_t port = 0;  // The target's TCP port.
  Secret key{};            // The key is valid for this migration only.
};
// The response to ExpectVm.
struct VmExpected {
  Stamp id;
  InstanceName instance;
  std::string error;  // Empty if the target is ready.
  // Data that the target's driver passes to the source's driver: the result of
  // Migration::prepare_incoming_migration(), and an argument of Migration::migrate().
  std::string there;
  TunnelTicket ticket{};
  // The progress of the target's copy of the snapshots. Unless `snapshot_bytes` is 0, the target is
  // not ready yet, and the source keeps asking.
  std::uint64_t snapshot_bytes = 0, copied_bytes = 0;
};

// Source to target after a live migration: the records of the VM's last backups, which let its next
// backup be incremental. It uses the connection of ImageBytes. If it is lost, that backup is full.
struct BackupChains {
  InstanceName instance;
  std::string chains;  // A serialized backup::Chains.
};

// Voter to voter: replicates events for future leaders, on a best-effort basis
// (event_replication.hpp). With `asks`, the sender requests the events that it lacks.
struct ReplicatedEvents {
  std::vector<Event> events;
  std::vector<EventsKnown> known;  // Which events the sender has.
  bool asks = false;
  bool audit = false;  // The events belong to the audit log.
};

// Asks a host for its usage figures (agent/usage/service.hpp).
struct UsageQuestion {
  std::string id{};          // Matches the response.
  std::string series{};      // The history to return. Empty means the current figures.
  std::int64_t now = 0;      // The sender's clock, in seconds since 1970.
  std::int64_t seconds = 0;  // The length of the history.
};
struct UsageAnswer {
  std::string id;
  std::string view;  // A serialized api::UsageView, or api::UsageHistoryView for a series.
};

// A task of a job, or its status: a serialized jobs::Message (jobs/job.proto).
struct JobMessage {
  std::string bytes;
  // The next two members tell the local transport how to send the message, and are not transmitted.
  bool is_bulk = false;  // The message uses the separate connection of ImageBytes.
  // The answer to the message is exempt from the rate limit, as for ImageRequest.
  bool may_request_bulk = false;
};

// Asks the receiver of bulk transfers for bandwidth. The sender sends it once a second. `uses` has
// the measured rate of each transfer between the two hosts on that link, in bytes per second.
// (agent/links/bandwidth_budget.hpp)
struct BandwidthRequest {
  std::uint32_t link = 0;
  std::vector<std::uint64_t> uses{};
};
// The response: the bytes per second that each of those transfers may take.
struct BandwidthGrant {
  std::uint32_t link = 0;
  std::uint64_t rate = 0;
};

// A question of `agentctl doctor`, or its answer: a serialized doctor::Message (doctor.proto).
struct DoctorMessage {
  std::string bytes;
};

using PeerMessage =
    std::variant<Hello, election::Message, Report, ReportRequest, Command, CommandResult, Forward,
                 ForwardAnswer, ReplicatedEvents, ImageRequest, ImageBytes, ExpectVm, VmExpected,
                 JobMessage, LinkReport, AddressTest, AddressTested, UsageQuestion, UsageAnswer,
                 PathReport, ReachMessage, BandwidthRequest, BandwidthGrant, BackupChains,
                 DoctorMessage, SnapshotRequest, SnapshotBlocks>;

}  // namespace cierzo
