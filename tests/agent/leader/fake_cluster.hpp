// Everything that a Leader depends on. Tests set the election's answers and read what the leader
// has sent, written and emitted. No write is ever committed.
#pragma once
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "agent/leader/dependencies.hpp"

namespace cierzo::test {

class FakeCluster : ElectionView, PeerSender, CatalogWriter, EventSink, LeaderObserver {
 public:
  [[nodiscard]] LeaderDependencies dependencies(Executor& executor) {
    return {executor, *this, *this, *this, *this, *this};
  }

  std::vector<HostFacts> hosts_;
  std::set<HostId> without_lease_;
  bool leader_lease_ = true, writing_ = false;
  std::vector<std::pair<HostId, Command>> sent_;
  std::vector<election::CatalogChange> written_;
  WriteDone finish_last_write_;  // No write finishes unless the test calls this.
  std::vector<std::string> events_;

 private:
  [[nodiscard]] bool may_act() const override { return leader_lease_; }
  [[nodiscard]] std::vector<HostFacts> usable_hosts() const override { return hosts_; }
  [[nodiscard]] std::vector<HostFacts> all_hosts() const override { return hosts_; }
  [[nodiscard]] election::Members members() const override { return {}; }
  [[nodiscard]] std::uint64_t lease_epoch(HostId host) const override {
    return without_lease_.contains(host) ? 0 : 1;
  }
  [[nodiscard]] bool is_recorded_stopped(HostId) const override { return false; }

  bool send(HostId to, const PeerMessage& message) override {
    if (const auto* command = std::get_if<Command>(&message)) sent_.push_back({to, *command});
    return true;
  }

  void write(std::vector<election::CatalogChange> changes, WriteDone done) override {
    written_.insert(written_.end(), changes.begin(), changes.end());
    finish_last_write_ = std::move(done);
  }
  void change_members(std::vector<election::Member>, HostId, WriteDone) override {}
  void confirm_lost(const std::vector<HostId>&, bool, WriteDone) override {}
  [[nodiscard]] bool is_writing() const override { return writing_; }

  void add(const std::string&, const std::string&, const std::string& message) override {
    events_.push_back(message);
  }
};

}  // namespace cierzo::test
