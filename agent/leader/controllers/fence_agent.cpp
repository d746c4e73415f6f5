#include "agent/leader/controllers/fence_agent.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "manifests/text_file.hpp"
#include "resources/common/backoff.hpp"
#include "resources/common/text.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration off_limit = 60s, status_limit = 20s;
// The exit status for "off". 0 means on, and any other value unknown.
constexpr int status_off = 2;
constexpr Backoff fence_backoff{5s, 5min};

// Hides the secrets, since devices often echo their input.
std::string failure_message(const FenceDevice& device, const std::string& action,
                            const ProgramResult& end, const FenceSecrets& secrets) {
  std::string output = end.output;
  // The longer secret comes first, because it may contain the other.
  std::vector<std::string> values;
  for (const auto& [option, value] : secrets) values.push_back(value);
  std::ranges::sort(values, std::ranges::greater{}, &std::string::size);
  for (const std::string& value : values) output = redact(std::move(output), value);
  output = brief(output);
  return device.agent + " action=" + action + ": " +
         (output.empty() ? "exit status " + std::to_string(end.status) : output);
}

}  // namespace

std::string fence_input(const FenceDevice& device, const std::string& action,
                        const FenceSecrets& secrets) {
  std::string input = "action=" + action + "\n";
  for (const auto& [key, value] : device.options) {
    if (!std::ranges::contains(fence_secret_files, key, &FenceSecretFile::option))
      input += key + "=" + value + "\n";
  }
  for (const auto& [key, value] : secrets) input += key + "=" + value + "\n";
  return input;
}

FenceResult run_fence(const FenceDevice& device) {
  FenceSecrets secrets;
  for (const FenceSecretFile& kind : fence_secret_files) {
    const auto file = device.options.find(kind.option);
    if (file == device.options.end()) continue;
    errno = 0;
    std::string& secret = secrets[kind.agent_option];
    // The bytes of a password need not be UTF-8, and a refusal here would prevent a failover.
    secret = manifests::plain_text(file_text(file->second) + "\n");
    secret.resize(secret.find('\n'));
    if (!secret.empty()) continue;
    return {false,
            file->second + (errno != 0 ? " cannot be read: " + std::string(strerror(errno))
                                       : ": its first line must be the " + std::string(kind.noun))};
  }
  const auto run = [&](const char* action, Duration limit) {
    return run_program({device.agent}, limit, fence_input(device, action, secrets));
  };
  const ProgramResult off = run("off", off_limit);
  if (!off.ok) return {false, failure_message(device, "off", off, secrets)};
  const ProgramResult status = run("status", status_limit);
  if (status.status == status_off) return {true, {}};
  if (status.ok) return {false, device.agent + " reports that the host is still on"};
  return {false, failure_message(device, "status", status, secrets)};
}

Duration fence_retry_delay(int tries) { return fence_backoff.after(std::max(tries, 1)); }

Fencer::Fencer(Executor& executor, FenceTargets& targets, FenceRun run)
    : executor_(executor), targets_(targets), run_(std::move(run)) {}

void Fencer::set_hosts_to_fence(const std::set<HostId>& hosts) {
  std::erase_if(attempts_, [&](const auto& entry) { return !hosts.contains(entry.first); });
  if (!run_) return;
  for (const HostId host : hosts) {
    if (targets_.device_of(host) != nullptr) attempts_.try_emplace(host);
  }
  begin_due_attempts();
}

void Fencer::begin_due_attempts() {
  for (auto& [host, tried] : attempts_) {
    const bool due = !tried.running && tried.failed < fence_tries_max &&
                     executor_.now() >= tried.next && !running_.contains(host);
    if (!due || running_.size() >= concurrent_fences_max || !targets_.may_fence(host)) continue;
    if (const FenceDevice* device = targets_.device_of(host)) begin_attempt(host, *device);
  }
}

void Fencer::begin_attempt(HostId host, const FenceDevice& device) {
  attempts_[host].running = true;
  running_.insert(host);
  targets_.fencing_began(host);
  offload<FenceResult>(
      executor_, {Pool::fence, "fence " + std::to_string(host.value)}, fence_deadline,
      [run = run_, device] { return run(device); },
      lifetime_.bind([this, host](const std::optional<FenceResult>& how) {
        finish_attempt(host, how ? *how : FenceResult{false, "the fence agent timed out"});
      }));
}

void Fencer::finish_attempt(HostId host, const FenceResult& how) {
  running_.erase(host);
  const auto found = attempts_.find(host);
  if (found == attempts_.end()) return begin_due_attempts();  // The host is no longer wanted.
  Attempts& tried = found->second;
  tried.running = false;
  if (how.off) {
    tried = {};
    // The host is fenced again only if its fencing record cannot be stored in that time.
    tried.next = executor_.now() + fence_backoff.first;
    targets_.fencing_succeeded(host);
  } else {
    ++tried.failed;
    tried.error = how.error;
    tried.next = executor_.now() + fence_retry_delay(tried.failed);
    targets_.fencing_failed(host, progress(host));
  }
  executor_.after(tried.next - executor_.now(), lifetime_.bind([this] { begin_due_attempts(); }));
  begin_due_attempts();
}

std::string Fencer::progress(HostId host) const {
  const auto found = attempts_.find(host);
  if (found == attempts_.end()) return {};
  const FenceDevice* device = targets_.device_of(host);
  const std::string name = device != nullptr ? device->agent : "the fence agent";
  const Attempts& tried = found->second;
  if (tried.running) return name + " is powering the host off";
  if (tried.failed == 0) return {};
  const std::string next =
      tried.failed >= fence_tries_max
          ? "giving up"
          : "next attempt in " +
                format_duration(std::max<Duration>(tried.next - executor_.now(), Duration::zero()));
  return name + " failed " + counted(tried.failed, "time") + ", " + next + ": " + tried.error;
}

}  // namespace cierzo
