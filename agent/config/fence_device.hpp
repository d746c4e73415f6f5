// A host's power fencing device: `fence: {agent: fence_ipmilan, options: {ip: ..., ...}}`.
#pragma once
#include <map>
#include <string>

namespace cierzo {

struct FenceDevice {
  std::string agent;                           // A name in PATH, or an absolute path.
  std::map<std::string, std::string> options;  // Never contains `action` or a secret.
};

// The option that names the password file. The file is read for each fencing attempt.
inline constexpr const char* fence_password_file = "passwd_file";

// Returns whether the option's value is a secret, which must not be in the configuration file.
[[nodiscard]] inline bool is_fence_secret(const std::string& option) {
  if (option.ends_with("_file") || option.ends_with("_script")) return false;  // Only a path.
  for (const char* word : {"pass", "secret", "token", "community"}) {
    if (option.contains(word)) return true;
  }
  return false;
}

}  // namespace cierzo
