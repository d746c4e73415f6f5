// Removes the VMs and disks of instances that are no longer declared, because their resource was
// deleted or their role was scaled in. Hosts report only VMs that carry Cierzo's metadata, so no
// other VM is ever touched. A recovered catalog may be older than a VM, so such a VM is kept.
// (rule 22: bootstrap and recovery)
#pragma once

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

void collect_garbage(Context& ctx);

}  // namespace cierzo::reconciler
