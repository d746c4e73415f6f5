#include "resources/reconciler/steps/storage/image_distribution.hpp"

#include <algorithm>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/model/availability.hpp"
#include "resources/model/network/unreachable_hosts.hpp"
#include "resources/storage/image_users.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

constexpr int sent_by_host_max = 2;          // Images at once. A host receives one at a time.
constexpr std::size_t hosts_with_image = 2;  // The image then survives the loss of a host.

// True when a VM of another resource runs or starts on the host from the instance's image.
bool has_other_user(const Context& ctx, const Instance& instance, HostId host) {
  const auto starts = [&](const Action& action) {
    const auto* start = std::get_if<StartVm>(&action.work);
    return start && action.on == host && start->instance.image == instance.image &&
           start->instance.resource != instance.resource;
  };
  const auto runs = [&](const Observed& seen) {
    return seen.host == host && seen.presence == Presence::present &&
           seen.spec.image == instance.image && seen.resource != instance.resource;
  };
  return std::ranges::any_of(ctx.plan.actions, starts) ||
         std::ranges::any_of(ctx.cluster.in_flight, starts, &InFlight::action) ||
         std::ranges::any_of(ctx.cluster.observed, runs);
}

// True when the resources of one image pile up on `chosen` only because `to` lacks it. The first
// one does not wait, because the image of a single VM may be a large import. The VMs that already
// wait for `to` do not count, or half of all would start on `chosen`.
bool piles_up(Context& ctx, const Instance& instance, const HostView& chosen, const HostView& to) {
  return pool_rank(instance, to) <= pool_rank(instance, chosen) &&
         to.capacity.memory_free_kib >
             ctx.ledger().of(chosen.id)->with_promotion_reserve({}).memory_free_kib &&
         has_other_user(ctx, instance, chosen.id);
}

// True for an instance above the minimum of an autoscaled role, whose clients wait for it.
bool is_added_for_load(const Subject& s) {
  const auto& policy = s.desired.resource->role(s.instance.roles.front()).autoscale;
  return policy && s.instance.positions.front() > policy->min;
}

}  // namespace

bool has_transfer_failed(const Context& ctx, const Subject& s, const std::string& image,
                         const HostView& to) {
  const ImageCopy* copy = find_image_transfer(to, image);
  return (copy && copy->failure.count > 0) ||
         ctx.cluster.failure_of(s.name, to.id, CopyImage{image, {}, {}, {}});
}

ImageDistribution::Transfers& ImageDistribution::transfers() {
  if (transfers_) return *transfers_;
  Transfers& all = transfers_.emplace(Transfers{});
  for (const HostView& host : ctx_.cluster.hosts) {
    if (!will_report_command_results(&host)) continue;
    for (const ImageCopy& copy : host.copies) {
      if (!copy.in_progress) continue;
      ++all.sending[copy.from];
      all.receiving[host.id] = copy.image;
    }
  }
  for (const InFlight& command : ctx_.cluster.in_flight) {
    const auto* copy = std::get_if<CopyImage>(&command.action.work);
    if (!copy || all.receiving.contains(command.action.on)) continue;
    if (!will_report_command_results(ctx_.index.host(command.action.on))) continue;
    ++all.sending[copy->from];
    all.receiving[command.action.on] = copy->image;
  }
  return all;
}

bool ImageDistribution::is_receiving(HostId host, const std::string& image) {
  const auto found = transfers().receiving.find(host);
  return found != transfers().receiving.end() && found->second == image;
}

// If hosts have different images of one name, the most common one counts. The first host breaks a
// tie.
const ImageDistribution::Sources& ImageDistribution::sources(const std::string& image) {
  const auto [found, added] = sources_.try_emplace(image);
  Sources& from = found->second;
  if (!added) return from;
  std::map<std::string, std::vector<const HostView*>> by_digest;
  for (const HostView& host : ctx_.cluster.hosts) {
    const bool online = host.state == HostState::online && host.inventory_known;
    if (!online || !host.images.contains(image)) continue;
    const auto content = host.contents.find(image);
    if (content == host.contents.end()) {
      from.unread = true;
      if (from.problem.empty())
        from.problem = host.name + " has not read " + image + " yet, so it cannot be copied";
    } else if (!content->second.problem.empty()) {
      from.problem = image + " cannot be copied from " + host.name + ": " + content->second.problem;
    } else {
      by_digest[digest_of(content->second)].push_back(&host);
    }
  }
  for (const auto& [digest, hosts] : by_digest) {
    const bool better =
        hosts.size() > from.hosts.size() ||
        (hosts.size() == from.hosts.size() && hosts.front()->id < from.hosts.front()->id);
    if (better) from.hosts = hosts;
  }
  return from;
}

const HostView& ImageDistribution::least_busy_source(const Sources& from) {
  std::map<HostId, int>& sending = transfers().sending;
  return **std::ranges::min_element(from.hosts, [&](const HostView* a, const HostView* b) {
    return sending[a->id] < sending[b->id];
  });
}

