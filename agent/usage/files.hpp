// Keeps a day of usage samples on disk, so that they cost the agent no memory and survive its
// restart. Each series is a ring of 270 KiB in one file, in which a sample's time selects its slot.
// Nothing is synced: a lost or damaged slot is a gap. Any thread may call these; they block.
#pragma once
#include <cstdint>
#include <string>
#include <utility>

#include "monitor/usage/history.hpp"

namespace cierzo {

inline constexpr std::size_t usage_series_max = 2000;

class UsageFiles {
 public:
  explicit UsageFiles(std::string directory) : directory_(std::move(directory)) {}

  // Stores a sample, and creates the directory if necessary. Throws Refused.
  void write(const std::string& series, std::int64_t time, const UsageValues& values) const;
  // Adds all samples of the series to `history`, with `shift` seconds added to their times. An
  // unknown or unreadable series has none.
  void read(const std::string& series, std::int64_t shift, UsageHistory& history) const;
  // Deletes the series that have not been written for a day, and the oldest beyond `most`.
  void prune(std::size_t most = usage_series_max) const;

 private:
  std::string directory_;
};

}  // namespace cierzo
