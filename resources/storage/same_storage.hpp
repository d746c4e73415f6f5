// Decides whether a host has the storage that an instance's external disks were written to. Pure.
// (docs/design/STORAGE.md, "External disks")
#pragma once
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"
#include "resources/model/reason.hpp"

namespace cierzo {

// The identity of the storage behind `source` on the host; nullptr when it has not reported it.
// The pointer refers to one of the arguments.
[[nodiscard]] const std::string* storage_identity_on(const HostView& host,
                                                     const std::string& source);

// Brings `recorded` up to date with a host where the instance runs or ran. With `in_use`, it has
// exactly the declared disks afterwards. A recorded identity changes only where the change cannot
// hide a change of storage.
void update_identities(const Instance& instance, const HostView& host, bool in_use,
                       StorageIdentities& recorded);

// Why the instance must not run on the host, as the end of a sentence that starts with the host's
// name: "has other storage at /dev/vg/data ...". Empty when it may. `live` is true for the target
// of a live migration.
[[nodiscard]] Reason storage_problem(const Instance& instance, const DiskRecord& record,
                                     const HostView& host, bool live);

// The first external disk of the instance that the host is yet to report on, or nullptr.
[[nodiscard]] const ExternalDisk* find_unreported_external_disk(const Instance& instance,
                                                                const HostView& host);

// Returns a sentence for each disk of the template, which no restore or rollback changes.
[[nodiscard]] std::vector<std::string> describe_unrestored_disks(const Instance& instance);

// The reason in an unavailable_identity; empty for any other identity.
[[nodiscard]] std::string why_unavailable(const std::string& identity);

// Says what happens to a volume that is not in the `source`, a "snapshot" or a "backup". It keeps
// its data unless it `hides_files` that are restored.
[[nodiscard]] std::string describe_later_volume(const Instance& instance, const std::string& volume,
                                                const std::string& source, bool hides_files);

}  // namespace cierzo
