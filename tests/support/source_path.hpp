// Finds the repository's files for the tests.
#pragma once
#include <string>

namespace cierzo {

// Returns the absolute path of a file or directory, or of the repository itself.
std::string source_path(const std::string& relative = {});

}  // namespace cierzo
