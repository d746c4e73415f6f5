// Proves that no other host uses a directory of this host's disks. Each host that uses a directory
// keeps an empty file DISKS/claims/HOST.TOKEN in it. A host writes its claim before it reads the
// others, so of two hosts at least the later one sees both.
// (docs/design/STORAGE.md, "Ownership")
//
// All functions block, throw Refused, and may be called from any thread.
#pragma once
#include <chrono>
#include <map>
#include <mutex>
#include <string>

namespace cierzo {

class DirectoryClaims {
 public:
  using Clock = std::chrono::steady_clock;

  // A directory counts as shared for so long after the last foreign claim was seen. A host that
  // still uses the directory writes its claim again in that time.
  static constexpr std::chrono::seconds settle_time{20};

  // With an empty `host`, nothing is claimed and no directory counts as shared.
  DirectoryClaims(const std::string& state_directory, std::string host);

  // Writes this host's claim if it is missing. The first call for a class also removes the claims
  // of this host's earlier installations, which have its name or its token.
  void renew(const std::string& storage_class, const std::string& directory) const;
  // Says which other hosts use the directory, and what to do. Returns an empty text if none does.
  [[nodiscard]] std::string describe_sharing(const std::string& directory,
                                             Clock::time_point now = Clock::now()) const;

 private:
  struct Sharing {
    std::string hosts;
    Clock::time_point seen_at;
  };

  const std::string notes_directory_, host_;
  // A random text, which tells apart two hosts of the same name in different clusters.
  std::string token_;
  mutable std::mutex mutex_;                       // For `shared_`. It is never held during I/O.
  mutable std::map<std::string, Sharing> shared_;  // By directory.
};

// Returns the address of the file server that stores the directory, or an empty text for a local
// file system. It does not throw.
[[nodiscard]] std::string file_server_of(const std::string& directory);
// The same for a device such as "0:52", from a text in the format of proc_pid_mountinfo(5). Pure.
[[nodiscard]] std::string find_file_server(const std::string& mountinfo, const std::string& device);

}  // namespace cierzo
