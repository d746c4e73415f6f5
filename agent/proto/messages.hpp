// What travels between agents beside the election's own messages. The sender is never in the
// message: it is what the key proves. (TRAPS S5)
#pragma once
#include <string>
#include <variant>
#include <vector>

#include "election/message.hpp"
#include "monitor/events/event.hpp"
#include "monitor/inventory/report.hpp"
#include "resources/model/action.hpp"

namespace cierzo {

// The version handshake: the first message on every connection, in both directions. An answer shows
// that the keys are accepted. Its encoding must never change, because it is the only message that
// agents of different protocol versions read from each other.
struct Hello {
  std::uint32_t version = 0;  // The sender's wire_version.
  std::string software;       // "0.1.0"
  std::string process;        // Random for each start of the process.
  bool answer = false;        // This is the answer to a Hello.
};

// Leader -> host. Refused where the term is old, the permit has ended (also if another was given
// since) or is of another term, boot or state differ, or n is not above the mark. (rule 17)
struct Command {
  Stamp id;  // (term, n), n rising for each host.
  std::string boot, state_id;
  std::uint64_t lease_epoch = 0;  // The unbroken stretch of permits it was sent under.
  Action action;
};

// Host -> leader: a hint. The next report is the truth.
struct CommandResult {
  Stamp id;
  bool refused = false;  // It was not begun.
  bool ok = false;
  std::string error;
};

// Leader -> host: its digest of your report is not the one your acknowledgement carried, or it
// wants to know of these images as well; say it again.
struct ReportRequest {
  std::vector<std::string> images;     // Absolute paths, outside the images' folder or not.
  std::vector<std::string> storage{};  // Sources to identify, sorted.
  // Those among them that the catalog declares as external disks. Only these get a marker file: a
  // user who may only read can make the leader ask about any path.
  std::vector<std::string> marked{};
};

// Any agent -> leader and back: an HTTP request of the control socket that only the leader can
// answer. A change is begun only by the leader in `term`, and at most `valid` after it had sent the
// heartbeat that the sender heard last, by its own clock; so never after the sender has said that
// nobody knows what became of it. (rule 10)
struct Forward {
  std::string id;  // Random; matches the answer. Another each time that it is sent.
  std::string method, target, body;
  Term term{};
  Time heard{};  // election::Heartbeat::at of that one, given back.
  Duration valid{};
  std::string user{};  // api::ApiRequest::user
};
struct ForwardAnswer {
  std::string id;
  int status = 200;
  std::string body;
  // One that is too long for a message comes in several, from 0; `more`: this is not the last.
  std::uint32_t part = 0;
  bool more = false;
};
// Within message_bytes_max (net/transport.hpp); and so many for the longest answer there is: all
// that a catalog holds, as JSON (GET /v1/catalog).
inline constexpr std::size_t answer_part_bytes = 7 * 1024 * 1024;
inline constexpr std::uint32_t answer_parts_max = 4;

// Host that gets an image -> host that has it: what follows `offset`, please. The content is named
// by digest_of(), so that what comes late, or from an image that has changed, is not taken for it.
struct ImageRequest {
  std::string image;  // The name of a file in the images' folder.
  std::string digest;
  std::uint64_t offset = 0;
};
// The answer. It travels over a connection of its own: heartbeats do not wait behind it.
struct ImageBytes {
  std::string image, digest;
  std::uint64_t offset = 0;
  std::string bytes;
  std::string error;  // Why there are none.
};
// Of one ImageBytes: at 100 Mbit/s one such part keeps the network busy for 10 ms.
inline constexpr std::size_t image_bytes_max = 128 * 1024;

// Host that a VM leaves while it runs -> host that it moves to: make ready for it. (rule 24) `id`
// is the leader's command to the first.
struct ExpectVm {
  Stamp id;
  StartVm like;
  std::uint64_t disk_bytes = 0;
};
// The answer. `there`: as Migration::expect() gave it, for Migration::migrate().
struct VmExpected {
  Stamp id;
  InstanceName instance;
  std::string error;  // Why it will not be taken; empty: it is expected.
  std::string there;
};

// Voter -> voter: what happened, so that whoever leads next knows it as well
// (event_replication.hpp). Best effort. `asks`: for what the sender does not know.
struct ReplicatedEvents {
  std::vector<Event> events;
  std::vector<EventsKnown> known;
  bool asks = false;
};

// Between the hypervisors of two hosts while a domain moves (socket_tunnel.hpp): what one end of a
// connection has said, and how much of the other end's words it has taken. It travels over a
// connection of its own.
enum class TunnelEndpoint { hypervisor, memory, disks };  // Of MigrationSockets.
struct TunnelPart {
  std::uint64_t stream = 0;  // Random: which connection.
  // Of the first part, from the host that the domain leaves. Then the others lack it.
  InstanceName instance{};
  TunnelEndpoint endpoint{};
  std::uint64_t offset = 0;  // Of the first of the bytes. Where some are missing it is over.
  std::string bytes;
  std::uint64_t taken = 0;
  bool end = false;     // Nothing follows these bytes.
  bool broken = false;  // It is over, both ways.
};
// Of one TunnelPart: at 100 Mbit/s it keeps the network busy for 5 ms.
inline constexpr std::size_t tunnel_bytes_max = 64 * 1024;

using PeerMessage = std::variant<Hello, election::Message, Report, ReportRequest, Command,
                                 CommandResult, Forward, ForwardAnswer, ReplicatedEvents,
                                 ImageRequest, ImageBytes, ExpectVm, VmExpected, TunnelPart>;

}  // namespace cierzo
