// What moves to another host while it runs. (rule 24)
//
//   it is to leave its host, and both hosts can do it  -> MigrateVm, for the host that it leaves
//   that host says: it has left, whole                 -> the copy that has arrived is resumed
//   anything else                                      -> what has arrived goes, and it runs on
//                                                         where it was, or starts on its disk there
//
// While it is under way two hosts have a copy of the same incarnation. The one that has yet to be
// let run is neither a second copy nor a disk (Copies::arrivals), so nothing else here has to know.
#include <algorithm>

#include "resources/model/spec.hpp"
#include "resources/model/unreachable_hosts.hpp"
#include "resources/reconciler/planner.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

// For a host to report what another one says has come to it.
constexpr Duration arrival_patience = std::chrono::seconds(10);
// Then it is stopped and started elsewhere, if it may be.
constexpr int migrations_max = 3;

}  // namespace

bool can_migrate(const HostView& home, const Instance& instance, const Observed& copy) {
  return home.migrates && !is_taken_down(copy) && instance.ssh == Ssh{} &&
         copy.leave.failure.count < migrations_max &&
         spec_difference(copy.spec_digest, instance.spec_digest).empty();
}

// Two at once would only share the network, and both would take longer.
const std::map<HostId, InstanceName>& Planner::migrating() {
  if (migrating_) return *migrating_;
  migrating_.emplace();
  for (const InFlight& command : cluster_.in_flight) {
    const auto* migrate = std::get_if<MigrateVm>(&command.action.work);
    if (!migrate || !tells_of_its_work(index_.host(command.action.on))) continue;
    migrating_->emplace(command.action.on, command.action.instance);
    migrating_->emplace(migrate->to, command.action.instance);
  }
  return *migrating_;
}

// Why it cannot leave while it runs, whatever other hosts are like. Empty: it can. None: there is
// nothing to say about that.
std::optional<std::string> Planner::why_not_live(const Subject& s, const Observed& copy) const {
  const HostView& home = *index_.host(copy.host);
  if (!home.migrates && home.migration_problem.empty()) return std::nullopt;
  if (!home.migrates) return home.name + " cannot do that: " + home.migration_problem;
  if (is_taken_down(copy)) return "its services are being stopped";
  const std::string differs = spec_difference(copy.spec_digest, s.instance.spec_digest);
  if (!differs.empty()) return "it runs by other settings than are declared: " + differs;
  if (s.instance.ssh != Ssh{}) return "its guest knows its host, by channel: ssh";
  const Failure& failure = copy.leave.failure;
  // What can leave in no other way is tried for ever, ever more rarely.
  if (failure.count >= migrations_max && why_bound(s, copy).empty()) {
    return "that failed " + times(failure.count) + ": " + brief(failure.error);
  }
  return "";
}

// What it waits for before it is sent to that host; empty: nothing. It serves on meanwhile, so the
// others of its resource need not wait for one another.
std::string Planner::why_not_migrated_yet(const Subject& s, const Observed& copy,
                                          const HostView& to) {
  if (!s.copies.unknown.empty()) return s.copies.unknown;
  if (!s.copies.disks.empty()) return "waits until an older disk of it is removed";
  if (brake_.too_many) return "too many hosts are away";
  std::string why = why_later("migrating it to " + index_.host_name(copy.leave.to),  //
                              copy.leave.failure);
  if (!why.empty()) return why;
  for (const HostId host : {copy.host, to.id}) {
    const auto busy = migrating().find(host);
    if (busy != migrating().end()) return "waits until " + busy->second.value + " has migrated";
  }
  return {};
}

// Whether a host has the same image is known once it has read it, soon after its agent's start.
std::string Planner::still_read(const Subject& s, const HostView& home) const {
  const std::string& image = s.instance.image;
  std::string unread;
  bool has_target = false;
  for (const HostView& host : cluster_.hosts) {
    const bool counts = host.id == home.id || (host.migrates && host.drain == HostDrain::no);
    if (!counts || !StateIndex::answers(host)) continue;
    if (const ExternalDisk* disk = find_unreported(s.instance, host)) {
      return host.name + " has not reported on " + disk->source + " yet";
    }
    if (host.id != home.id) {
      if (!rooms_.storage_problem(s.instance, host, true).empty()) continue;
      has_target = true;
    }
    if (unread.empty() && may_be_copied(s.instance) && host.images.contains(image) &&
        !host.contents.contains(image)) {
      unread = host.name + " has yet to read " + image;
    }
  }
  return has_target || s.instance.external_disks.empty() ? unread : "";
}

