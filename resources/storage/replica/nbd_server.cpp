#include "resources/storage/replica/nbd_server.hpp"

#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>

#include <csignal>
#include <cstdlib>
#include <sstream>
#include <vector>

#include "resources/common/json.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {
namespace {

constexpr const char* server_program = "qemu-storage-daemon";
constexpr const char* server_pid_file = "/server.pid";
constexpr auto server_start_limit = std::chrono::seconds(20);
constexpr int terminate_ms = 2000, kill_ms = 20000;

// The server holds a lock on its PID file, so a reused PID is never mistaken for it.
pid_t server_pid(const std::string& directory) {
  const std::string path = directory + server_pid_file;
  const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file && errno == ENOENT) return 0;
  struct flock lock {};
  lock.l_type = F_WRLCK;
  if (!file || ::fcntl(file.get(), F_GETLK, &lock) != 0) refuse_errno(path);
  return lock.l_type == F_UNLCK ? 0 : lock.l_pid;
}

bool signal_and_wait(int process, int signal, int milliseconds) {
  ::syscall(SYS_pidfd_send_signal, process, signal, nullptr, 0);
  pollfd ended{process, POLLIN, 0};
  return ::poll(&ended, 1, milliseconds) > 0;
}

// A socket for both address families conflicts with a listener of either.
bool is_port_free(std::uint16_t port) {
  const int off = 0;
  sockaddr_in6 any6{};
  any6.sin6_family = AF_INET6;
  any6.sin6_port = htons(port);
  if (const UniqueFd both(::socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0)); both) {
    ::setsockopt(both.get(), IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
    return ::bind(both.get(), reinterpret_cast<sockaddr*>(&any6), sizeof any6) == 0;
  }
  sockaddr_in any4{};
  any4.sin_family = AF_INET;
  any4.sin_port = htons(port);
  const UniqueFd only4(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  return ::bind(only4.get(), reinterpret_cast<sockaddr*>(&any4), sizeof any4) == 0;
}

std::vector<std::string> server_command(const std::string& directory,
                                        const std::map<std::string, std::string>& exports,
                                        const std::string& address, std::uint16_t port) {
  std::vector<std::string> words;
  // systemd would kill the server together with the agent's unit. At a shutdown, the server must
  // last until the VMs of all hosts that go down with this one have ended.
  if (std::getenv("INVOCATION_ID") != nullptr && path_exists("/run/systemd/system")) {
    words = {"systemd-run",
             "--scope",
             "--quiet",
             "--collect",
             "--property=Before=cierzo-shutdown.service",
             "--description=Cierzo replica " + directory.substr(directory.rfind('/') + 1)};
  }
  // The server needs none of root's capabilities but reading images that libvirt has given away.
  if (::geteuid() == 0) {
    words.insert(words.end(), {"setpriv", "--no-new-privs", "--inh-caps=-all",
                               "--bounding-set=-all,+dac_read_search"});
  }
  words.insert(words.end(),
               {server_program, "--daemonize", "--pidfile", directory + server_pid_file, "--object",
                R"({"qom-type":"tls-creds-psk","id":"tls","endpoint":"server","dir":)" +
                    json_string(directory) + "}",
                "--nbd-server",
                R"({"tls-creds":"tls","max-connections":)" + std::to_string(exports.size()) +
                    R"(,"addr":{"type":"inet","host":)" + json_string(address) + R"(,"port":")" +
                    std::to_string(port) + R"("}})"});
  for (const auto& [name, path] : exports) {
    const std::string node = json_string(name);
    words.insert(
        words.end(),
        {"--blockdev",
         R"({"driver":"qcow2","discard":"unmap","node-name":)" + node +
             R"(,"file":{"driver":"file","discard":"unmap","filename":)" + json_string(path) + "}}",
         "--export",
         R"({"type":"nbd","writable":true,"id":)" + node + R"(,"node-name":)" + node + "}"});
  }
  return words;
}

}  // namespace

std::uint16_t NbdServers::start(const std::string& directory,
                                const std::map<std::string, std::string>& exports,
                                const std::string& key, const std::string& client) {
  write_whole_file(directory + nbd_key_file, std::string(nbd_user) + ":" + key + "\n");
  const std::lock_guard lock(mutex_);
  const unsigned ports = listener_.last_port - listener_.first_port + 1U;
  for (unsigned tried = 0; tried < ports; ++tried) {
    // The ports are used in turn, because the client of an earlier server may still be retrying.
    const auto port = static_cast<std::uint16_t>(listener_.first_port + next_++ % ports);
    if (!is_port_free(port)) continue;
    if (listener_.admit) listener_.admit(port, client);
    run_checked(server_command(directory, exports, listener_.address, port), server_start_limit,
                "cannot start the replica's server");
    return port;
  }
  refuse("all ports for replicas are in use; extend replication.ports in agentd.yaml");
}

void FrozenServers::check(const std::string& directory, Clock::time_point now) {
  const pid_t pid = server_pid(directory);
  const bool stopped = pid != 0 && process_state("/proc/" + std::to_string(pid)) == 'T';
  const std::lock_guard lock(mutex_);
  if (stopped && now - stopped_since_.try_emplace(directory, now).first->second < limit) return;
  stopped_since_.erase(directory);
  if (stopped) ::kill(pid, SIGKILL);
}

std::string nbd_server_problem() {
  const char* path = std::getenv("PATH");
  std::istringstream directories(path != nullptr ? path : "/usr/bin");
  for (std::string directory; std::getline(directories, directory, ':');) {
    if (::access((directory + "/" + server_program).c_str(), X_OK) == 0) return {};
  }
  return std::string(server_program) + " is not installed";
}

bool is_nbd_server_running(const std::string& directory) { return server_pid(directory) != 0; }

std::string nbd_server_key(const std::string& directory) {
  std::istringstream in(file_text(directory + nbd_key_file));
  std::string user, key;
  std::getline(in, user, ':') >> key;
  return key;
}

void stop_nbd_server(const std::string& directory) {
  const pid_t pid = server_pid(directory);
  if (pid == 0) return;
  const UniqueFd process(static_cast<int>(::syscall(SYS_pidfd_open, pid, 0)));
  if (server_pid(directory) != pid) return;
  if (!process) refuse_errno(directory + server_pid_file);
  // Flushed writes are durable, so a killed server loses none that the guest saw acknowledged.
  if (signal_and_wait(process.get(), SIGTERM, terminate_ms)) return;
  if (signal_and_wait(process.get(), SIGKILL, kill_ms)) return;
  refuse(FailureKind::timeout, "the replica's server does not end; check the disk of this host");
}

}  // namespace cierzo
