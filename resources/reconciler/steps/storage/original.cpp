#include "resources/reconciler/steps/storage/original.hpp"

#include <algorithm>

#include "resources/common/shell.hpp"

namespace cierzo::reconciler {

Decision yield_to_original(Context& ctx, const Subject& s) {
  const std::string& uuid = s.desired.resource->imported_from;
  if (uuid.empty()) return Decision::pass();
  const bool runs = s.vm && s.vm->run == RunState::running;
  const HostView* unreported = nullptr;
  for (const HostView& host : ctx.cluster.hosts) {
    const auto original = std::ranges::find(host.originals, uuid, &OriginalVm::uuid);
    const bool answers = StateIndex::answers(host);
    if (original == host.originals.end()) {
      if (answers) unreported = &host;
      continue;
    }
    const std::string subject = "its original " + original->name + " on " + host.name;
    if (runs && original->running && answers) {
      return ctx.emit(s.name, s.vm->host, StopVm{s.vm->incarnation, short_stop_grace, false},
                      subject + " has been started, and the two must not run at once");
    }
    if (runs || (!original->running && !original->autostart)) continue;
    // The last report of a lost host counts too: the guard does not fence the original.
    const std::string advice =
        !answers            ? "If that host is off for good, remove imported_from from the manifest"
        : original->running ? "Run there: virsh shutdown " + shell_quote(original->name)
                            : "Run there: virsh autostart --disable " + shell_quote(original->name);
    return ctx.block(s.name, ReasonCode::original_active,
                     subject + (original->running ? " is running. " : " has autostart. ") + advice);
  }
  if (runs || !unreported) return Decision::pass();
  return ctx.wait(s.name, ReasonCode::waiting_for_report,
                  unreported->name + " has not yet reported whether its original runs there");
}

Decision report_original_autostart(Context& ctx, const Subject& s) {
  for (const HostView& host : ctx.cluster.hosts) {
    for (const OriginalVm& original : host.originals) {
      if (!original.autostart || original.uuid != s.desired.resource->imported_from) continue;
      return ctx.block(s.name, ReasonCode::original_active,
                       "its original would start when " + host.name +
                           " boots. Run there: virsh autostart --disable " +
                           shell_quote(original.name));
    }
  }
  return Decision::pass();
}

std::string find_unchecked_original(const Resource& before, const Resource& after,
                                    const ClusterState& cluster) {
  if (after.imported_from.empty() || before.ensure == Ensure::running ||
      after.ensure != Ensure::running)
    return {};
  for (const HostView& host : cluster.hosts) {
    if (StateIndex::answers(host)) continue;
    return after.name.value + ": its original may be running on " + host.name +
           ", which does not answer. If it is not, remove imported_from from the manifest";
  }
  return {};
}

}  // namespace cierzo::reconciler
