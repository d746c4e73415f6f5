#include "agent/leader/controllers/storage.hpp"

#include <algorithm>
#include <set>

#include "resources/reconciler/steps/storage/ceph_faults.hpp"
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

Duration timeout_of(const std::string& source) {
  return source == pool_source ? pool_report_timeout : report_timeout;
}
Duration timeout_of(const Requirement&) { return report_timeout; }

template <class Question>
void update_questions(std::set<Question> wanted, std::map<Question, Time>& probed,
                      std::map<Question, Time>& awaited, Time now) {
  std::erase_if(probed, [&](const auto& entry) { return entry.second + probe_lifetime < now; });
  for (const auto& entry : probed) wanted.insert(entry.first);
  std::erase_if(awaited, [&](const auto& entry) { return !wanted.contains(entry.first); });
  for (const Question& question : wanted) awaited.emplace(question, now + timeout_of(question));
}

}  // namespace

void StorageController::catalog_changed(const election::Catalog& /*catalog*/) {
  std::vector<const DesiredResource*> resources;
  for (const auto& [name, resource] : desired_.resources()) resources.push_back(&resource);
  for (const auto& [name, one] : desired_.quarantined()) {
    if (!one.is_inert) resources.push_back(&one.desired);
  }
  declared_ = collect_host_queries(resources);
  refresh_questions();
}

void StorageController::before_plan() {
  if (!probed_sources_.empty() || !probed_requirements_.empty()) refresh_questions();
}

void StorageController::fill_cluster_state(ClusterState& cluster) const {
  cluster.storage_awaited = sources_;
  cluster.requirements_awaited = requirements_;
  cluster.cut_from_ceph = cut_from_ceph_;
}

void StorageController::after_plan(const ClusterState& cluster, const Plan& /*plan*/) {
  cut_from_ceph_ = reconciler::find_hosts_cut_from_ceph(cluster);
}

void StorageController::refresh_questions() {
  update_questions(declared_.sources, probed_sources_, sources_, executor_.now());
  update_questions(declared_.requirements, probed_requirements_, requirements_, executor_.now());
}

ReportRequest StorageController::make_request() const {
  ReportRequest request{{}, {}, {declared_.disks.begin(), declared_.disks.end()}};
  for (const auto& entry : sources_) request.storage.push_back(entry.first);
  for (const auto& entry : requirements_) request.requirements.push_back(entry.first);
  return request;
}

bool StorageController::is_answered_by(const Report& report) const {
  const auto has_same_key = [](const auto& a, const auto& b) { return a.first == b.first; };
  const auto lacks_marker = [&](const auto& entry) {
    return entry.second.starts_with(unmarked_identity) && declared_.disks.contains(entry.first);
  };
  return std::ranges::equal(sources_, report.storage, has_same_key) &&
         std::ranges::none_of(report.storage, lacks_marker) &&
         std::ranges::equal(requirements_, report.requirements, has_same_key);
}

bool StorageController::add_temporary_questions(const HostQuestions& questions) {
  const Time now = executor_.now();
  bool in_time = false;
  const auto add = [&](const auto& all, auto& probed) {
    for (const auto& one : all)
      in_time |= now < probed.emplace(one, now).first->second + probe_timeout;
  };
  add(questions.sources, probed_sources_);
  add(questions.requirements, probed_requirements_);
  refresh_questions();
  return in_time;
}

}  // namespace cierzo
