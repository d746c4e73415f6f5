// Waits for a guest to come up, and words the problems of its boot
// (resources/model/guest_boot.hpp).
#pragma once
#include <string>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Returns the stage of the guest's boot, as far as it matters for this instance.
[[nodiscard]] GuestBoot::Stage boot_stage(const Instance& instance, const Observed& vm);

// True while the guest has yet to answer, or its cloud-init has yet to finish.
[[nodiscard]] bool is_boot_awaited(const Instance& instance, const Observed& vm);

// Delays the configuration of a guest until its cloud-init has finished, however long that takes.
[[nodiscard]] Decision await_cloud_init(Context& ctx, const Subject& s);

// Reports a guest that has not come up, although none of its roles waits for it. After its
// boot_timeout, that is a problem. The VM is left alone, because it may be working.
[[nodiscard]] Decision report_boot(Context& ctx, const Subject& s);

// Returns what to tell of a boot that takes long: the end of the console. May be empty.
[[nodiscard]] std::string describe_console(const Instance& instance, const Observed& vm);
// Returns the error of cloud-init with advice; empty unless it has failed.
[[nodiscard]] std::string describe_cloud_init_failure(const Instance& instance, const Observed& vm);
// Returns the remark on a guest whose stage is `unobserved`.
[[nodiscard]] std::string describe_unobserved_guest(const Instance& instance);

}  // namespace cierzo::reconciler
