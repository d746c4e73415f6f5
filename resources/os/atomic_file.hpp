// Small files that must be whole whenever the power goes.
#pragma once
#include <string>

namespace cierzo {

// The file has this text or the one that it had before, and the former once this has returned. For
// its owner alone from the beginning. Beside it stands PATH.new meanwhile. Throws Refused.
void write_whole_file(const std::string& path, const std::string& text);

// What was made, renamed or removed in this folder stays so. Throws Refused.
void sync_directory(const std::string& path);

}  // namespace cierzo
