#include "resources/providers/libvirt/network/seat_firewall.hpp"

#include "resources/common/text.hpp"
#include "resources/lab/isolation.hpp"
#include "resources/os/error.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::libvirt {
namespace {

constexpr std::chrono::seconds nft_limit(10), verify_rules_every(1);
constexpr std::chrono::minutes admission_lifetime(5);

ProgramResult list_isolation_table() {
  return run_program({"nft", "list", "table", "bridge", isolation_table}, nft_limit, {},
                     {.output_max = 16 * 1024 * 1024});
}

std::string describe_nft_failure(const ProgramResult& result) {
  return "nft failed: " + (result.timed_out ? "it timed out" : brief(result.output));
}

}  // namespace

std::string SeatFirewall::load() {
  std::unique_lock lock(filters_mutex_);
  std::string rules = isolation_ruleset(filters_);
  lock.unlock();
  if (rules == loaded_) return {};  // One run serves all starts that have waited for it.
  loaded_.clear();
  ProgramResult result = run_program({"nft", "-f", "-"}, nft_limit, rules);
  if (result.ok) result = list_isolation_table();
  if (!result.ok) return describe_nft_failure(result);
  loaded_ = std::move(rules);
  listing_ = std::move(result.output);
  verified_ = Clock::now();
  return {};
}

void SeatFirewall::admit(const InstanceName& instance, const PortFilter& filter) {
  const Clock::time_point began = Clock::now();
  {
    const std::lock_guard lock(filters_mutex_);
    filters_[instance] = filter;
    admitted_[instance] = began;
  }
  const std::lock_guard lock(nft_mutex_);
  if (verified_ < began) loaded_.clear();  // The table may be gone by now.
  if (const std::string error = load(); !error.empty()) {
    refuse("cannot isolate the seat: " + error +
           "; install nftables on this host, or set isolate_seats: false");
  }
}

void SeatFirewall::restore() {
  std::unique_lock lock(filters_mutex_);
  const Filters known = filters_;
  lock.unlock();
  (void)maintain(known);
}

SeatFirewall::State SeatFirewall::maintain(const Filters& running) {
  bool is_unused = false;
  {
    const std::lock_guard lock(filters_mutex_);
    std::erase_if(admitted_, [](const auto& entry) {
      return entry.second + admission_lifetime < Clock::now();
    });
    const auto removed = std::erase_if(filters_, [&](const auto& entry) {
      return !running.contains(entry.first) && !admitted_.contains(entry.first);
    });
    filters_.insert(running.begin(), running.end());  // An admitted filter is at least as new.
    is_unused = running.empty() && removed == 0;
  }
  if (is_unused) return {};
  const std::lock_guard lock(nft_mutex_);
  State state;
  if (!loaded_.empty() && Clock::now() - verified_ >= verify_rules_every) {
    state.restored = list_isolation_table().output != listing_;
    verified_ = Clock::now();
    if (state.restored) loaded_.clear();
  }
  state.error = load();
  return state;
}

}  // namespace cierzo::libvirt
