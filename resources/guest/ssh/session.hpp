// One connection to one guest's sshd, kept open: a check costs a channel of it, no new handshake.
//
// Nothing of libssh is in this header; session.cpp is its gate file. No call waits beyond the time
// it is given, whatever the other side does. Not thread-safe: whoever has it has a mutex, too.
#pragma once
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

namespace cierzo {

using Until = std::chrono::steady_clock::time_point;

struct SshTarget {
  std::string address;  // IPv4
  std::string user;
  std::string private_key;  // As ssh-keygen writes it.
  std::string host_key;     // That it must have, "ssh-ed25519 AAAA..."; empty: it is not known yet.
  std::string host_key_from{};  // The file that says so, for people.
};

// Of a command; what is beyond ssh_output_max of either is thrown away.
struct SshOutput {
  bool ended = false;
  int exit_code = 0;  // 137 where a signal ended it.
  std::string output, errors;
};
inline constexpr std::size_t ssh_output_max = 1024 * 1024;  // bytes

class SshSession {
 public:
  explicit SshSession(SshTarget target);
  SshSession(const SshSession&) = delete;
  SshSession& operator=(const SshSession&) = delete;
  ~SshSession();

  // Goes on with connecting, where the last call has left it. False: it needs more time. Throws
  // Refused and is of no use any more: `unreachable` where nobody answers, `other` where the host
  // key is another one, or the user and key are not accepted.
  [[nodiscard]] bool connect(Until until);
  // Its host key; known once it is connected.
  [[nodiscard]] const std::string& host_key() const;

  // Runs a command of the user's shell, with that on its standard input. Its number is no other
  // command's of this process. Throws Refused; one that was not taken in time may run all the same.
  [[nodiscard]] std::int64_t start(const std::string& command, const std::string& input,
                                   Until until);
  // What it has printed by now; an end is told once. Throws Refused: `not_found` where it is not
  // known here, `unreachable` where the connection is gone.
  [[nodiscard]] SshOutput look(std::int64_t command);
  // The same, once it has ended or the time is over.
  [[nodiscard]] SshOutput wait(std::int64_t command, Until until);

  struct State;

 private:
  std::unique_ptr<State> state_;
};

struct SshKey {
  std::string private_key;  // As ssh-keygen writes it.
  std::string public_key;   // "ssh-ed25519 AAAA..."
};
// Throws Refused.
[[nodiscard]] SshKey make_ssh_key();
[[nodiscard]] std::string public_ssh_key(const std::string& private_key);

}  // namespace cierzo
