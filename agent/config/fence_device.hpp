// A host's power fencing device: `fence: {agent: fence_ipmilan, options: {ip: ..., ...}}`.
#pragma once
#include <map>
#include <string>

namespace cierzo {

struct FenceDevice {
  std::string agent;                           // A name in PATH, or an absolute path.
  std::map<std::string, std::string> options;  // Never contains `action` or a secret.
};

// An option of Cierzo that names a file with a secret. The file is read for each fencing attempt,
// and the fence agent gets its first line as `agent_option`.
struct FenceSecretFile {
  const char *option, *agent_option, *noun;
};
inline constexpr FenceSecretFile fence_secret_files[] = {
    {"passwd_file", "passwd", "password"}, {"community_file", "community", "SNMP community"}};

// Returns whether the option's value is a secret, which must not be in the configuration file.
[[nodiscard]] inline bool is_fence_secret(const std::string& option) {
  if (option.ends_with("_file") || option.ends_with("_script")) return false;  // Only a path.
  for (const char* word : {"pass", "secret", "token", "community"}) {
    if (option.contains(word)) return true;
  }
  return false;
}

}  // namespace cierzo
