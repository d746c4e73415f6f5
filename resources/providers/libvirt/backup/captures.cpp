#include "resources/providers/libvirt/backup/captures.hpp"

#include <optional>
#include <thread>

namespace cierzo::libvirt {
namespace {

constexpr auto capture_end_limit = std::chrono::seconds(10);
constexpr auto backup_job_end_limit = std::chrono::seconds(5);
constexpr auto backup_job_poll_interval = std::chrono::milliseconds(10);

// Returns none if libvirt does not say.
std::optional<bool> has_backup_job(virDomainPtr domain) {
  int type = 0, count = 0, operation = 0;
  virTypedParameterPtr values = nullptr;
  if (virDomainGetJobStats(domain, &type, &values, &count, 0) != 0)
    return last_error().code == VIR_ERR_NO_DOMAIN ? std::optional(false) : std::nullopt;
  virTypedParamsGetInt(values, count, VIR_DOMAIN_JOB_OPERATION, &operation);
  virTypedParamsFree(values, count);
  return type != VIR_DOMAIN_JOB_NONE && operation == VIR_DOMAIN_JOB_OPERATION_BACKUP;
}

}  // namespace

bool end_backup_job(virDomainPtr domain) {
  const auto until = std::chrono::steady_clock::now() + backup_job_end_limit;
  std::optional<bool> runs = has_backup_job(domain);
  if (runs == true) virDomainAbortJob(domain);  // The job's state decides, not the result.
  while (runs == true && std::chrono::steady_clock::now() < until) {
    std::this_thread::sleep_for(backup_job_poll_interval);  // The job ends asynchronously.
    runs = has_backup_job(domain);
  }
  return runs == false;
}

void Captures::add(const InstanceName& name, TaskControl& control) {
  const std::lock_guard lock(mutex_);
  if (!controls_.emplace(name, &control).second)
    refuse("an earlier backup of " + name.value + " has not ended yet; try again");
}

void Captures::remove(const InstanceName& name) {
  const std::lock_guard lock(mutex_);
  controls_.erase(name);
  removed_.notify_all();
}

bool Captures::contains(const InstanceName& name) const {
  const std::lock_guard lock(mutex_);
  return controls_.contains(name);
}

bool Captures::cancel(const InstanceName& name, const std::string& cause) {
  const std::lock_guard lock(mutex_);
  const auto found = controls_.find(name);
  if (found == controls_.end()) return false;
  found->second->cancel("the backup was canceled because of " + cause + " of " + name.value);
  return true;
}

void Captures::abort(const InstanceName& name, virDomainPtr domain, const std::string& cause) {
  if (cancel(name, cause)) end_backup_job(domain);
}

void Captures::await_end(const InstanceName& name, const std::string& cause) {
  if (!cancel(name, cause)) return;
  std::unique_lock lock(mutex_);
  if (!removed_.wait_for(lock, capture_end_limit, [&] { return !controls_.contains(name); }))
    refuse(FailureKind::timeout, "the backup of " + name.value + " has not ended yet");
}

void Captures::require_finished(const InstanceName& name) const {
  if (!is_unfinished_ || !is_unfinished_(name)) return;
  refuse(FailureKind::timeout, "a backup has yet to thaw " + name.value +
                                   " or to run its `post_backup`; check its guest agent");
}

}  // namespace cierzo::libvirt
