#include "agent/ctl/guests/targets.hpp"

#include <fmt/core.h>

#include <atomic>
#include <condition_variable>
#include <mutex>
#include <set>
#include <sstream>
#include <thread>
#include <utility>

#include "agent/ctl/output/format.hpp"
#include "manifests/join.hpp"
#include "manifests/nearest.hpp"
#include "resources/common/shell.hpp"
#include "resources/common/text.hpp"
#include "resources/guest/exec.hpp"
#include "resources/lab/roster.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::chrono::seconds progress_every(5);

Refusal no_such_target(int exit, const std::string& message, const std::string& name,
                       const std::set<std::string>& known) {
  return {exit, message,
          manifests::did_you_mean(name, {known.begin(), known.end()},
                                  "list the instances with: agentctl status")};
}

// The VMs of a removed seat are listed without their seat.
bool is_being_removed(const api::ResourceRow& resource, const api::InstanceRow& instance) {
  const auto has_seat = [](const api::InstanceRow& row) { return !row.seat().empty(); };
  return !has_seat(instance) && std::ranges::any_of(resource.instances(), has_seat);
}

// `missing` is the exit code for a part of the name that matches nothing.
GuestTargets select_in(const api::ResourceRow& resource, const std::string& name, int missing) {
  std::vector<const api::InstanceRow*> rows;
  for (const api::InstanceRow& row : resource.instances()) {
    if (!is_being_removed(resource, row)) rows.push_back(&row);
  }
  std::istringstream parts(name.substr(std::min(resource.name().size() + 1, name.size())));
  for (std::string part; std::getline(parts, part, '/');) {
    std::set<std::string> known;
    std::erase_if(rows, [&](const api::InstanceRow* row) {
      std::set<std::string> own(row->roles().begin(), row->roles().end());
      own.insert(row->name());
      if (!row->seat().empty()) own.insert(row->seat());
      known.insert(own.begin(), own.end());
      return !own.contains(part);
    });
    if (!rows.empty()) continue;
    throw no_such_target(missing,
                         resource.name() + " has no instance with the role or seat '" + part + "'",
                         part, known);
  }
  if (rows.empty()) throw Refusal{exit_failed, resource.name() + " has no instances"};
  GuestTargets targets{{}, true};
  for (const api::InstanceRow* row : rows) targets.all.push_back({row->name(), row->seat()});
  return targets;
}

void run_for_target(const GuestTarget& target, api::InstanceResult& result,
                    const std::function<void(const GuestTarget&, api::InstanceResult&)>& work) {
  result.set_instance(target.instance);
  result.set_seat(target.seat);
  try {
    work(target, result);
  } catch (const Refusal& refusal) {
    result.set_error(refusal.message);
  } catch (const std::exception& error) {
    // The error can quote the guest.
    result.set_error(brief(strip_control_characters(error.what())));
  }
  result.set_ok(result.error().empty());
}

}  // namespace

GuestTargets select_targets(const api::StatusView& status, const std::string& name) {
  std::set<std::string> known;
  for (const api::ResourceRow& resource : status.resources()) {
    known.insert(resource.name());
    for (const api::InstanceRow& row : resource.instances()) {
      if (row.name() == name || shown_name(row) == name) return {{{row.name(), row.seat()}}, false};
      known.insert(row.name());
    }
  }
  const std::string first = name.substr(0, name.find('/'));
  if (const auto* resource = find_named(status.resources(), first))
    return select_in(*resource, name, exit_for_missing(status));
  throw no_such_target(exit_for_missing(status), "there is no instance or resource " + first, first,
                       known);
}

std::string select_one_target(const api::StatusView& status, const std::string& name,
                              const std::string& subcommand) {
  const std::vector<GuestTarget> all = select_targets(status, name).all;
  if (all.size() == 1) return all.front().instance;
  throw Refusal{exit_failed,
                name + " has " + std::to_string(all.size()) + " instances, and " + subcommand +
                    " takes one at a time",
                "name one of: " + join(all, ", ", &GuestTarget::instance)};
}

GuestTargets find_targets(const Context& context, const std::string& name) {
  const auto status = api_get<api::StatusView>(context, "/v1/status");
  if (status.local_view()) {
    throw Refusal{exit_no_leader, status.no_leader(),
                  "see which hosts are online: agentctl host list"};
  }
  return select_targets(status, name);
}

