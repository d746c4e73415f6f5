// Reads a roster from a file, whose header may name the columns in any order. Pure.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "resources/lab/roster.hpp"

namespace cierzo {

struct RosterFile {
  std::vector<RosterLine> lines{};  // Their offsets count from the start of the file.
  std::string warning{};            // About a first line that can be a header or a seat.
  std::size_t warning_offset = 0;
};

// `text` comes from decode_text().
[[nodiscard]] RosterFile read_roster_file(std::string_view text);

}  // namespace cierzo
