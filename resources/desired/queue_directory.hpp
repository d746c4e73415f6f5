// Where the built-in batch types keep their queues. That is not in type.yaml, because it must also
// hold for the types that existing batch clusters have stored. Pure.
#pragma once
#include <algorithm>
#include <string>

#include "resources/common/lookup.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

// Returns the directory with the queue and the job counter, or "" unless the VM is a batch head.
[[nodiscard]] inline std::string queue_directory(const Resource& resource, const Instance& vm) {
  if (!std::ranges::contains(vm.roles, RoleName{"head"})) return {};
  if (resource.type == "slurm") return "/var/lib/slurm";
  if (resource.type == "sge") return "/var/spool/gridengine";
  return resource.type == "torque" ? value_or(resource.attributes, "torque_home") : "";
}

}  // namespace cierzo
