// A host's report to the leader. Each report is complete, so a lost one only costs time, and a host
// does not have an instance that it does not list.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/model/action.hpp"
#include "resources/model/capacity.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

// A command that the host has accepted and not finished. Scripts and their inputs are omitted,
// because a new leader needs only to know what is in flight and what it reserves. (rule 17)
struct Unfinished {
  Stamp id;
  Action action;
};

// Why a host's last poll failed. The text is empty when it did not.
struct PollError {
  std::string text;
  bool disks_unreadable = false;
};

struct Report {
  HostId host;
  std::string boot;  // /proc/sys/kernel/random/boot_id
  std::string
      // Random, and created with the state directory. A new one means a new host. (rule 17)
      state_id;
  // Random for each run of the agent. A new run ends the state `stopped`. (rule 14)
  std::string process;
  // Increases with every report of this run. A delayed report must be ignored, because it may lack
  // a VM that a command has started since.
  std::uint64_t number = 0;
  Term term;                      // The highest term that the host has seen. (rules 16, 17)
  std::uint64_t lease_epoch = 0;  // The lease epoch in which the report was made, or 0. (rule 17)
  Stamp executed;  // High-water mark: commands up to here were accepted or will never be. (rule 17)
  std::vector<Unfinished> unfinished;
  // False until the hypervisor has responded once in this run. Unlisted VMs may then be running.
  // (rule 18)
  bool polled = true;
  bool hypervisor_answers =
      false;                     // If false, `instances` is the last known state and is uncertain.
  std::string hypervisor_error;  // For messages.
  // That error is the storage driver's. The digest omits this, because it changes with the text.
  bool disks_unreadable = false;
  std::string guard_error;  // Why the host has no working guard; usually empty.
  // The digest omits the reserved and the returning memory. They change only when the agent
  // restarts, or together with the instances.
  HostCapacity capacity;
  std::map<std::string, std::string>
      images;  // The image directory by name and by path, and the requested paths that exist.
  // The absolute paths that a leader has asked about, sorted.
  std::vector<std::string> images_asked;
  std::map<std::string, ImageContent> contents;  // For the images that have been read.
  std::vector<ImageCopy> copies;                 // By image.
  std::vector<std::string> networks;
  bool migrates = false;          // The host supports live migration.
  std::string migration_problem;  // Optionally, why it does not.
  std::vector<Observed>
      instances;  // Sorted by name. All times are ages, because clocks differ between hosts.
  // For the external disks and the requirements (instance.hpp) that a leader has asked about.
  StorageIdentities storage;
  std::vector<RetainedDisk> retained;  // The oldest first.
  bool replicates = false;             // It supports replicated disks. The digest omits this.
  std::string replication_problem;     // Optionally, why it does not.
  std::vector<Replica> replicas;       // By instance and generation.
  std::string software;                // The version of the agent, for display: "0.1.0".
  std::int64_t wall_seconds = 0;  // Since 1970, when the report was sent. The digest omits this.
  PoolContents pool{};
  GatewayReport gateway{};
  std::vector<NetworkState> network_states{};  // Empty if the host cannot probe its networks.
  std::vector<OriginalVm> originals{};  // Those that a leader has asked about, by UUID.
  FilterReport filter{};
  std::string shared_digest{};  // That of the last ReportRequest::shared; empty if that was empty.

  [[nodiscard]] PollError poll_error() const { return {hypervisor_error, disks_unreadable}; }
};

// SHA-256 of the report's content. The number and the ages are left out, so that the hosts' clocks
// never make equal reports differ. Every heartbeat acknowledgement carries the digest, so that the
// leader notices a missed report.
[[nodiscard]] std::string report_digest(const Report& report);

}  // namespace cierzo
