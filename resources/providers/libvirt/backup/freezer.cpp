#include "resources/providers/libvirt/backup/freezer.hpp"

#include <optional>
#include <thread>
#include <utility>

namespace cierzo::libvirt {
namespace {

constexpr std::chrono::milliseconds freeze_watch_interval{100};
// A request keeps all others from the guest agent, so a slower freeze is followed by its status.
constexpr std::chrono::seconds freeze_reply_limit{30};
constexpr std::chrono::seconds repeated_thaw_limit{5};

bool has_reply(const std::shared_future<FreezeReply>& reply, Duration wait = {}) {
  return reply.wait_for(wait) == std::future_status::ready;
}

// Returns the result of Freezer::freeze(), or none while the guest agent is busy.
std::optional<std::string> read_late_freeze(const DomainFound& domain) {
  const std::optional<bool> is_frozen = is_guest_frozen(domain);
  if (is_frozen == true) return "";
  if (is_frozen == false) return "the freeze failed; see the guest's log";
  if (is_guest_agent_connected(domain)) return std::nullopt;
  return "its guest agent has ended";
}

}  // namespace

FreezeReply Freezer::ask(const DomainFound& domain, Request request, const Watch& watch) {
  auto own = hypervisor_.find({domain.name.domain});  // A connection serves one thread.
  if (!own || own->name != domain.name) refuse(domain.name.domain + " has stopped");
  std::packaged_task<FreezeReply(const DomainFound&)> task(std::move(request));
  const std::shared_future<FreezeReply> reply = task.get_future();
  std::thread(std::move(task), std::move(*own)).detach();
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(requests_, [](const auto& entry) { return has_reply(entry.second); });
    requests_[domain.name.uuid] = reply;
  }
  while (!has_reply(reply, freeze_watch_interval)) watch();
  return reply.get();
}

std::string Freezer::freeze(const DomainFound& domain, const Watch& watch) {
  const auto until = std::chrono::steady_clock::now() + freeze_reply_limit;
  const FreezeReply reply = ask(
      domain, [](const DomainFound& own) { return freeze_guest(own, freeze_reply_limit); }, watch);
  if (reply.is_empty) return "it has no file system that can be frozen";
  if (reply.error.empty() || std::chrono::steady_clock::now() < until) return reply.error;
  for (;; std::this_thread::sleep_for(freeze_watch_interval)) {
    watch();
    if (const auto late = read_late_freeze(domain)) return *late;
  }
}

// Only the reply tells whether the freeze has held, so this request waits for the whole time.
std::string Freezer::thaw(const DomainFound& domain, const Watch& watch) {
  const FreezeReply reply = ask(
      domain, [](const DomainFound& own) { return thaw_guest(own, freeze_limit); }, watch);
  if (!reply.error.empty()) return "the thaw failed: " + reply.error;
  return reply.is_empty ? "another program thawed them too early" : "";
}

// The status comes first, because each thaw runs the guest's hook again, which may be slow.
bool Freezer::try_thaw(const DomainFound& domain) {
  {
    const std::lock_guard lock(mutex_);
    const auto request = requests_.find(domain.name.uuid);
    if (request != requests_.end() && !has_reply(request->second)) return false;
  }
  const std::optional<bool> is_frozen = is_guest_frozen(domain);
  if (is_frozen != true) return is_frozen.has_value();
  return thaw_guest(domain, repeated_thaw_limit).error.empty() || is_guest_frozen(domain) == false;
}

}  // namespace cierzo::libvirt
