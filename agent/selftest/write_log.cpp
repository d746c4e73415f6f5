#include "agent/selftest/write_log.hpp"

#include <algorithm>
#include <sstream>
#include <vector>

namespace cierzo::selftest {
namespace {

bool is_stored(const StoredRecords& stored, std::uint64_t number) {
  const auto run = stored.lower_bound(number);
  return run != stored.end() && run->second <= number;
}

}  // namespace

Duration longest_gap(Writes writes) {
  Duration longest{};
  for (std::size_t i = 1; i < writes.size(); ++i)
    longest = std::max(longest, writes[i].at - writes[i - 1].at);
  return longest;
}

Duration median_flush(Writes writes) {
  std::vector<Duration> times;
  for (const AcknowledgedWrite& write : writes) times.push_back(write.flush);
  std::ranges::sort(times);
  return times.at(times.size() / 2);
}

std::optional<StoredRecords> parse_stored_records(const std::string& answer) {
  std::istringstream words(answer);
  if (std::string status; !(words >> status) || status != "ok") return std::nullopt;
  StoredRecords stored;
  for (std::uint64_t first = 0, last = 0; words >> first >> last;) stored[last] = first;
  return stored;
}

std::uint32_t RecordChecker::rewind(Writes writes, const CapturePoint& point,
                                    const StoredRecords& stored) {
  std::uint32_t kept = 0;
  for (const AcknowledgedWrite& write : writes) {
    if (write.boot != point.boot || write.number <= point.last_before) continue;
    gone_.insert(write.number);
    if (write.number >= point.first_after && is_stored(stored, write.number)) ++kept;
  }
  return kept;
}

std::uint32_t RecordChecker::find_new_losses(Writes writes, const StoredRecords& stored) {
  std::uint32_t lost = 0;
  for (const AcknowledgedWrite& write : writes) {
    if (!is_stored(stored, write.number) && gone_.insert(write.number).second) ++lost;
  }
  return lost;
}

}  // namespace cierzo::selftest
