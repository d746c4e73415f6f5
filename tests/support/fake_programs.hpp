// Shell scripts that take the place of installed programs, for as long as the object exists.
#pragma once
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

#include "tests/support/scratch_directory.hpp"

namespace cierzo::test {

class FakePrograms {
 public:
  FakePrograms() { ::setenv("PATH", (directory_.path + ":" + former_path_).c_str(), 1); }
  FakePrograms(const FakePrograms&) = delete;
  FakePrograms& operator=(const FakePrograms&) = delete;
  ~FakePrograms() { ::setenv("PATH", former_path_.c_str(), 1); }

  // The program prints one text to the descriptor, and exits with the status.
  void add(const std::string& name, const std::string& text, int status = 0,
           int descriptor = 1) const {
    const std::string path = directory_.path + "/" + name;
    std::ofstream(path) << "#!/bin/sh\ncat >&" << descriptor << " <<'END'\n"
                        << text << "\nEND\nexit " << status << '\n';
    std::filesystem::permissions(path, std::filesystem::perms::owner_all);
  }

 private:
  static std::string current_path() {
    const char* path = std::getenv("PATH");
    return path != nullptr ? path : "/usr/bin:/bin";
  }

  const ScratchDirectory directory_;
  const std::string former_path_ = current_path();
};

}  // namespace cierzo::test
