// Finds VMs that would write to the same disk. Pure. (docs/design/STORAGE.md, "One writer")
#pragma once
#include <set>
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// A resource to check. `places` is null for a resource that the catalog has already.
struct DiskClaimant {
  const DesiredResource* desired = nullptr;
  const Places* places = nullptr;
};

// One error for each disk that a VM writes to while another VM writes to it or has it as its base
// image, unless both mark it shareable. Surplus instances count, because scaling starts them.
// Sources are compared by name, and by the storage identities that `hosts` report; `hosts` may be
// empty. Conflicts within the catalog alone are left out, since the request does not cause them.
[[nodiscard]] std::vector<std::string> find_disk_conflicts(
    const std::vector<DiskClaimant>& claimants, const std::vector<HostView>& hosts);

// What the hosts must report on for a set of resources.
struct HostQuestions {
  std::set<std::string> disks{};  // The sources of external disks. Only they get a marker file.
  // The paths whose storage each host must identify: `disks`, and also the base images if there is
  // an external disk. That reveals an external disk that is a base image under another name.
  std::set<std::string> sources{};
  std::set<Requirement> requirements{};
  std::set<std::string>
      images{};  // The absolute paths of images. A request does not wait for them.
  [[nodiscard]] bool empty() const { return sources.empty() && requirements.empty(); }
};
[[nodiscard]] HostQuestions collect_host_queries(
    const std::vector<const DesiredResource*>& resources);

// Every request for a report and every report has the questions of all resources, so each resource
// gets a share of them. These sizes estimate a question with its answer, in bytes.
inline constexpr std::size_t question_bytes_max = 16 * 1024,
                             resource_questions_bytes_max = 512 * 1024,
                             cluster_questions_bytes_max = 2 * 1024 * 1024;
[[nodiscard]] std::size_t question_bytes(const std::string& source);
[[nodiscard]] std::size_t question_bytes(const Requirement& requirement);
[[nodiscard]] std::size_t question_bytes(const HostQuestions& questions);
// Returns why the resource exceeds its share, or an empty string.
[[nodiscard]] std::string find_oversized_questions(const DesiredResource& resource);

}  // namespace cierzo
