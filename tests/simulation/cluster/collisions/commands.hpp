// The commands from which the administrators of a collision run draw. There is at least one for
// every route of the API that changes something, unless that route is marked as harmless.
#pragma once
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "tests/simulation/cluster/collisions/model.hpp"

namespace cierzo::simulation {

struct AdminRequest {
  std::string method, target, body{};
  // Is called before the request is sent, because it may take effect without an answer.
  std::function<void()> announce{};
  // The revision of the resource that the request leaves as it is, or 0. No job may refuse it then.
  std::uint32_t keeps_revision = 0;
};

// What an administrator sees when choosing a command.
struct Scene {
  Simulator& cluster;
  const Leader& leader;
  WriteModel& model;
  std::string resource;  // All commands of a round are about it. It may not exist.
};

struct AdminCommand {
  std::string_view route;  // Route::name()
  std::string_view name;
  unsigned weight;
  // Returns the requests, which are sent in turn. The last one is for `route`.
  std::vector<AdminRequest> (*make)(const Scene&);
  bool begins_job = false;  // It makes a job that takes long, and so is more often the first one.
};

[[nodiscard]] std::span<const AdminCommand> admin_commands();
// Returns the routes that need no command, each with the reason.
[[nodiscard]] const std::map<std::string_view, std::string_view>& harmless_routes();

// The hosts 1 to 3 vote and run no VMs, so that a recovery finds all disks.
inline constexpr std::uint32_t collision_voters = 3, collision_hosts = 6;

// Returns the names of the initial resources: one VM, several VMs, and a lab.
[[nodiscard]] std::span<const std::string_view> initial_resources();
// Returns the requests that declare the scene's resource, back it up and take its snapshot.
[[nodiscard]] AdminRequest declare_initially(const Scene& scene);
[[nodiscard]] AdminRequest add_repository(const Scene& scene, const std::string& name);
[[nodiscard]] std::vector<AdminRequest> save_initially(const Scene& scene);
// Returns the requests that end every drain, maintenance and shutdown.
[[nodiscard]] std::vector<AdminRequest> reopen_cluster(const Leader& leader);

}  // namespace cierzo::simulation