std::optional<ImageDistribution::Delay> ImageDistribution::check_transfer(const std::string& image,
                                                                          const HostView& to) {
  const ImageCopy* copy = find_image_transfer(to, image);
  if (is_receiving(to.id, image)) {
    const bool begun = copy && copy->in_progress;
    return Delay{true, image + " is being copied to " + to.name +
                           (begun ? " from " + ctx_.index.host_name(copy->from) + ", " +
                                        progress(copy->done, copy->bytes)
                                  : std::string())};
  }
  const Sources& from = sources(image);
  if (from.hosts.empty()) return Delay{from.unread, from.problem, true};
  if (copy && ctx_.requeue_retry(copy->failure)) {
    return Delay{true, ctx_.describe_retry("copying " + image + " to " + to.name, copy->failure)};
  }
  if (const auto other = transfers().receiving.find(to.id); other != transfers().receiving.end()) {
    return Delay{true,
                 "copying " + image + " to " + to.name + " is queued behind " + other->second};
  }
  const HostView& host = least_busy_source(from);
  const int sent = transfers().sending[host.id];
  if (sent < sent_by_host_max) return std::nullopt;
  return Delay{true, "copying " + image + " to " + to.name + " is queued: " + host.name +
                         " is already sending " + std::to_string(sent) + " images"};
}

Decision ImageDistribution::transfer(const Subject& s, const std::string& image, const HostView& to,
                                     std::string reason) {
  const HostView& from = least_busy_source(sources(image));
  const Decision decision =
      ctx_.emit(s.name, to.id, CopyImage{image, from.id, from.name, from.contents.at(image)},
                std::move(reason));
  if (decision.acts()) {
    ++transfers().sending[from.id];
    transfers().receiving[to.id] = image;
  }
  return decision;
}

Decision ImageDistribution::fetch_for_start(const Subject& s, const PlacementRequest& request,
                                            const Reason& unplaced) {
  const HostView* to = choose_host_for_image_copy(request, ctx_.ledger());
  if (!to) return Decision::pass();
  const std::string image = next_image_to_copy(*to, s.instance);
  Decision decision = Decision::pass();
  if (const auto delay = check_transfer(image, *to)) {
    if (delay->why.empty()) return Decision::pass();
    const ReasonCode code = delay->no_source ? unplaced.code : ReasonCode::image_transfer;
    const std::string text = delay->no_source ? unplaced.text + "; " + delay->why : delay->why;
    decision = delay->waiting ? ctx_.wait(s.name, code, text) : ctx_.block(s.name, code, text);
  } else {
    std::string why;
    for (const HostView* host : sources(image).hosts) {
      std::string lacks =
          pool_rank(s.instance, *host)
              ? why_host_cannot_run(*ctx_.ledger().of(host->id), s.instance, request.spares_claims)
                    .text
              : "is not in its pool";
      if (lacks.empty()) lacks = iso_problem(*host, s.instance).text;
      why += (why.empty() ? "" : "; ") + host->name + " " + lacks;
      if (why.size() > brief_line_bytes) break;
    }
    decision =
        transfer(s, image, *to, "no host with the image can run " + s.name.value + ": " + why);
  }
  if (is_receiving(to->id, image)) ctx_.ledger().take(to->id, s.instance);
  return decision;
}

Decision ImageDistribution::fetch_for_balance(const Subject& s, const PlacementRequest& request,
                                              const HostView& chosen) {
  const bool can_wait = request.spares_standbys && !is_added_for_load(s);
  if (!(has_local_data(s.instance) || can_wait) || !s.copies.disks.empty() ||
      request.towards == chosen.id)
    return Decision::pass();
  const HostView* to = choose_host_for_image_copy(request, ctx_.ledger());
  if (!to || to->degraded) return Decision::pass();
  const RoleSpread siblings(*request.siblings, ctx_.ledger());
  const bool spreads_role = siblings.at(*to) < siblings.at(chosen);
  if (!spreads_role &&
      (siblings.at(*to) > siblings.at(chosen) || !piles_up(ctx_, s.instance, chosen, *to)))
    return Decision::pass();
  const std::string image = next_image_to_copy(*to, s.instance);
  if (has_transfer_failed(ctx_, s, image, *to)) return Decision::pass();
  const auto delay = check_transfer(image, *to);
  if (delay && !delay->waiting) return Decision::pass();
  const Decision decision =
      delay ? ctx_.wait(s.name, ReasonCode::image_transfer, delay->why)
            : transfer(s, image, *to,
                       "needed to spread " +
                           (spreads_role ? "the role of " + s.name.value : "its VMs") +
                           " over the hosts");
  if (is_receiving(to->id, image)) ctx_.ledger().take(to->id, s.instance);
  return decision;
}

