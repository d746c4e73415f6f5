#include "agent/selftest/remote_client.hpp"

#include <sstream>

#include "agent/images/client.hpp"
#include "agent/selftest/guest_client.hpp"
#include "resources/common/lookup.hpp"

namespace cierzo::selftest {
namespace {

constexpr Duration remote_connect_limit = std::chrono::seconds(15);
// The remote client's bridge port may have to wait for the spanning tree protocol.
constexpr Duration remote_answer_limit = std::chrono::seconds(100);

void signal_other_task(const RunningTask& running, const std::string& text) {
  const jobs::Task& task = running.task;
  const std::uint32_t other = 1 - task.part_index();
  jobs::Signal signal;
  signal.set_task(task.id().substr(0, task.id().find('.') + 1) + std::to_string(other));
  signal.set_text(text);
  running.send_signal({task.partners().at(other).host()}, signal);
}

void reach_recorder(const std::string& question, const std::vector<NetworkConfig>& networks,
                    const TaskControl& control) {
  std::string address, name;
  std::getline(std::istringstream(question) >> address >> std::ws, name);
  const NetworkConfig* network = find_by(networks, &NetworkConfig::name, name);
  if (network == nullptr) refuse("its host lacks the network " + name);
  const GuestClient client(*network, control);
  for (const images::Polling polling(control, remote_connect_limit);
       !ask_recorder(client.connect(address), "list 0");) {
    if (!polling.again()) refuse("the connection times out");
  }
}

}  // namespace

// A test has one question, which is repeated because signals may be lost.
void serve_as_remote_client(RunningTask& running, const std::vector<NetworkConfig>& networks) {
  for (std::optional<Outcome> outcome;;) {
    const auto question = running.await_signal();
    if (!question) continue;
    if (!outcome)
      outcome = guarded([&] { reach_recorder(question->second, networks, running.control); });
    signal_other_task(running, outcome->text);
  }
}

std::string ask_remote_client(RunningTask& running, const std::string& network,
                              const std::string& address) {
  for (const images::Polling polling(running.control, remote_answer_limit); polling.again();) {
    signal_other_task(running, address + " " + network);
    if (const auto answer = running.await_signal()) return answer->second;
  }
  return "its agent does not answer";
}

}  // namespace cierzo::selftest
