// Selects the instances of `agentctl exec` and `agentctl cp`, and works on them in parallel.
#pragma once
#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "agent/ctl/api_client.hpp"

namespace cierzo::ctl {

// The agent's limits of connections per user and of commands per host allow no more.
inline constexpr std::uint32_t parallel_max = 16;
inline constexpr std::size_t exec_input_max = 100 * 1024;  // The guest agent's limit, in bytes.

struct GuestTarget {
  std::string instance;
  std::string seat{};  // The user of its seat. Empty outside a lab.
  // Receives the reason when a command must wait. Called on the thread of run_in_guest().
  std::function<void(const std::string& why)> on_wait{};
};

struct GuestTargets {
  std::vector<GuestTarget> all;
  bool is_group = false;  // The name was not that of one instance, even if only one matches.
};

// Resolves INSTANCE, RESOURCE, or RESOURCE/ followed by a role, a seat, or both. Seats that are
// being removed are left out of a group. Throws Refusal if nothing matches. Pure.
[[nodiscard]] GuestTargets select_targets(const api::StatusView& status, const std::string& name);
// The same with the current status.
[[nodiscard]] GuestTargets find_targets(const Context& context, const std::string& name);
// Returns the name of the only instance that select_targets() finds, or throws Refusal. Pure.
[[nodiscard]] std::string select_one_target(const api::StatusView& status, const std::string& name,
                                            const std::string& subcommand);

// Returns a command that runs `command` as the user, in the user's home directory.
[[nodiscard]] std::vector<std::string> as_user(const std::string& user,
                                               const std::vector<std::string>& command);

// Runs a command in a guest. Any thread may call it. Throws Refusal if the command did not run.
// While the guest boots or its host is busy, it waits for up to `timeout` and calls `on_wait` once.
[[nodiscard]] api::ExecView run_in_guest(const Context& context, const GuestTarget& target,
                                         const std::vector<std::string>& command,
                                         const std::string& input, std::chrono::seconds timeout);

// Prints why a command waits. Only the main thread may call it.
void report_wait(const Context& context, const std::string& why);

// Calls `work` for each target on up to `parallel` threads. An exception fails only that target.
// The calling thread passes each result to `report` as soon as it is complete, and prints the
// reason of the first wait. It then prints all results as JSON or YAML, or else a summary, and
// returns exit_done if all have succeeded.
int for_each_target(Context& context, const std::vector<GuestTarget>& targets,
                    std::uint32_t parallel,
                    const std::function<void(const GuestTarget&, api::InstanceResult&)>& work,
                    const std::function<void(const api::InstanceResult&)>& report);

}  // namespace cierzo::ctl
