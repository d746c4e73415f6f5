// How an image comes to a host that has not got it: copied from one that has.
//
//   an instance can start on no host that has its image     -> to one that could take it
//   an instance that runs is to be started anew by another   -> to where it runs
//   an instance runs, and its image is on one host only      -> to another: it must not go with it
//
// A command only begins a copy. How far it is, and that it has failed, is in what its host reports:
// so another leader goes on with it, and nobody waits for a command that takes an hour.
#include <algorithm>

#include "resources/model/unreachable_hosts.hpp"
#include "resources/reconciler/planner.hpp"

namespace cierzo {
namespace {

constexpr int sent_by_host_max = 2;          // Images at once; each host takes one at a time.
constexpr std::size_t hosts_with_image = 2;  // So that the loss of one is not the image's.

bool sends(const HostView& host) { return host.state == HostState::alive && host.inventory_known; }

}  // namespace

// A shared disk is the image itself, and an absolute path was chosen for each host by somebody.
bool may_be_copied(const Instance& instance) {
  return instance.disk == Disk::local && !instance.image.starts_with('/');
}

const ImageCopy* copy_to(const HostView& host, const std::string& image) {
  const auto found = std::find_if(host.copies.begin(), host.copies.end(),
                                  [&](const ImageCopy& copy) { return copy.image == image; });
  return found == host.copies.end() ? nullptr : &*found;
}

std::string image_difference(const std::vector<HostView>& hosts, const std::string& image) {
  const HostView* first = nullptr;
  std::string digest, others;
  for (const HostView& host : hosts) {
    const auto content = host.contents.find(image);
    if (host.state == HostState::lost || content == host.contents.end()) continue;
    if (content->second.files.empty()) continue;  // It says why it was not read.
    const std::string its = digest_of(content->second);
    if (first == nullptr) {
      first = &host;
      digest = its;
    } else if (its != digest) {
      others += (others.empty() ? "" : ", ") + host.name;
    }
  }
  if (others.empty()) return {};
  return image + " on " + others + " is another than on " + first->name;
}

Planner::Traffic& Planner::traffic() {
  if (traffic_) return *traffic_;
  traffic_.emplace();
  for (const HostView& host : cluster_.hosts) {
    if (!tells_of_its_work(&host)) continue;
    for (const ImageCopy& copy : host.copies) {
      if (!copy.under_way) continue;
      ++traffic_->sent[copy.from];
      traffic_->taken[host.id] = copy.image;
    }
  }
  for (const InFlight& command : cluster_.in_flight) {
    const auto* copy = std::get_if<CopyImage>(&command.action.work);
    if (!copy || traffic_->taken.contains(command.action.on)) continue;
    if (!tells_of_its_work(index_.host(command.action.on))) continue;
    ++traffic_->sent[copy->from];
    traffic_->taken[command.action.on] = copy->image;
  }
  return *traffic_;
}

// Where hosts have different images of that name, the one that most have is meant; of as many the
// one of the first host.
const Planner::Supply& Planner::supply(const std::string& image) {
  const auto [found, added] = supplies_.try_emplace(image);
  Supply& supply = found->second;
  if (!added) return supply;
  std::map<std::string, std::vector<const HostView*>> by_digest;
  for (const HostView& host : cluster_.hosts) {
    if (!sends(host) || !host.images.contains(image)) continue;
    const auto content = host.contents.find(image);
    if (content == host.contents.end()) {
      supply.unread = true;
      if (supply.problem.empty()) {
        supply.problem = host.name + " has not read " + image + " yet, so it is not copied";
      }
    } else if (!content->second.problem.empty()) {
      supply.problem =
          image + " cannot be copied from " + host.name + ": " + content->second.problem;
    } else {
      by_digest[digest_of(content->second)].push_back(&host);
    }
  }
  for (const auto& [digest, hosts] : by_digest) {
    const bool better =
        hosts.size() > supply.hosts.size() ||
        (hosts.size() == supply.hosts.size() && hosts.front()->id < supply.hosts.front()->id);
    if (better) supply.hosts = hosts;
  }
  return supply;
}

// The one of those that have it which sends the fewest.
const HostView& Planner::sender(const Supply& supply) {
  std::map<HostId, int>& sent = traffic().sent;
  return **std::min_element(
      supply.hosts.begin(), supply.hosts.end(),
      [&](const HostView* a, const HostView* b) { return sent[a->id] < sent[b->id]; });
}

// Copying it can begin where this says nothing.
std::optional<Planner::Delay> Planner::why_not_copied(const std::string& image,
                                                      const HostView& to) {
  const ImageCopy* copy = copy_to(to, image);
  const auto taken = traffic().taken.find(to.id);
  const bool busy = taken != traffic().taken.end();
  if (busy && taken->second == image) {
    const bool begun = copy && copy->under_way;
    return Delay{true, image + " is being copied to " + to.name +
                           (begun ? " from " + index_.host_name(copy->from) + ", " +
                                        progress(copy->done, copy->bytes)
                                  : std::string())};
  }
  const Supply& from = supply(image);
  if (from.hosts.empty()) return Delay{from.unread, from.problem, true};
  if (copy) {
    std::string why = why_later("copying " + image + " to " + to.name, copy->failure);
    if (!why.empty()) return Delay{true, std::move(why)};
  }
  if (busy) return Delay{true, to.name + " has to get " + image + ", after " + taken->second};
  const HostView& host = sender(from);
  const int sent = traffic().sent[host.id];
  if (sent < sent_by_host_max) return std::nullopt;
  return Delay{true, to.name + " has to get " + image + ", and " + host.name + " sends " +
                         std::to_string(sent) + " images already"};
}

// Only where why_not_copied() says nothing.
void Planner::copy_image(const Subject& s, const HostView& to, std::string reason) {
  const std::string& image = s.instance.image;
  const HostView& from = sender(supply(image));
  const std::size_t before = plan_.actions.size();
  act(s.instance.name, to.id, CopyImage{image, from.id, from.name, from.contents.at(image)},
      std::move(reason));
  if (plan_.actions.size() == before) return;
  ++traffic().sent[from.id];
  traffic().taken[to.id] = image;
}

// True: it is copied to a host that could take the instance, or it is said why not yet. Where it is
// on its way, that host's room is the instance's own from now on.
bool Planner::fetch_image(const Subject& s, const PlacementRequest& wish,
                          const Reason& why_nowhere) {
  const std::string& image = s.instance.image;
  const HostView* to = may_be_copied(s.instance) ? place_copy(wish, rooms_) : nullptr;
  if (!to) return false;
  if (const auto delay = why_not_copied(image, *to)) {
    if (delay->why.empty()) return false;  // Nobody who answers has it.
    block(s.instance.name, delay->waiting,
          delay->no_source ? why_nowhere.code : ReasonCode::image_transfer,
          (delay->no_source ? why_nowhere.text + "; " : std::string()) + delay->why);
  } else {
    std::string why;
    for (const HostView* host : supply(image).hosts) {
      const std::string lacks =
          pool_rank(s.instance, *host)
              ? cannot_take(*rooms_.of(host->id), s.instance, wish.beside_kept).text
              : "is not in its pool";
      why += (why.empty() ? "" : "; ") + host->name + " " + lacks;
      if (why.size() > brief_line_bytes) break;
    }
    copy_image(s, *to, "no host that has it can take " + s.instance.name.value + ": " + why);
  }
  const auto taken = traffic().taken.find(to->id);
  if (taken != traffic().taken.end() && taken->second == image) rooms_.take(to->id, s.instance);
  return true;
}

// Is its new image all that its host lacks to start it anew?
bool Planner::lacks_image(const Subject& s, const Observed& copy) {
  return may_be_copied(s.instance) && !index_.host(copy.host)->images.contains(s.instance.image) &&
         lacks_beside_image(s, copy).empty();
}

// To where it runs, while it runs on. True: it has got its action.
bool Planner::renew_image(const Subject& s, const Observed& copy) {
  if (restart_reason(cluster_, s.desired, s.instance, copy).empty()) return false;
  if (waits_to_leave(s) || !lacks_image(s, copy)) return false;
  const HostView& home = *index_.host(copy.host);
  if (why_not_copied(s.instance.image, home)) return false;  // report_rolling_update() says it.
  copy_image(s, home, s.instance.name.value + " is to be started anew by it");
  return true;
}

// It is to leave a drained host, and nobody who has its image can take it. True: it has got its
// action.
bool Planner::send_image_ahead(const Subject& s, const PlacementRequest& wish, Leaving& leaving) {
  const HostView* to = may_be_copied(s.instance) ? place_copy(wish, rooms_) : nullptr;
  if (!to) return false;
  const auto delay = why_not_copied(s.instance.image, *to);
  if (delay && !delay->waiting) return false;
  leaving.way = Leaving::Way::waits;
  leaving.reason = delay ? delay->why : s.instance.image + " is copied to " + to->name;
  if (delay) return false;
  copy_image(s, *to, s.instance.name.value + " is to leave " + index_.host_name(leaving.host));
  return true;
}

// What runs by an image that only one host has could start nowhere else when that host is lost.
// True: it has got its action.
bool Planner::spread_image(const Subject& s) {
  const std::string& image = s.instance.image;
  if (spread_.contains(image)) return false;
  std::size_t having = 0;
  for (const HostView& host : cluster_.hosts) {
    if (host.state != HostState::lost && host.images.contains(image)) ++having;
  }
  if (having >= hosts_with_image) {
    spread_.insert(image);
    return false;
  }
  if (!may_be_copied(s.instance) || !may_be_replaced(s.instance)) return false;
  const Supply& from = supply(image);
  if (from.hosts.empty()) return false;
  const HostView* best = nullptr;
  int best_failures = 0;
  for (const HostView& host : cluster_.hosts) {
    const bool open = host.drain == HostDrain::no && !host.maintenance;
    const bool useful = open && pool_rank(s.instance, host) && could_ever_take(host, s.instance);
    if (traffic().taken.contains(host.id) && traffic().taken.at(host.id) == image) return false;
    if (!useful || host.images.contains(image) || traffic().taken.contains(host.id)) continue;
    const ImageCopy* copy = copy_to(host, image);
    if (copy && due(copy->failure) > cluster_.now && copy->failure.count > 0) {
      look_again(due(copy->failure));
      continue;
    }
    const int failures = copy ? copy->failure.count : 0;
    if (best && failures >= best_failures) continue;
    best = &host;
    best_failures = failures;
  }
  if (!best || traffic().sent[from.hosts.front()->id] >= sent_by_host_max) return false;
  copy_image(s, *best,
             "only " + from.hosts.front()->name +
                 " has it, and what runs by it must be able to start elsewhere");
  return true;
}

}  // namespace cierzo
