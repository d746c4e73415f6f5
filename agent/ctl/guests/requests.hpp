// What `agentctl start`, `stop`, `restart`, `reset` and `migrate` share for one instance.
#pragma once
#include <string>

#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {

struct InstanceOptions : ResourceOptions {
  std::string to;  // A host.
  std::string rescue_cd;
  bool force = false, leave_snapshots = false, ignore_missing_disk = false;
};

// Creates the job of this subcommand for the instance, and waits for its end unless --no-wait is
// given. Returns the exit code, or throws Refusal.
int run_instance_job(Context& context, const InstanceOptions& options, const std::string& verb,
                     const std::string& instance);

// The same for the instance that `options` name. A resource or a role will do if it has only one.
int run_instance_job(Context& context, const InstanceOptions& options, const std::string& verb);

}  // namespace cierzo::ctl
