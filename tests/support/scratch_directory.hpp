// A temporary directory that is deleted with its content.
#pragma once
#include <stdlib.h>

#include <filesystem>
#include <string>

namespace cierzo::test {

struct ScratchDirectory {
  ScratchDirectory() {
    const auto directory = std::filesystem::temp_directory_path();
    std::string pattern = (directory / "cierzo-XXXXXX").string();
    path = ::mkdtemp(pattern.data());
  }
  ~ScratchDirectory() { std::filesystem::remove_all(path); }
  ScratchDirectory(const ScratchDirectory&) = delete;
  ScratchDirectory& operator=(const ScratchDirectory&) = delete;
  std::string path;
};

}  // namespace cierzo::test
