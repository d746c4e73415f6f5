#include "agent/leader/jobs/assignment.hpp"

#include <utility>

namespace cierzo {
namespace {

constexpr std::size_t job_warnings_max = 8;

}  // namespace

std::string why_unusable(const std::set<ResourceName>& unreadable, const std::string& name) {
  return unreadable.contains({name}) ? name + " is quarantined or unreadable" : "";
}

const DesiredResource* find_declared(const ClusterState& cluster, const std::string& name) {
  const DesiredResource* found = cluster.find_desired({name});
  return found != nullptr && found->resource->ensure != Ensure::absent ? found : nullptr;
}

std::vector<std::string> abridge_warnings(std::vector<std::string> warnings) {
  if (warnings.size() <= job_warnings_max) return warnings;
  const std::size_t omitted = warnings.size() - job_warnings_max;
  warnings.resize(job_warnings_max);
  warnings.push_back("and " + std::to_string(omitted) + " more like these");
  return warnings;
}

void add_job_warnings(jobs::Job& job, std::vector<std::string> warnings) {
  for (const std::string& warning : abridge_warnings(std::move(warnings)))
    job.add_warnings(warning);
}

}  // namespace cierzo
