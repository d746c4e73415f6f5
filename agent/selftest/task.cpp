#include "agent/selftest/task.hpp"

#include "agent/selftest/remote_client.hpp"
#include "agent/selftest/steps.hpp"
#include "agent/selftest/test_vm.hpp"

namespace cierzo::selftest {
namespace {

void remove_marked(const images::AgentClient& agent, RunningTask& running,
                   const jobs::SelftestMarker& marker) {
  const std::string &name = marker.resource(), &repository = marker.repository(),
                    &backup = marker.backup();
  const TestVm vm(agent, running, name);
  const auto try_to_remove = [&](const std::string& what, const auto& remove) {
    try {
      remove();
      return true;
    } catch (const TaskError& error) {
      running.control.warn(what + " is left for the next self-test to remove: " + error.message);
      return false;
    }
  };
  running.report_step("removing " + name);
  if (!try_to_remove("the VM " + name + " with its image", [&] { vm.await_deletion(); })) return;
  const bool has_image = !try_to_remove("the image of " + name, [&] { vm.delete_image(); });
  // A repository may be slow, and the host of an upgrade stays drained meanwhile.
  if (!backup.empty() && !running.task.selftest().upgrade_job().empty()) return;
  const bool has_backup =
      !backup.empty() &&
      !try_to_remove("the backup " + backup + " of " + name + " in the repository " + repository,
                     [&] { vm.delete_backup(repository, backup); });
  if (!has_image && !has_backup) running.result.add_removed(name);
}

}  // namespace

void perform_task(RunningTask& running, const std::string& socket,
                  const std::vector<NetworkConfig>& networks) {
  const images::AgentClient agent{socket, running.control};
  if (!running.task.markers().empty()) {
    for (const jobs::SelftestMarker& marker : running.task.markers())
      remove_marked(agent, running, marker);
  } else if (running.task.part_index() == 0) {
    run_steps(agent, running, networks);
  } else {
    serve_as_remote_client(running, networks);
  }
}

}  // namespace cierzo::selftest
