// The agent of a real host, as agentd runs it. Connects an Agent to ZeroMQ, SQLite, libvirt and the
// control socket.
#pragma once
#include <string>
#include <vector>

#include "agent/config/config.hpp"

namespace cierzo {

// Messages about configured groups and files that do not exist on this host, for `agentd --check`.
// A missing group prevents the start. A missing file only causes a failure later.
struct MissingPrerequisites {
  std::vector<std::string> groups, files;
};
[[nodiscard]] MissingPrerequisites missing_prerequisites(const Config& config);

// Runs the agent until SIGTERM or SIGINT has stopped it. Returns 0, or 2 if it stopped because it
// could not write its state. Throws std::runtime_error with a message for the user if it cannot
// lock the state directory, bind the sockets or connect to the hypervisor.
[[nodiscard]] int run_daemon(const Config& config);

}  // namespace cierzo
