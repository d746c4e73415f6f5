// A copy of the host's packet filter in a file, for the time in which no poll maintains the rules:
// while libvirtd is down or a poll hangs. agent/package/keep-filter loads the same file, which
// needs no agent. The file only ever replaces a missing table.
#pragma once
#include <atomic>
#include <string>
#include <thread>

#include "resources/filter/ruleset.hpp"

namespace cierzo::libvirt {

class SavedRules {
 public:
  // Starts a thread that calls load_if_missing() while there are no polls. `file` should not
  // outlast a reboot. If it is empty, nothing is saved or loaded.
  explicit SavedRules(std::string file);

  // Replaces the file. Without VMs, or after an error, there is none. One thread at a time.
  void save(const FilterInput& input) const;
  // Any thread may call these. The second blocks while nft runs, and ignores its failure.
  void record_poll() { was_polled_ = true; }
  void load_if_missing() const;

 private:
  void watch_polls(const std::stop_token& stop);

  const std::string file_;
  std::atomic<bool> was_polled_ = false;
  std::jthread thread_;
};

}  // namespace cierzo::libvirt
