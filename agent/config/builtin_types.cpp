#include <filesystem>

#include "agent/config/config.hpp"

namespace cierzo {

std::string builtin_types_directory() {
  std::error_code error;
  const auto program = std::filesystem::read_symlink("/proc/self/exe", error);
  const auto installed = program.parent_path().parent_path() / "share" / "cierzo" / "types";
  if (!error && std::filesystem::is_directory(installed, error)) return installed.string();
  return CIERZO_TYPES;
}

}  // namespace cierzo
