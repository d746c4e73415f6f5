// A file that is being written, and has no name until it is complete. The kernel frees it however
// this process ends, even after a power cut. The methods throw Refused. One thread uses it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "resources/os/unique_fd.hpp"

namespace cierzo {

class StagedFile {
 public:
  // A file system without O_TMPFILE, such as NFS, gets a hidden file instead. The destructor
  // removes it, and so does the next start of the agent in an image directory.
  explicit StagedFile(std::string directory);
  StagedFile(StagedFile&& other) noexcept;
  StagedFile& operator=(StagedFile&& other) noexcept;
  ~StagedFile();

  // A path by which other programs of this user can open the file.
  [[nodiscard]] std::string path() const;
  [[nodiscard]] static bool is_staged(const std::string& path);  // True for such a path.
  [[nodiscard]] const std::string& directory() const { return directory_; }
  [[nodiscard]] std::uint64_t size() const;

  // Zeros become holes. Refuses to use the space that is reserved for the VMs.
  void append(std::string_view bytes);
  // Makes the content durable. Only its owner can read the file; libvirt gives it to QEMU's user.
  void finish() const;
  // Gives the finished file a name in its directory. It never replaces a file.
  void link_as(const std::string& name) const;

 private:
  std::string directory_, hidden_path_;
  UniqueFd file_;
  std::uint64_t appended_ = 0, unsynced_ = 0;
};

}  // namespace cierzo
