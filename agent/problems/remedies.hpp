// Chooses the actions that the advice for a problem names. It reads states and codes, and never a
// text, which a guest may have written. Pure.
#pragma once
#include <vector>

#include "agent/proto/api.pb.h"
#include "monitor/notifications/problem.hpp"

namespace cierzo::problems {

using Remedies = std::vector<notify::Remedy>;

[[nodiscard]] Remedies host_remedies(const api::StatusView& view, const api::HostRow& host);
// Returns whether `agentctl host confirm-lost` would help. For a lost host, it only does so while
// an instance waits for it.
[[nodiscard]] bool is_confirmation_awaited(const api::StatusView& view, const api::HostRow& host);

// Returns one remedy that confirms all silent hosts as lost, or none if there is no such host.
[[nodiscard]] Remedies outage_remedies(const api::StatusView& view);

// With `is_group`, further instances of the resource have the same problem.
[[nodiscard]] Remedies instance_remedies(const api::StatusView& view,
                                         const api::ResourceRow& resource,
                                         const api::InstanceRow& instance, bool is_group);

// `kind` is one of BackupSummary.problem_kinds.
[[nodiscard]] Remedies backup_remedies(const api::ResourceRow& resource, const std::string& kind);

}  // namespace cierzo::problems
