#include "agent/login/pam.hpp"

#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <security/pam_appl.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <sstream>

#include "resources/os/subprocess.hpp"

namespace cierzo::login {
namespace {

// The last line of the child's output is "UID GID... :NAME" if its status is 0, and the reason if
// its status is this.
constexpr int exit_refused = 10;
constexpr std::size_t pam_output_max = 1024 * 1024;  // Enough for NGROUPS_MAX groups.

// Answers each hidden prompt with the password. PAM frees the responses.
int answer_prompts(int count, const pam_message** prompts, pam_response** responses, void* data) {
  if (count <= 0) return PAM_CONV_ERR;
  for (int i = 0; i < count; ++i) {
    if (prompts[i]->msg_style == PAM_PROMPT_ECHO_ON) return PAM_CONV_ERR;
  }
  *responses = static_cast<pam_response*>(
      std::calloc(static_cast<std::size_t>(count), sizeof(pam_response)));
  if (*responses == nullptr) return PAM_BUF_ERR;
  for (int i = 0; i < count; ++i) {
    if (prompts[i]->msg_style == PAM_PROMPT_ECHO_OFF)
      (*responses)[i].resp = ::strdup(static_cast<Credentials*>(data)->password.c_str());
  }
  return PAM_SUCCESS;
}

// The agent delays all refusals alike, without occupying a process.
void skip_delay(int, unsigned, void*) {}

// sssd-ad(5): a service that is not mapped to a logon right of the group policy is denied.
constexpr const char* denied_account_advice =
    " by the account rules, although the password is right; for Active Directory, set "
    "`ad_gpo_map_remote_interactive = +cierzo` in sssd.conf";

// Returns PAM's status. A module may change `credentials.user`. `advice` continues the status'
// text.
int authenticate(Credentials& credentials, const char*& advice) {
  constexpr int flags = PAM_SILENT | PAM_DISALLOW_NULL_AUTHTOK;
  const pam_conv conversation{answer_prompts, &credentials};
  pam_handle_t* pam = nullptr;
  int status = ::pam_start("cierzo", credentials.user.c_str(), &conversation, &pam);
  if (status != PAM_SUCCESS) return status;
  ::pam_set_item(pam, PAM_FAIL_DELAY, reinterpret_cast<const void*>(skip_delay));
  status = ::pam_set_item(pam, PAM_RHOST, credentials.address.c_str());
  if (status == PAM_SUCCESS) status = ::pam_authenticate(pam, flags);
  if (status == PAM_SUCCESS) {
    status = ::pam_acct_mgmt(pam, flags);
    if (status == PAM_PERM_DENIED) advice = denied_account_advice;
  }
  const void* user = nullptr;
  if (status == PAM_SUCCESS) status = ::pam_get_item(pam, PAM_USER, &user);
  if (user != nullptr) credentials.user = static_cast<const char*>(user);
  ::pam_end(pam, status);
  return status;
}

// Returns "UID GID... :NAME", or an empty string for an unknown account.
std::string describe_account(const std::string& user) {
  const passwd* account = ::getpwnam(user.c_str());
  if (account == nullptr) return {};
  const std::string name = account->pw_name;
  std::string line = std::to_string(account->pw_uid);
  int count = NGROUPS_MAX;
  std::vector<gid_t> groups(NGROUPS_MAX);
  if (::getgrouplist(name.c_str(), account->pw_gid, groups.data(), &count) < 0) return {};
  groups.resize(static_cast<std::size_t>(count));
  for (const gid_t id : groups) line += " " + std::to_string(id);
  return line + " :" + name;
}

}  // namespace

int run_pam_child() {
  ::prctl(PR_SET_DUMPABLE, 0);  // A core file would contain the password.
  Credentials credentials;
  for (std::string* field : {&credentials.user, &credentials.password, &credentials.address})
    std::getline(std::cin, *field, '\0');
  // Whatever a module prints must not be taken for the result.
  const int result = ::fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
  const int null = ::open("/dev/null", O_RDWR | O_CLOEXEC);
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (::dup2(null, stream) < 0) return EXIT_FAILURE;
  }
  const char* advice = "";
  int status = authenticate(credentials, advice);
  const std::string account = status == PAM_SUCCESS ? describe_account(credentials.user) : "";
  if (status == PAM_SUCCESS && account.empty()) status = PAM_USER_UNKNOWN;
  ::dprintf(result, "\n%s%s\n", account.empty() ? ::pam_strerror(nullptr, status) : account.c_str(),
            advice);
  return account.empty() ? exit_refused : EXIT_SUCCESS;
}

PasswordCheck check_password(const Credentials& credentials) {
  using Result = PasswordCheck::Result;
  // This path names the running program even after an upgrade has replaced its file.
  const ProgramResult child =
      run_program({"/proc/self/exe", pam_option}, pam_time_limit,
                  credentials.user + '\0' + credentials.password + '\0' + credentials.address,
                  {.low_priority = true, .output_max = pam_output_max});
  const std::string line = child.output.substr(child.output.rfind('\n') + 1);
  if (child.status == exit_refused) return {Result::refused, line};
  const std::size_t colon = line.find(':');
  std::istringstream ids(line.substr(0, colon));
  PasswordCheck check{Result::accepted, {}, line.substr(colon + 1)};
  if (!child.ok || colon == line.npos || !(ids >> check.uid))
    return {Result::failed, line.empty() ? "a PAM module has crashed" : line};
  for (gid_t id = 0; ids >> id;) check.groups.push_back(id);
  return check;
}

}  // namespace cierzo::login
