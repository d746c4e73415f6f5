// The scope of one call to a fake host. Only this directory uses it.
#pragma once
#include <mutex>
#include <string>
#include <utility>

#include "tests/support/drivers/provider.hpp"

namespace cierzo {

// Locks the host, advances it to the current time and applies an injected failure. Delivers the
// events after unlocking, so that the listener may call back.
class FakeProvider::Call {
 public:
  explicit Call(FakeProvider& provider, const std::string& call = {}, const std::string& about = {})
      : provider_(provider), lock_(provider.mutex_) {
    provider_.advance();
    if (call.empty()) return;  // A test's own call, not a driver's.
    const bool hangs = provider_.disk_hangs_ && (provider_.polls_hang_ || call != "poll");
    if (hangs || !provider_.hypervisor_answers_) {
      failure_ = {FailureKind::unreachable, "there is no connection to libvirtd"};
      return;
    }
    provider_.calls_.push_back(about.empty() ? call : call + " " + about);
    auto& injected = provider_.failures_[call];
    if (injected.empty()) return;
    failure_ = injected.front();
    injected.erase(injected.begin());
  }
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;
  ~Call() {
    const auto events = std::exchange(provider_.events_, {});
    const auto listener = provider_.listener_;
    lock_.unlock();
    if (!listener) return;
    for (const auto& event : events) listener(event);
  }
  [[nodiscard]] bool failed() const { return !failure_.ok(); }
  [[nodiscard]] const Outcome& failure() const { return failure_; }

 private:
  FakeProvider& provider_;
  std::unique_lock<std::mutex> lock_;
  Outcome failure_;
};

}  // namespace cierzo
