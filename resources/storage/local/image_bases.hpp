// Finds out whether a disk needs an image that is about to be deleted. It blocks, and throws
// Refused.
#pragma once
#include <string>

namespace cierzo {

// True if the file at `disk` is the one at `image`, or has it anywhere in its backing chain. A
// missing file needs nothing. The headers need not be trusted.
[[nodiscard]] bool needs_image_file(const std::string& disk, const std::string& image);

}  // namespace cierzo
