// The cause of a backup's cancellation that both the hosts and agentctl know.
#pragma once

namespace cierzo {

// The error of a backup has this text if a sync or a detachment of a replica has canceled it.
// agentctl repeats such a backup, so hosts of other versions must use the same text.
inline constexpr const char* replica_change_cause = "a change of the replica";

}  // namespace cierzo
