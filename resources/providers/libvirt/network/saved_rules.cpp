#include "resources/providers/libvirt/network/saved_rules.hpp"

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <utility>

#include "resources/os/files.hpp"
#include "resources/os/netfilter.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::libvirt {
namespace {

constexpr std::chrono::seconds saved_rules_check_every(3);  // Polls come every 2 s.
constexpr std::chrono::seconds saved_rules_load_limit(10);

}  // namespace

SavedRules::SavedRules(std::string file) : file_(std::move(file)) {
  if (file_.empty()) return;
  thread_ = std::jthread([this](const std::stop_token& stop) { watch_polls(stop); });
}

void SavedRules::save(const FilterInput& input) const {
  if (file_.empty()) return;
  // `create` fails the whole transaction if the table exists, so newer rules are never replaced.
  const std::string text =
      std::string("create table bridge ") + filter_table + "\n" + filter_ruleset(input);
  if (!input.vms.empty() && guarded([&] { write_whole_file(file_, text); }).ok()) return;
  (void)guarded([&] { remove_file(file_); });
}

void SavedRules::load_if_missing() const {
  (void)guarded([&] {
    // Each VM has a counter.
    if (path_exists(file_) && Netfilter().bridge_counters(filter_table).empty())
      (void)run_program({"nft", "-f", file_}, saved_rules_load_limit);
  });
}

void SavedRules::watch_polls(const std::stop_token& stop) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any timer;
  const auto is_stopped = [&] { return stop.stop_requested(); };
  while (!timer.wait_for(lock, stop, saved_rules_check_every, is_stopped)) {
    if (!was_polled_.exchange(false)) load_if_missing();
  }
}

}  // namespace cierzo::libvirt