Decision ImageDistribution::fetch_for_disk(const Subject& s, const HostView& to) {
  const FreeCapacity capacity = capacity_for_local_restart(*ctx_.ledger().of(to.id));
  const std::string image = next_image_to_copy(to, s.instance);
  Reason lack = why_host_cannot_run(capacity, s.instance);
  // A VM that has been in service waits for no ISO image after a host loss or a failed transfer.
  const bool is_urgent = ctx_.disk_record(s).host != HostId{} &&
                         (s.copies.lost_seen || has_transfer_failed(ctx_, s, image, to));
  if (lack.empty() && !is_urgent) lack = iso_problem(to, s.instance);
  const bool lacks_only_image = lack.code == ReasonCode::image_missing &&
                                why_host_cannot_run_given_image(capacity, s.instance).empty() &&
                                !to.maintenance && pool_rank(s.instance, to) &&
                                ctx_.ledger().storage_problem(s.instance, to).empty();
  if (!lacks_only_image || image.empty()) return Decision::pass();
  const auto delay = check_transfer(image, to);
  if (!delay) return transfer(s, image, to, "needed to start " + s.name.value + " there");
  return delay->waiting ? ctx_.wait(s.name, ReasonCode::image_transfer, delay->why)
                        : Decision::pass();
}

Decision ImageDistribution::fetch_for_evacuation(const Subject& s, const PlacementRequest& request,
                                                 Leaving& leaving) {
  const HostView* to = choose_host_for_image_copy(request, ctx_.ledger());
  if (!to) return Decision::pass();
  const std::string image = next_image_to_copy(*to, s.instance);
  const auto delay = check_transfer(image, *to);
  if (delay && !delay->waiting) return Decision::pass();
  leaving.state = Leaving::State::waiting;
  leaving.code = ReasonCode::image_transfer;
  leaving.reason = delay ? delay->why : image + " is being copied to " + to->name;
  if (delay) return Decision::pass();
  return transfer(
      s, image, *to,
      "needed to evacuate " + s.name.value + " from " + ctx_.index.host_name(leaving.host));
}

Decision ImageDistribution::restore_lost_image(const Subject& s) {
  const HostView& host = *ctx_.index.host(s.vm->host);
  for (const std::string& image : find_lost_images(host, s.instance, *s.vm)) {
    if (image.starts_with('/') || !why_image_is_unusable(host, image).empty() ||
        check_transfer(image, host) ||
        !ctx_.action_obstacle(s.name, host.id, CopyImage{image, {}, {}, {}}).empty())
      continue;
    return transfer(s, image, host,
                    "it is missing there, and the next start of " + s.name.value + " needs it");
  }
  return Decision::pass();
}

Decision ImageDistribution::ensure_second_copy(const Subject& s) {
  for (const std::string& image : copyable_images(s.instance)) {
    if (const Decision decision = ensure_second_copy(s, image)) return decision;
  }
  return Decision::pass();
}

Decision ImageDistribution::ensure_second_copy(const Subject& s, const std::string& image) {
  if (needs_replica_host(s.instance)) {
    // A failover starts the declared image, which may be newer than that of the replica.
    for (const RecordedReplica& replica : ctx_.disk_record(s).replication.replicas) {
      const HostView* to = ctx_.index.host(replica.host);
      if (to && StateIndex::answers(*to) && !to->maintenance && !to->images.contains(image) &&
          why_image_is_unusable(*to, image).empty() && !check_transfer(image, *to)) {
        return transfer(s, image, *to, "needed for the failover of " + s.name.value);
      }
    }
  }
  if (replicated_.contains(image)) return Decision::pass();
  std::size_t having = 0;
  for (const HostView& host : ctx_.cluster.hosts) {
    if (host.state != HostState::lost && host.images.contains(image)) ++having;
  }
  if (having >= hosts_with_image) {
    replicated_.insert(image);
    return Decision::pass();
  }
  // An instance that waits for its lost host needs the image too, once its disk is abandoned.
  if (!has_source(image)) return Decision::pass();
  const HostView* best = nullptr;
  int best_failures = 0;
  for (const HostView& host : ctx_.cluster.hosts) {
    if (is_receiving(host.id, image)) return Decision::pass();
    const bool open = !is_host_closed(host, &s.instance) && !host.degraded;
    const bool useful = open && pool_rank(s.instance, host) && could_run_if_empty(host, s.instance);
    if (!useful || host.images.contains(image) || transfers().receiving.contains(host.id)) continue;
    if (!why_image_is_unusable(host, image).empty()) continue;  // A copy never replaces a file.
    const ImageCopy* copy = find_image_transfer(host, image);
    if (copy && ctx_.requeue_retry(copy->failure)) continue;
    // A host whose disks have no room for the image comes later. It may keep its images elsewhere.
    const bool is_full =
        !disk_space_problem(*ctx_.ledger().of(host.id), {}, size_of(image)).empty();
    const int failures = (copy ? copy->failure.count : 0) + (is_full ? 1 : 0);
    if (best && failures >= best_failures) continue;
    best = &host;
    best_failures = failures;
  }
  const HostView& source = *sources(image).hosts.front();
  if (!best || transfers().sending[source.id] >= sent_by_host_max) return Decision::pass();
  const char* need = fails_over(s.instance) ? "failover needs it on a second host"
                                            : "it must survive the loss of that host";
  return transfer(s, image, *best, "only " + source.name + " has the image, and " + need);
}

}  // namespace cierzo::reconciler
