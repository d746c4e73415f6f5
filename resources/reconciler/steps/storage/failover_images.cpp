#include "resources/reconciler/steps/storage/failover_images.hpp"

#include "resources/common/lookup.hpp"

namespace cierzo::reconciler {
namespace {

constexpr std::uint64_t disk_share_kept_free = 10;  // 1 / 10

// The scheduler checks this too, but its explanations are too costly for every plan.
bool has_memory_and_cpus(const FreeCapacity& capacity, const Instance& instance) {
  return capacity.memory_free_kib >= capacity.ordinary_memory_kib(instance) &&
         capacity.cpus_free >= instance.vcpus;
}

}  // namespace

const std::vector<const HostView*>& FailoverImages::image_holders(const std::string& image) {
  const auto [found, added] = holders_.try_emplace(image);
  if (!added) return found->second;
  for (const HostView& host : ctx_.cluster.hosts) {
    // A host that has not reported to this leader may have it.
    if (host.images.contains(image) || !host.inventory_known) found->second.push_back(&host);
  }
  return found->second;
}

const FreeCapacity& FailoverImages::capacity_after_loss(HostId lost, HostId on) {
  const auto found = left_.find({lost, on});
  return found == left_.end() ? *ctx_.ledger().of(on) : found->second;
}

bool FailoverImages::reserve_on_host_with_image(const PlacementRequest& request) {
  const Instance& instance = *request.instance;
  const HostId lost = *request.leaves;
  for (const HostView* host : image_holders(instance.image)) {
    const bool is_away = host->state == HostState::lost || host->state == HostState::stopped;
    if (host->id == lost || is_away || !pool_rank(instance, *host)) continue;
    // A short silence is no reason to copy a large image.
    if (host->state == HostState::unreachable || !host->inventory_known) return true;
    if (find_by(host->standbys, &Standby::instance, instance.name)) return true;
    FreeCapacity left = capacity_after_loss(lost, host->id);
    if (!has_memory_and_cpus(left, instance) || !refusal(request, ctx_.ledger(), left).empty())
      continue;
    left.take(instance);
    left_[{lost, host->id}] = left;
    return true;
  }
  return false;
}

Decision FailoverImages::copy_image_for_failover(const Subject& s) {
  const std::string& image = s.instance.image;
  // The host of a replica gets the image from ImageDistribution::ensure_second_copy().
  if (!fails_over(s.instance) || !may_copy_image(s.instance) ||
      image_holders(image).size() == ctx_.cluster.hosts.size() || !images_.is_idle()) {
    return Decision::pass();
  }
  const HostId own = s.vm->host;
  PlacementRequest request{
      .instance = &s.instance, .tried = &s.copies.tried, .leaves = own, .needs_isos = false};
  if (reserve_on_host_with_image(request) || !images_.has_source(image)) return Decision::pass();
  request.siblings = &ctx_.reservations.siblings(s.resource, s.instance.roles.front());
  // Images count against the default class.
  const std::uint64_t bytes =
      images_.size_of(image) +
      (s.instance.storage_class.empty() ? declared_disk_bytes(s.instance) : 0);
  const HostView* to =
      choose_host_for_image_copy(request, ctx_.ledger(), [&](const HostView& host) {
        const FreeCapacity& left = capacity_after_loss(own, host.id);
        const std::uint64_t kept_free = host.capacity.disk_total_bytes / disk_share_kept_free;
        return has_memory_and_cpus(left, s.instance) && !host.images.contains(image) &&
               disk_space_problem(left, {}, bytes + kept_free).empty() &&
               !images_.check_transfer(image, host);
      });
  if (!to) return Decision::pass();
  return images_.transfer(s, image, *to, "needed for the failover of " + s.name.value);
}

}  // namespace cierzo::reconciler
