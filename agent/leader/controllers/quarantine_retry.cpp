// Ends each quarantine on trial, because the bug may have been a passing one. (rule 31: quarantine)
#include <algorithm>
#include <sstream>

#include "agent/leader/controllers/controllers.hpp"
#include "agent/leader/leader.hpp"
#include "resources/common/backoff.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

// A retry can cost an agent. The first delay is too long for such deaths to add up to safe mode.
constexpr Backoff retry_delays{2min, 6h};
// A resource that has worked for so long starts again with the first delay.
constexpr Duration probation = 1h;
constexpr const char* retried_prefix = "retried/";

// The catalog entry `retried/NAME`, as numbers that are separated by spaces.
struct Retries {
  int count = 0;
  std::set<HostId> lost;  // The lost hosts that have had their retry.
};

Retries decode_retries(const std::string& text) {
  Retries retries;
  std::istringstream numbers(text);
  numbers >> retries.count;
  for (HostId host; numbers >> host.value;) retries.lost.insert(host);
  return retries;
}

std::string encode_retries(const Retries& retries) {
  std::string text = std::to_string(retries.count);
  for (const HostId host : retries.lost) text += " " + std::to_string(host.value);
  return text;
}

// Returns whether an instance is starting, or waits for its failover to begin.
bool has_pending_start(const ResourceStatus& resource) {
  if (!resource.quarantine.empty() || resource.ensure != Ensure::running) return false;
  return std::ranges::any_of(resource.instances, [](const InstanceStatus& instance) {
    using enum InstanceState;
    const InstanceState state = instance.state;
    const bool will_start =
        (state == pending || state == unknown) &&
        (!instance.is_faulty || instance.reason.code == ReasonCode::host_unreachable) &&
        instance.reason.code != ReasonCode::disk_unavailable;
    return !instance.is_overdue &&
           (will_start || state == starting || state == booting || state == configuring);
  });
}

bool lacks_vm(const ResourceStatus& resource) {
  return std::ranges::count(resource.instances, InstanceState::pending, &InstanceStatus::state) > 0;
}

class QuarantineRetryController final : public Controller {
 public:
  QuarantineRetryController(const ControllerContext& context, const Leader& leader)
      : context_(context), leader_(leader) {}

  void after_status(const ClusterState& cluster, const Plan& /*plan*/,
                    const std::vector<ResourceStatus>& status) override {
    if (context_.catalog.is_writing()) return;
    std::set<HostId> lost;
    bool has_outage = false;
    for (const HostView& host : cluster.hosts) {
      if (host.state == HostState::lost) lost.insert(host.id);
      has_outage |= host.state == HostState::lost || host.state == HostState::unreachable;
    }
    const bool has_failovers = has_outage && std::ranges::any_of(status, has_pending_start);
    std::erase_if(quarantined_since_,
                  [&](const auto& entry) { return !cluster.quarantined.contains(entry.first); });
    for (const ResourceStatus& resource : status) {
      if (!context_.node.committed().entries.contains(quarantine_key(resource.name)) ||
          resource.quarantine.empty())
        continue;
      const Time since = quarantined_since_.try_emplace(resource.name, cluster.now).first->second;
      if (has_failovers) continue;
      const Retries done = decode_retries(
          value_or(context_.node.committed().entries, retried_prefix + resource.name.value));
      const bool has_new_loss = lacks_vm(resource) && !std::ranges::includes(done.lost, lost);
      if (has_new_loss || cluster.now >= since + retry_delays.after(done.count + 1))
        return retry(resource.name, {done.count + 1, lost});
    }
    update_records(cluster);
  }

 private:
  // The attempt is stored first, because the next write can crash this agent before its commit.
  void retry(const ResourceName& name, const Retries& retries) {
    quarantined_since_.erase(name);
    healthy_since_.erase(name);
    context_.catalog.write(
        {{retried_prefix + name.value, encode_retries(retries)}},
        [&context = context_, name, count = retries.count](WriteOutcome outcome, const auto&) {
          if (outcome != WriteOutcome::committed) return;
          context.catalog.write(
              {{quarantine_key(name), std::nullopt}},
              context.emit_on_commit("resource", name.value,
                                     name.value + " leaves its quarantine on trial (retry " +
                                         std::to_string(count) + ")"));
        });
  }

  // Deletes the records that are no longer needed, and forgets the hosts that have returned.
  void update_records(const ClusterState& cluster) {
    std::vector<election::CatalogChange> changes;
    for (const CatalogEntry& entry : entries_under(context_.node.committed(), retried_prefix)) {
      const ResourceName name{entry.name};
      if (cluster.quarantined.contains(name)) healthy_since_.erase(name);
      const Time since = healthy_since_.try_emplace(name, cluster.now).first->second;
      Retries retries = decode_retries(entry.value);
      const auto has_returned = [&](const HostView& host) {
        return host.state == HostState::online && retries.lost.erase(host.id) > 0;
      };
      if (!leader_.desired().find_declared(name) || cluster.now >= since + probation) {
        healthy_since_.erase(name);
        changes.push_back({entry.key, std::nullopt});
      } else if (std::ranges::count_if(cluster.hosts, has_returned) > 0) {
        changes.push_back({entry.key, encode_retries(retries)});
      }
    }
    if (!changes.empty()) context_.catalog.write(std::move(changes), {});
  }

  const ControllerContext& context_;
  const Leader& leader_;
  // Both start again in each term, which only delays a retry or the end of a probation.
  std::map<ResourceName, Time> quarantined_since_, healthy_since_;
};

}  // namespace

std::unique_ptr<Controller> make_quarantine_retry_controller(const ControllerContext& context,
                                                             const Leader& leader) {
  return std::make_unique<QuarantineRetryController>(context, leader);
}

}  // namespace cierzo
