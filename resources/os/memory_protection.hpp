// Keeps the agent alive and punctual on a host that is short of memory. (mlock(2), proc(5))
#pragma once
#include <sys/types.h>

#include <string>

namespace cierzo {

// Makes the OOM killer prefer the VMs to this process, and keeps the code that it has run in
// memory. Returns what has failed and how to allow it, or an empty string. Call it once, at the
// start. agentd.service keeps the heap out of swap, because a locked heap could not shrink.
[[nodiscard]] std::string protect_own_memory();

// Ends the protection from the OOM killer that a new child has inherited. Any thread may call it.
void drop_inherited_protection(pid_t child);

}  // namespace cierzo
