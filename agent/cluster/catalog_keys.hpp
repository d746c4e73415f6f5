// Every key of the catalog. docs/design/CATALOG_KEYS.md is generated from this table, and the
// cluster simulation fails if an agent stores a key that is missing here or is above the level.
// (rule 38: format levels)
#pragma once
#include <algorithm>
#include <cstdint>
#include <string_view>

namespace cierzo {

struct CatalogKey {
  std::string_view pattern;   // A word in capitals after a slash stands for any text.
  std::string_view encoding;  // A protobuf message with its package, or the content of a text.
  std::string_view meaning;
  std::uint32_t level = 1;  // The lowest format level at which the key is written.

  [[nodiscard]] constexpr bool matches(std::string_view key) const {
    const std::size_t variable = pattern.find_first_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ");
    return variable == pattern.npos ? key == pattern : key.starts_with(pattern.substr(0, variable));
  }
};

// clang-format off
inline constexpr CatalogKey catalog_keys[] = {
    {"backup/repository/NAME", "backup.Repository", "A backup repository."},
    {"backup/resource/RESOURCE", "backup.History", "The recent backups of a resource."},
    {"boots", "wire.BootRecord", "The hosts' boot IDs, which reveal a full-cluster outage."},
    {"breaker/INSTANCE/ROLE", "wire.BreakerRecord", "An open circuit breaker."},
    {"cloud-identity", "wire.CloudIdentityRecord", "The cluster's identity in clouds."},
    {"cloud-launch/INSTANCE", "wire.LaunchRecord", "A cloud instance."},
    {"cloud-return/INSTANCE", "the token of its launch", "The instance returns to the hosts."},
    {"cloud-usage/NAME", "a number", "The instance-seconds of a cloud's former launches."},
    {"cloud/NAME", "wire.CloudRecord", "A cloud."},
    {"cluster-shutdown", "wire.ClusterShutdownRecord", "What a cluster shutdown has stopped."},
    {"cluster/first-term", "a term", "The first term after the last recovery."},
    {"cluster/format-level", "a number", "The format level."},
    {"cluster/former", "cluster IDs", "The clusters that this one was recovered from."},
    {"cluster/links", "a line for each host", "The hosts' addresses on further links."},
    {"cluster/longest-leases", "numbers", "Leases of an earlier timing that may still be valid."},
    {"cluster/members", "a line for each host", "The members and their votes."},
    {"cluster/network-maintenance", "numbers", "The extension of the host leases."},
    {"cluster/timing", "names with values", "The timing of heartbeats and leases."},
    {"degraded/HOST", "wire.DegradedRecord", "The fault of a degraded host."},
    {"deleted/RESOURCE/ID", "wire.DeletionRecord", "A deletion that can be undone."},
    {"disk/INSTANCE", "wire.DiskRecord", "Where the current copies of a disk are."},
    {"drained/HOST", "wire.DrainRecord", "The drain of a host."},
    {"failovers", "api.FailoverEntries", "Recent failovers, for notifications."},
    {"handover/HOST", "the successor's name", "The host has given up the leadership for a fault."},
    {"history/RESOURCE/REVISION", "wire.RevisionRecord", "A revision of a resource."},
    {"image/NAME", "api.ImageClaim", "The origin of an imported or built image."},
    {"invitation/KEY", "wire.InvitationRecord", "An invitation for a new host."},
    {"job/ID", "jobs.Job", "A job."},
    {"left-running/HOST", "wire.StoppedHostRecord", "The VMs that a stopped agent left running."},
    {"login-epoch", "a random text", "A change ends all login sessions."},
    {"lost/HOST", "names with values", "The fencing record of a host."},
    {"maintenance/HOST", "wire.MaintenanceRecord", "Maintenance mode. Host 0 is the cluster."},
    {"manifest/RESOURCE", "api.ManifestRecord", "The text of a resource's manifest."},
    {"move", "wire.MoveRecord", "The current move of a rebalancing."},
    {"networks", "api.NetworksRecord", "The guest networks."},
    {"notified/NAME", "api.NotifyLedger", "What a notification target has been sent."},
    {"notify/NAME", "api.NotifyTargetRequest", "A notification target."},
    {"outputs/INSTANCE/ROLE", "wire.OutputsRecord", "The outputs that a role has published."},
    {"placement/HOST", "a time and instance names", "The instances that last ran on a host."},
    {"platforms", "wire.PlatformRecord", "The hosts' CPUs and machine types."},
    {"quarantine/RESOURCE", "a revision, a degree and an error", "The quarantine of a resource."},
    {"quorum-grace", "wire.BootRecord", "The grace period after a loss of quorum."},
    {"recovery/RESOURCE", "wire.RecoveryRecord", "The measured recovery times of a resource."},
    {"released/INSTANCE", "wire.ReleaseRecord", "The VM is released from self-fencing."},
    {"resource/RESOURCE", "wire.ResourceRecord", "A resource, with its secrets."},
    {"retried/RESOURCE", "a count and host IDs", "The automatic retries of a quarantine."},
    {"scrub/INSTANCE", "jobs.ScrubResult", "The last comparison of a disk with its replicas."},
    {"selftest/RESOURCE", "jobs.SelftestMarker", "The resource belongs to a self-test."},
    {"setting/KEY", "the value as typed", "A setting of the cluster."},
    {"settled/RESOURCE", "empty", "The resource was applied or deleted since the recovery."},
    {"shutdown/HOST", "wire.HostShutdownRecord", "The host is being powered off, or is off."},
    {"snapshot/ID", "jobs.Snapshot", "A snapshot."},
    {"stayed-frozen/INSTANCE", "empty", "The guest's file systems are not frozen again."},
    {"stop-order/INSTANCE", "a user's name", "That user has stopped the instance."},
    {"stopped-agent/HOST", "the ID of the agent's run", "The host's agent was stopped cleanly."},
    {"token/NAME", "api.TokenRecord", "An API token, without its secret."},
    {"type/DIGEST", "wire.TypeRecord", "The files of a type."},
    {"unjoined/HOST", "a cluster ID", "The host has not joined since the recovery."},
    {"unsearched/RESOURCE", "host IDs", "Hosts that may have snapshots from before a recovery."},
    {"upgrade-drain/HOST", "a job's ID", "That host upgrade has drained the host."},
    {"vote/HOST", "its public key", "A host that has joined waits for a vote."},
    {"was-degraded/HOST", "wire.DegradedRecord", "The last fault, to count relapses."},
};
// clang-format on

// Returns whether a cluster at this format level may store the key.
[[nodiscard]] constexpr bool is_listed_catalog_key(std::string_view key, std::uint32_t level) {
  return std::ranges::any_of(
      catalog_keys, [&](const CatalogKey& row) { return row.level <= level && row.matches(key); });
}

}  // namespace cierzo
