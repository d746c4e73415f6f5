// cierzo-front, the unprivileged process that serves the HTTP port. agentd starts it.
#include <openssl/ssl.h>
#include <sys/stat.h>

#include <csignal>
#include <cstdio>
#include <string_view>

#include "agent/front/confinement.hpp"
#include "agent/front/front.hpp"
#include "agent/runtime/crash_handler.hpp"

namespace {

constexpr int agent_socket = 3, port_socket = 4;

}  // namespace

int main(int count, char** words) {
  using namespace cierzo;
  if (count == 2 && std::string_view(words[1]) == "--version") {
    std::puts("cierzo-front " CIERZO_VERSION CIERZO_BUILD_NOTE);
    return 0;
  }
  if (count > 1 || ::isfdtype(agent_socket, S_IFSOCK) != 1) {
    std::fputs("cierzo-front serves the HTTP port of agentd, which starts it by itself\n", stderr);
    return 1;
  }
  install_crash_handler();
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGHUP, SIG_IGN);  // `systemctl kill` signals every process of the unit.
  // The host's policy for TLS is in a file, which the confined process could not open.
  OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CONFIG, nullptr);
  asio::io_context io(1);
  Front front(io, UniqueFd(agent_socket), UniqueFd(port_socket),
              [&io](const std::string&) { io.stop(); });
  try {
    confine_front();
  } catch (const std::system_error& error) {
    std::fprintf(stderr, "refusing to serve without confinement: %s\n", error.what());
    return 2;
  }
  io.run();
  return 0;
}