// True: it has got its action. False: it waits for it, and is served as ever. None: it cannot leave
// while it runs; `why_not` says why, where that is worth it.
std::optional<bool> Planner::migrates_away(const Subject& s, const Observed& copy,
                                           std::string& why_not) {
  const auto problem = why_not_live(s, copy);
  if (!problem || !problem->empty()) {
    why_not = problem.value_or("");
    return std::nullopt;
  }
  PlacementRequest wish = placement_request(s);
  wish.live_from = index_.host(copy.host);
  if (copy.leave.failure.count > 0) wish.avoid = copy.leave.to;
  Leaving leaving{s.instance.name, copy.host, Leaving::Way::waits, false, {}, true};
  const Placement there = place(wish, rooms_);
  if (!there.host) {
    const bool sent = send_image_ahead(s, wish, leaving);
    if (leaving.reason.empty()) leaving.reason = still_read(s, *wish.live_from);
    if (leaving.reason.empty()) {
      why_not = there.reason.text;
      return std::nullopt;
    }
    plan_.leaving.push_back(std::move(leaving));
    return sent;
  }
  leaving.reason = why_not_migrated_yet(s, copy, *there.host);
  if (!leaving.reason.empty()) {
    plan_.leaving.push_back(std::move(leaving));
    return false;
  }
  leaving.way = Leaving::Way::goes;
  leaving.reason = "while it runs, to " + there.host->name;
  plan_.leaving.push_back(std::move(leaving));
  rooms_.take(there.host->id, s.instance);
  migrating_->emplace(copy.host, s.instance.name);
  migrating_->emplace(there.host->id, s.instance.name);
  act(s.instance.name, copy.host,
      MigrateVm{s.instance, copy.incarnation, there.host->id, there.host->name},
      why_leaves(s, copy));
  return true;
}

// "migrating to node3, 43 %"
std::string Planner::how_far(const Subject& s, const MigrateVm& migrate) const {
  std::string text = "migrating to " + index_.host_name(migrate.to);
  const Observed* copy = s.copies.right();
  if (!copy || copy->leave.state != Leave::State::under_way || copy->leave.bytes == 0) return text;
  const std::uint64_t percent = copy->leave.done * 100 / copy->leave.bytes;
  return text + ", " + std::to_string(std::min<std::uint64_t>(percent, 99)) + " %";
}

// Nobody has a command for it. True: it has got its action, or waits.
bool Planner::tend_arrival(const Subject& s) {
  const Copies& copies = s.copies;
  if (copies.arrivals.empty()) return awaits_arrival(s);
  const Observed& arrival = *copies.arrivals.front();
  const InstanceName& name = s.instance.name;
  const std::string where = index_.host_name(arrival.host);
  if (!copies.unknown.empty()) {
    if (copies.right()) return false;  // It is served where it runs.
    block(name, true, ReasonCode::host_unreachable, "has come to " + where + "; " + copies.unknown);
    return true;
  }
  const auto give_up = [&](const std::string& why) {
    if (arrival.presence == Presence::absent) {
      act(name, arrival.host, RemoveDisk{Disposal::erase}, why);
    } else {
      act(name, arrival.host,
          StopVm{arrival.incarnation, Duration::zero(), arrival.disk == Disk::local,
                 Disposal::erase},
          why);
    }
    return true;
  };
  if (const Observed* runs = copies.right()) {
    return give_up("its migration has failed: it is on " + index_.host_name(runs->host));
  }
  const bool has_left = copies.left && copies.left->leave.copy == arrival.incarnation;
  const bool said = has_left && copies.left->leave.to == arrival.host;
  // What an earlier try brought here has the same incarnation, and lacks all that was written
  // since.
  const HostView* went_to = has_left && !said ? index_.host(copies.left->leave.to) : nullptr;
  if (went_to && went_to->state != HostState::lost) {
    return give_up("its migration has failed: it has left for " + went_to->name + " since");
  }
  const auto resume = [&](const std::string& why) {
    act_to_run(s, arrival.host, Resume{arrival.incarnation, {}, arrival.paused_under}, why, true);
    return true;
  };
  if (arrival.arrival == Arrival::whole && said) {
    return resume("has come from " + index_.host_name(copies.left->host));
  }
  if (said && awaits_arrival(s)) return true;  // Its report is older than the other host's.
  // Nobody says so. On a shared disk, or beside its own, it could be older than what it was on: the
  // other host may have let it run on for a while. Where that disk is gone it is the newest there
  // is.
  const bool alone =
      arrival.arrival == Arrival::whole && arrival.disk == Disk::local && copies.disks.empty();
  if (!alone) return give_up("nobody says that it has come whole");
  if (brake_.on && copies.lost_unconfirmed) {
    block(name, false, ReasonCode::mass_failure, brake_.reason);
    return true;
  }
  if (await_disk(s)) return true;
  return resume("has come whole, and nothing else is left of it");
}

// It has left, and the host that it went to has yet to say that it is there. True: it is waited
// for.
bool Planner::awaits_arrival(const Subject& s) {
  const Observed* left = s.copies.left;
  if (!left || !s.copies.live.empty() || !s.copies.unknown.empty()) return false;
  const auto is_newer = [&](const Observed* seen) { return seen->incarnation > left->leave.copy; };
  if (std::any_of(s.copies.tried.begin(), s.copies.tried.end(), is_newer)) return false;
  const HostView* to = index_.host(left->leave.to);
  const Time until = left->since + arrival_patience;
  if (!to || to->state == HostState::lost || until <= cluster_.now) return false;
  look_again(until);
  block(s.instance.name, true, ReasonCode::live_migration,
        "has left for " + to->name + ", which has yet to report it");
  return true;
}

}  // namespace cierzo
