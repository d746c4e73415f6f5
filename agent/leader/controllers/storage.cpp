#include "agent/leader/controllers/storage.hpp"

#include <algorithm>
#include <set>
#include <utility>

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

// The questions of the recent requests of each kind. With those of all resources, they take less
// than half of a message.
constexpr std::size_t probed_bytes_max = resource_questions_bytes_max;

// Forgets the oldest questions, so that many requests cannot make the reports too large.
template <class Question>
void limit_probed(std::map<Question, Time>& probed) {
  std::vector<std::pair<Time, const Question*>> newest_first;
  for (const auto& [question, since] : probed) newest_first.emplace_back(since, &question);
  std::ranges::stable_sort(newest_first, std::greater(), &std::pair<Time, const Question*>::first);
  std::size_t bytes = 0;
  for (const auto& [since, question] : newest_first) {
    if ((bytes += question_bytes(*question)) > probed_bytes_max)
      probed.erase(probed.find(*question));
  }
}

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
  for (const auto& [name, quarantined] : desired_.quarantined()) {
    if (!quarantined.is_inert) resources.push_back(&quarantined.desired);
  }
  oversized_resources_.clear();
  declared_ = collect_host_queries(resources);
  if (question_bytes(declared_) > cluster_questions_bytes_max) {
    // Admission prevents this, but later changes such as DHCP leases add questions. The largest
    // resources are then left out. Their VMs keep running, but start on no host.
    std::multimap<std::size_t, const DesiredResource*> by_size;
    for (const DesiredResource* desired : std::exchange(resources, {}))
      by_size.emplace(question_bytes(collect_host_queries({desired})), desired);
    std::size_t total = 0;
    for (const auto& [bytes, desired] : by_size) {
      if ((total += bytes) <= cluster_questions_bytes_max) {
        resources.push_back(desired);
      } else {
        oversized_resources_.insert(desired->resource->name);
      }
    }
    declared_ = collect_host_queries(resources);
  }
  std::erase_if(images_,
                [&](const auto& image) { return !declared_.images.contains(image.first); });
  for (const std::string& image : declared_.images)
    images_.emplace(image, executor_.now() + report_timeout);
  refresh_questions();
}

void StorageController::before_plan() {
  if (!probed_sources_.empty() || !probed_requirements_.empty()) refresh_questions();
}

void StorageController::fill_cluster_state(ClusterState& cluster) const {
  cluster.awaited = {images_, sources_, requirements_, oversized_resources_};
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
    for (const auto& question : all)
      in_time |= now < probed.emplace(question, now).first->second + probe_timeout;
    limit_probed(probed);
  };
  add(questions.sources, probed_sources_);
  add(questions.requirements, probed_requirements_);
  refresh_questions();
  return in_time;
}

}  // namespace cierzo
