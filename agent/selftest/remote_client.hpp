// The second task of a self-test, which connects to the test VM while that runs on the host of the
// first task. Both functions throw Refused once their task is canceled.
#pragma once
#include <string>
#include <vector>

#include "agent/worker/jobs/task.hpp"
#include "resources/model/network/network.hpp"

namespace cierzo::selftest {

// Answers the questions of the first task.
[[noreturn]] void serve_as_remote_client(RunningTask& running,
                                         const std::vector<NetworkConfig>& networks);

// Returns why the second task cannot reach the recorder at that address; empty if it can.
[[nodiscard]] std::string ask_remote_client(RunningTask& running, const std::string& network,
                                            const std::string& address);

}  // namespace cierzo::selftest
