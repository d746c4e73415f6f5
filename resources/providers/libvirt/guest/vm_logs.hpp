// Limits the logs that libvirt keeps for every name that a VM has had.
#pragma once
#include <cstddef>
#include <string>

namespace cierzo::libvirt {

// Marks the log of a domain that is about to start as ours. Of the other marked domains that have
// no PID file, only the `kept` with the newest logs keep them. Any thread may call it. It blocks,
// and ignores errors.
void limit_vm_logs(const std::string& domain, const std::string& pid_directory,
                   const std::string& log_root = "/var/log", std::size_t kept = 100);

}  // namespace cierzo::libvirt
