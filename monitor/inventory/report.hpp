// What a host says about itself: everything the leader may believe about it. A report is whole, so
// a lost one costs nothing but time, and a host that does not list an instance does not have it.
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

// A command that the host accepted and has not finished. Reported without texts and inputs of
// scripts: what matters to a new leader is that something is under way, and what it reserves. (rule
// 17)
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
      state_id;  // Random, made with the state directory: another one is another machine. (rule 17)
  std::string process;  // Random for each start of the agent: a later start ends `held`. (rule 14)
  // Rises with every report that this process sends: one that was overtaken on its way says what
  // was, and may not even list what a command has started since.
  std::uint64_t number = 0;
  Term term;  // The highest that the host has seen. (rules 16, 17: inventories carry their term)
  std::uint64_t lease_epoch =
      0;           // In which unbroken stretch of permits it was said; 0: in none. (rule 17)
  Stamp executed;  // High-water mark: commands up to here were accepted or will never be. (rule 17)
  std::vector<Unfinished> unfinished;
  // False: the hypervisor has not answered once since this agent started, so this is no inventory:
  // what it does not list may run all the same. (rule 18)
  bool surveyed = true;
  bool hypervisor_answers =
      false;  // False: `instances` is what was known before, and nothing of it is certain.
  std::string hypervisor_error;  // Why it does not answer, for people.
  // That error is the storage driver's. The digest omits this, because it changes with the text.
  bool disks_unreadable = false;
  std::string guard_error;  // Why no live guard looks after its VMs; empty: one does.
  // The digest omits the kept and the returning memory. They change only when the agent restarts,
  // or together with the instances.
  HostCapacity capacity;
  std::map<std::string, std::string>
      images;  // Those of the folder by name and path, those asked for by path.
  std::vector<std::string> images_asked;  // Absolute paths that a leader wanted to know of; sorted.
  std::map<std::string, ImageContent> contents;  // Of the folder's, as far as they have been read.
  std::vector<ImageCopy> copies;                 // By image.
  std::vector<std::string> networks;
  bool migrates = false;          // VMs can leave it, and come to it, while they run;
  std::string migration_problem;  // if not, why, for people.
  std::vector<Observed>
      instances;  // By name. Their times are ages at sending: a clock does not leave its host.
  StorageIdentities storage;           // For the external disks that a leader has asked about.
  std::vector<RetainedDisk> retained;  // The oldest first.
  std::string software;                // The version of the agent, for display: "0.1.0".

  [[nodiscard]] PollError poll_error() const { return {hypervisor_error, disks_unreadable}; }
};

// SHA-256 of the report's content. The number and the ages are left out, so that the hosts' clocks
// never make equal reports differ. Every heartbeat acknowledgement carries the digest, so that the
// leader notices a missed report.
[[nodiscard]] std::string report_digest(const Report& report);

}  // namespace cierzo
