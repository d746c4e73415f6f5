// The writes that the test VM has acknowledged, and what follows from them. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>

#include "resources/common/ids.hpp"

namespace cierzo::selftest {

struct AcknowledgedWrite {
  std::uint64_t number = 0;  // The record's number. No number is written twice.
  std::uint64_t boot = 0;    // Identifies the boot of the guest.
  Duration flush{};          // As the guest has measured it.
  Time at{};                 // When the client had the answer.
};
using Writes = std::span<const AcknowledgedWrite>;  // In order.

// Returns the longest time between two of the writes.
[[nodiscard]] Duration longest_gap(Writes writes);
// Precondition: there is a write.
[[nodiscard]] Duration median_flush(Writes writes);

// The intact records of a disk: the first number of each run, by its last one.
using StoredRecords = std::map<std::uint64_t, std::uint64_t>;
// Parses the answer to `list` (protocol.hpp). Returns none for any other text.
[[nodiscard]] std::optional<StoredRecords> parse_stored_records(const std::string& answer);

// When a snapshot or a backup was taken. The records between the two numbers may be in it or not.
struct CapturePoint {
  std::uint64_t last_before = 0;  // The last record acknowledged before the capture began.
  std::uint64_t first_after = 0;  // The first record sent after the capture had ended.
  std::uint64_t boot = 0;
};

// Compares the disk with the writes, again after each step.
class RecordChecker {
 public:
  // Takes note that the disk has returned to that point, which undoes the later writes of that
  // boot. Returns how many of them are still stored, although they cannot be in the capture.
  [[nodiscard]] std::uint32_t rewind(Writes writes, const CapturePoint& point,
                                     const StoredRecords& stored);
  // Returns the number of writes that are missing for the first time.
  [[nodiscard]] std::uint32_t find_new_losses(Writes writes, const StoredRecords& stored);

 private:
  std::set<std::uint64_t> gone_;  // The records that were undone, or were counted as lost.
};

}  // namespace cierzo::selftest
