// A disk of a backup as a raw file, whose blocks are fetched only when they are read. restic mounts
// the layers, and QEMU presents their stack. Both use FUSE, in a mount namespace that ends with
// them, so nothing stays mounted after a crash. Writes go to a temporary file.
//
// It needs root, and ends with the thread that has made it.
#pragma once
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "resources/backup/extract/confined_program.hpp"
#include "resources/backup/restic/repository.hpp"

namespace cierzo {

// A disk in a backup. These values are untrusted, because they come from the repository.
struct LayeredDisk {
  std::string tag;  // One that its snapshot has.
  std::string snapshot;
  std::vector<std::string> layers;  // The full one first.
  std::uint64_t bytes = 0;
};

class MountedDisk {
 public:
  // Puts its files into `directory`. Throws Refused, for example on a host without FUSE.
  MountedDisk(Restic& repository, const LayeredDisk& disk, const std::string& directory,
              const TaskControl& control);

  [[nodiscard]] const std::string& file() const { return file_; }
  // See ConfinedDisk::prefix.
  [[nodiscard]] std::vector<std::string> prefix() const;
  // Throws if the repository has failed to deliver a block. A reader sees only an I/O error.
  void check() const { repository_.check_mount(*restic_); }

 private:
  void await_mount(const Child& program, const std::string& path) const;
  void check_headers(const std::vector<std::string>& paths, std::uint64_t bytes) const;

  Restic& repository_;
  const TaskControl& control_;
  const std::string file_;
  std::unique_ptr<Child> restic_, qemu_;
};

}  // namespace cierzo
