#include "resources/storage/damage.hpp"

#include <algorithm>

#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr std::ptrdiff_t open_resyncs_max = 8;

std::string warn_of_damage(const InstanceName& name) {
  return "the disk of " + name.value +
         " may be damaged, and so may any copy that is made of it; see: agentctl status";
}

}  // namespace

bool record_resync_findings(ScrubRecord& record, const ResyncFindings& found,
                            const std::string& host) {
  std::vector<SavedResync>& all = record.resyncs;
  if (found.id == 0 || (!all.empty() && found.id < all.back().found.id)) return false;
  if (!all.empty() && found.id == all.back().found.id) {
    SavedResync& known = all.back();
    if (known.found == found || known.host != host) return false;
    known.settled = known.settled && found.suspect_blocks <= known.found.suspect_blocks;
    known.found = found;
  } else {
    std::erase_if(all, [](const SavedResync& resync) { return !resync.is_open(); });
    all.push_back({found, host});
  }
  // The oldest open findings and the last ones stay, as their blocks do in AuditFiles::store().
  if (std::ranges::count_if(all, &SavedResync::is_open) > open_resyncs_max)
    all.erase(all.end() - 2);
  return true;
}

std::vector<SavedResync> select_resyncs(const ScrubRecord& record) {
  std::vector<SavedResync> chosen = record.resyncs;
  std::erase_if(chosen, [](const SavedResync& resync) { return !resync.is_open(); });
  if (chosen.empty() && !record.resyncs.empty()) chosen.push_back(record.resyncs.back());
  return chosen;
}

std::string describe_findings(const SavedResync& resync) {
  const ResyncFindings& found = resync.found;
  const std::string rest = found.is_partial ? "; more blocks may have differed" : "";
  if (found.suspect_blocks == 0) {
    return "a resync has saved " + counted(found.saved_blocks, "block") + " on " + resync.host +
           " in which the copies differed, which is normal after a crash" + rest;
  }
  if (found.is_outdated) {
    return "a resync has overwritten " + counted(found.suspect_blocks, "block") +
           " on which two former replicas agreed; the VM was started twice before that resync, so "
           "its writes cannot be told from damage" +
           rest;
  }
  return "a resync has copied " + counted(found.suspect_blocks, "block") + " from " + resync.host +
         " that no known write explains; " +
         (found.agreed_blocks == found.suspect_blocks
              ? "two other copies agreed on different data, which is saved"
              : "the data of another copy is saved, and it is not known which is right") +
         rest;
}

std::string advise_on_findings(const InstanceName& name, const SavedResync& resync,
                               const std::string& primary) {
  const std::string scrub = "agentctl disk scrub " + name.value + " --saved ";
  const std::string move = primary == resync.host
                               ? ""
                               : "agentctl migrate " + name.value + " --to " + resync.host + " && ";
  if (resync.found.is_outdated) {
    return "if the guest finds damaged data, choose a retained replica from agentctl disk list, "
           "and run: agentctl disk restore " +
           name.value + " --id ID; in any case, finish with: " + scrub + "dismiss";
  }
  if (resync.found.suspect_blocks == 0)
    return "only if the guest finds damaged data, run: " + move + scrub + "restore-all";
  const std::string remedy = move + scrub + "restore && agentctl restart " + name.value;
  return "check the guest's data, because a write that was not recorded looks the same; if it is "
         "damaged, run: " +
         remedy + "; otherwise run: " + scrub + "dismiss";
}

// The reports count too, because the catalog follows them only after a plan.
std::uint64_t generation_before_damage(const ClusterState& cluster, const InstanceName& name) {
  ScrubRecord record = value_or(cluster.jobs.scrubs, name);
  for (const Observed& seen : cluster.observed) {
    if (seen.primary.findings.id == 0 || seen.name != name) continue;
    if (const HostView* host = find_by(cluster.hosts, &HostView::id, seen.host))
      record_resync_findings(record, seen.primary.findings, host->name);
  }
  for (const SavedResync& resync : record.resyncs) {
    if (resync.is_open()) return std::max(resync.found.id, record.disputed);
  }
  return record.disputed;
}

std::string damage_warning(const ClusterState& cluster, const InstanceName& name) {
  const DiskRecord* record = find_value(cluster.disk_records, name);
  if (!record || record->replication.state == ReplicationState::none) return {};
  const bool is_unfit = std::ranges::any_of(cluster.observed, [&](const Observed& seen) {
    return seen.disk_unfit && seen.presence == Presence::absent && seen.name == name &&
           seen.host == record->host;
  });
  return is_unfit || generation_before_damage(cluster, name) != 0 ? warn_of_damage(name) : "";
}

std::string damage_warning(const ClusterState& cluster, const InstanceName& name,
                           const ActionSpec& work) {
  const auto* step = std::get_if<Replicate>(&work);
  const bool spreads = (step && step->step == Replicate::Step::copy) || is_promotion(work) ||
                       std::holds_alternative<MigrateVm>(work);
  return spreads && generation_before_damage(cluster, name) != 0 ? warn_of_damage(name) : "";
}

}  // namespace cierzo
