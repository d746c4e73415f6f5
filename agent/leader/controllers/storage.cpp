#include "agent/leader/controllers/storage.hpp"

#include <algorithm>
#include <set>

#include "resources/reconciler/steps/storage/ceph_faults.hpp"
#include "resources/storage/conflicts.hpp"
#include "resources/storage/driver.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration report_timeout = 3s;     // How long placement waits for all hosts to report.
constexpr Duration probe_timeout = 1500ms;  // Shorter than a request may stay queued.
constexpr Duration probe_lifetime = 1min;   // Long enough for `plan` and then `apply`.
// Ceph's tools can take seconds, and a host gives them 5 s. After a shorter wait, the first host to
// report would get all VMs.
constexpr Duration pool_report_timeout = 6s;

}  // namespace

void StorageController::catalog_changed(const election::Catalog& /*catalog*/) {
  std::vector<const DesiredResource*> resources;
  for (const auto& [name, resource] : desired_.resources()) resources.push_back(&resource);
  declared_ = sources_to_identify(resources, true);
  marked_ = sources_to_identify(resources, false);
  update_wanted();
}

void StorageController::before_plan() {
  if (!probed_.empty()) update_wanted();
}

void StorageController::observe(ClusterState& cluster) const {
  cluster.storage_awaited = awaited_;
  cluster.cut_from_ceph = cut_from_ceph_;
}

void StorageController::after_plan(const ClusterState& cluster, const Plan& /*plan*/) {
  cut_from_ceph_ = reconciler::find_hosts_cut_from_ceph(cluster);
}

void StorageController::update_wanted() {
  const Time now = executor_.now();
  std::erase_if(probed_, [&](const auto& entry) { return entry.second + probe_lifetime < now; });
  std::set<std::string> sources(declared_.begin(), declared_.end());
  for (const auto& [source, asked] : probed_) sources.insert(source);
  std::erase_if(awaited_, [&](const auto& entry) { return !sources.contains(entry.first); });
  for (const std::string& source : sources)
    awaited_.emplace(source, now + (source == pool_source ? pool_report_timeout : report_timeout));
  wanted_.assign(sources.begin(), sources.end());
}

bool StorageController::is_covered_by(const Report& report) const {
  const auto is_reported = [&](const std::string& source, const auto& entry) {
    return source == entry.first && !(entry.second.starts_with(unmarked_identity) &&
                                      std::binary_search(marked_.begin(), marked_.end(), source));
  };
  return std::equal(wanted_.begin(), wanted_.end(), report.storage.begin(), report.storage.end(),
                    is_reported);
}

bool StorageController::probe(const std::vector<std::string>& sources) {
  const Time now = executor_.now();
  bool in_time = false;
  for (const std::string& source : sources) {
    const Time asked = probed_.emplace(source, now).first->second;
    in_time = in_time || now < asked + probe_timeout;
  }
  update_wanted();
  return in_time;
}

}  // namespace cierzo
