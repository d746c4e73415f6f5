#include "resources/reconciler/instances/rescue.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "manifests/join.hpp"
#include "manifests/nearest.hpp"

namespace cierzo {

const InstanceRequest* find_rescue_request(const ClusterState& cluster, const InstanceName& name) {
  const InstanceRequest* request = find_value(cluster.jobs.requests, name);
  return request && !request->rescue_cd.empty() ? request : nullptr;
}

Instance rescue_instance(Instance instance, const std::string& iso) {
  std::erase(instance.cdroms, iso);
  instance.cdroms.push_back(iso);
  instance.spec.rescue_cd = iso;
  instance.access = instance.spec.access = GuestAccess::none;
  instance.display = Display::vnc;  // Most rescue systems write nothing to the serial port.
  // A kernel panic must leave its message on the screen.
  instance.timeouts.hang = Duration::zero();
  instance.watchdog = false;
  return instance;
}

std::string rescue_advice(const InstanceName& name) {
  return "To boot from its disk, run: agentctl restart " + name.value;
}

namespace reconciler {
namespace {

Decision fail_rescue(Context& ctx, const Subject& s, const std::string& error) {
  ctx.plan.requests[s.name] = {error};
  return ctx.wait(s.name, ReasonCode::action_in_progress, "its rescue has failed");
}

}  // namespace

bool is_being_rescued(const Context& ctx, const Subject& s) {
  return (s.vm && s.vm->is_in_rescue()) || find_rescue_request(ctx.cluster, s.name);
}

RequestProblem check_rescue(const Context& ctx, const Subject& s, const std::string& iso) {
  std::set<std::string> isos;
  for (const HostView& host : ctx.cluster.hosts) {
    if (!StateIndex::answers(host)) continue;
    for (const auto& [image, fingerprint] : host.images) {
      if (is_iso_name(image)) isos.insert(image);
    }
  }
  if (!isos.contains(iso)) {
    return {"no online host has the ISO image " + iso,
            manifests::did_you_mean(
                iso, {isos.begin(), isos.end()},
                (isos.empty() ? "" : "use one of " + manifests::join(isos, ", ") + ", or ") +
                    "add it with: agentctl image import URL|FILE")};
  }
  if (s.vm && s.vm->spec.image != s.instance.image) {
    return {"its next start replaces its root disk, because the image was changed to " +
                s.instance.image,
            "to repair the present disk, set the image back to " + s.vm->spec.image};
  }
  return {};
}

Decision fetch_rescue_cd(Context& ctx, ImageDistribution& images, const Subject& s, HostId to) {
  const InstanceRequest* request = find_rescue_request(ctx.cluster, s.name);
  const HostView* host = request ? ctx.index.host(to) : nullptr;
  if (!host || host->images.contains(request->rescue_cd)) return Decision::pass();
  const std::string& iso = request->rescue_cd;
  const auto delay = images.check_transfer(iso, *host);
  if (!delay) return images.transfer(s, iso, *host, "needed to rescue " + s.name.value);
  const ImageCopy* copy = find_image_transfer(*host, iso);
  const bool has_failed = copy && !copy->in_progress && ctx.requeue_retry(copy->failure);
  if (delay->waiting && !has_failed)
    return ctx.wait(s.name, ReasonCode::image_transfer, delay->why);
  return fail_rescue(ctx, s, delay->why.empty() ? "no online host has " + iso : delay->why);
}

int count_failed_starts(const Subject& s) {
  int count = 0;
  for (const Observed* seen : s.copies.tried) count += seen->start.count;
  return count;
}

// Further attempts would count against the disk, until a stateless instance gets a new one.
Decision follow_rescue_boot(Context& ctx, const Subject& s, const InstanceRequest& request) {
  if (s.vm) {
    return s.vm->is_in_rescue() ? Decision::pass()
                                : fail_rescue(ctx, s, "it has started from its disk meanwhile");
  }
  const int failures = count_failed_starts(s);
  if (failures == 0 || failures == request.failures) return Decision::pass();
  const Observed* last = *std::ranges::max_element(s.copies.tried, {}, [](const Observed* seen) {
    return std::pair(seen->start.count > 0, seen->start.last);
  });
  return fail_rescue(ctx, s,
                     "its start from " + request.rescue_cd + " failed: " + last->start.error);
}

}  // namespace reconciler
}  // namespace cierzo
