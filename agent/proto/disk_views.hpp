// The bodies of /v1/disks and the paths below it. Field names are those of the JSON.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

namespace cierzo::api {

// A disk in the retention area of a host.
struct DiskRow {
  std::string id, instance, host, image;
  bool stateful = false;  // It is never deleted early to free space.
  std::uint64_t bytes = 0;
  std::string retained_at, expires_at;  // RFC 3339, in UTC.
  std::string reason;                   // Why it was superseded.
  bool restoring = false;               // A restore of it is under way.
};

// GET /v1/disks
struct DisksView {
  std::vector<DiskRow> disks;         // The newest first.
  std::vector<std::string> warnings;  // Hosts whose retention area is not known now.
};

// POST /v1/disks/restore, /v1/disks/purge and /v1/disks/abandon, answered by an ApplyAnswer.
struct DiskRequest {
  std::string instance;
  std::string id;        // Of the retained disk; `abandon` has none.
  bool dry_run = false;  // The answer says what would happen.
};

}  // namespace cierzo::api