std::vector<std::string> as_user(const std::string& user, const std::vector<std::string>& command) {
  const auto quote = [](const std::string& word) { return shell_quote(word); };
  return {"su",
          "-s",
          "/bin/sh",
          "-c",
          "cd && exec " + manifests::join(command, " ", quote),
          account_of(user)};
}

api::ExecView run_in_guest(const Context& context, const GuestTarget& target,
                           const std::vector<std::string>& command, const std::string& input,
                           std::chrono::seconds timeout) {
  api::ExecRequest request;
  api::append(*request.mutable_command(), command);
  request.set_input(input);
  const std::string path = "/v1/instances/" + encode_path_segment(target.instance) +
                           "/exec?wait_seconds=" + std::to_string(timeout.count());
  const std::string body = api::to_request_json(request);
  // Other clients count against the agent's limits too, so wait for a command to end.
  const auto give_up = std::chrono::steady_clock::now() + timeout;
  auto on_wait = target.on_wait;
  for (;;) {
    auto answer =
        ask_view<api::ExecView>(context, "POST", path, body, timeout + 2 * answer_deadline);
    const auto* refusal = std::get_if<Refusal>(&answer);
    if (!refusal || refusal->exit != exit_busy || std::chrono::steady_clock::now() >= give_up) {
      return value_or_throw(std::move(answer));
    }
    if (on_wait) std::exchange(on_wait, nullptr)(refusal->message);
    // The agent rejects such requests instead of queuing them.
    std::this_thread::sleep_for(context.poll);
  }
}

void report_wait(const Context& context, const std::string& why) {
  context.err << context.subcommand << ": waiting, because " << why << std::endl;
}

int for_each_target(Context& context, const std::vector<GuestTarget>& targets,
                    std::uint32_t parallel,
                    const std::function<void(const GuestTarget&, api::InstanceResult&)>& work,
                    const std::function<void(const api::InstanceResult&)>& report) {
  std::vector<api::InstanceResult> results(targets.size());
  std::atomic<std::size_t> next = 0;
  std::mutex mutex;
  std::condition_variable changed;
  std::vector<std::size_t> finished;
  bool has_waited = false;
  std::string wait_reason;  // Empty again once it is printed.
  const auto on_wait = [&](const std::string& why) {
    const std::lock_guard lock(mutex);
    if (!std::exchange(has_waited, true)) wait_reason = why;
    changed.notify_one();
  };
  std::vector<std::jthread> threads;
  while (threads.size() < std::min<std::size_t>(parallel, targets.size())) {
    threads.emplace_back([&] {
      for (std::size_t which = next++; which < targets.size(); which = next++) {
        run_for_target({targets[which].instance, targets[which].seat, on_wait}, results[which],
                       work);
        const std::lock_guard lock(mutex);
        finished.push_back(which);
        changed.notify_one();
      }
    });
  }
  for (std::size_t reported = 0; reported < targets.size();) {
    std::unique_lock lock(mutex);
    const auto has_news = [&] { return finished.size() > reported || !wait_reason.empty(); };
    while (!changed.wait_for(lock, progress_every, has_news)) {
      context.err << fmt::format("{}: waiting for {} of {}", context.subcommand,
                                 targets.size() - reported, targets.size())
                  << std::endl;
    }
    if (!wait_reason.empty()) {
      report_wait(context, std::exchange(wait_reason, {}));
      continue;
    }
    const api::InstanceResult& result = results[finished[reported++]];
    lock.unlock();
    if (context.output == Output::table) report(result);
  }
  api::InstanceResults all;
  std::vector<std::string> failed;
  for (api::InstanceResult& result : results) {
    if (!result.ok()) failed.push_back(result.instance());
    *all.add_results() = std::move(result);
  }
  print(context, all, {});
  context.err << fmt::format("{}: {} of {} succeeded", context.subcommand,
                             targets.size() - failed.size(), targets.size())
              << (failed.empty() ? "" : "; failed: " + manifests::join(failed, ", ")) << "\n";
  return failed.empty() ? exit_done : exit_failed;
}

}  // namespace cierzo::ctl
