// Decides whether a directory is fit for a backup repository, from what the hosts find there. Pure.
#pragma once
#include <string>
#include <vector>

namespace cierzo {

// The end of the refusal of such a directory. agentctl then has no password to show.
inline constexpr const char* nothing_created = "; nothing was created";

// What one host finds at the path. The last three members are those of backup::Directory.
struct DirectorySight {
  std::string host;
  std::string error{};  // Why the host could not look; usually empty.
  bool is_local = false;
  std::string config{};
  bool has_marker = false;
  bool is_on_local_file_system = false;
};

// Returns why the path is not one directory that all hosts share and that outlasts each of them, or
// an empty string. The first host has left the marker, unless it has found a repository.
[[nodiscard]] std::string find_directory_problem(const std::string& path,
                                                 const std::vector<DirectorySight>& sights);

}  // namespace cierzo
