// A storage class is one of a host's directories for disks. The default class has the empty name
// everywhere but in manifests and output. Pure. (docs/design/STORAGE.md, "Storage classes")
#pragma once
#include <cstdint>
#include <map>
#include <string>

namespace cierzo {

inline constexpr const char* default_class_name = "default";
inline constexpr const char* class_name_rule = "at most 32 lowercase letters, digits, '-' and '_'";

[[nodiscard]] inline bool is_class_name(const std::string& name) {
  return !name.empty() && name.size() <= 32 &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_") == name.npos;
}
[[nodiscard]] inline std::string print_class(const std::string& storage_class) {
  return storage_class.empty() ? default_class_name : storage_class;
}
[[nodiscard]] inline std::string parse_class(const std::string& name) {
  return name == default_class_name ? "" : name;
}
// Returns " in the storage class hdd" for a message, and nothing for the default class.
[[nodiscard]] inline std::string storage_class_suffix(const std::string& storage_class) {
  return storage_class.empty() ? "" : " in the storage class " + storage_class;
}

using ClassDirectories = std::map<std::string, std::string>;  // By class.

// What a host reports of one class.
struct ClassCapacity {
  std::string name{};
  // A total of 0 means unknown, and refuses no VM. The free space excludes what is promised to
  // declared sizes but not yet allocated, and is rounded down.
  std::uint64_t total_bytes = 0, free_bytes = 0;
  std::string problem{};      // Why the class is unavailable, and what to do; usually empty.
  std::string file_server{};  // The address of the NAS that stores it; empty for a local drive.
};

// Moves the disk of an instance that has no VM into another class of its host. One action copies
// for a limited time, and the next one continues.
struct MoveDisk {
  static constexpr bool loads_host = true;
  std::string storage_class{};
  std::string retained{};  // The ID of a retained disk that is moved instead.
};

}  // namespace cierzo
