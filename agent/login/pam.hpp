// Checks the password of an account with the PAM service `cierzo`. PAM modules and name services
// can block, leak or crash, so they run in a child process, which is agentd with `pam_option`.
#pragma once
#include <sys/types.h>

#include <string>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo::login {

inline constexpr const char* pam_option = "--check-password";
inline constexpr Duration pam_time_limit = std::chrono::seconds(10);

// No member may contain a NUL.
struct Credentials {
  std::string user, password;
  std::string address;  // The client's, for PAM_RHOST.
};

struct PasswordCheck {
  // `failed`: the child process did not start, crashed or exceeded `pam_time_limit`.
  enum class Result { accepted, refused, failed };
  Result result = Result::failed;
  std::string reason{};  // Why it was not accepted. It is for the log, and not for the client.
  std::string user{};    // The account's own name, to which PAM may have mapped the given one.
  uid_t uid = static_cast<uid_t>(-1);
  std::vector<gid_t> groups{};  // Including the primary group.
};

// Blocks for up to `pam_time_limit`, so call it on another thread. Only agentd may call it.
[[nodiscard]] PasswordCheck check_password(const Credentials& credentials);

// The main function of the child process. It reads the credentials from standard input.
[[nodiscard]] int run_pam_child();

}  // namespace cierzo::login
