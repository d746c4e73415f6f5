// The NBD server of a replica: a qemu-storage-daemon that accepts only TLS with the replica's
// pre-shared key. It outlives the agent, so that a restart or an upgrade does not interrupt the
// VM's writes. Its key and its PID file are in the replica's directory.
//
// All functions throw Refused, and may be called from any thread.
#pragma once
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <utility>

namespace cierzo {

// The user name in a file of pre-shared keys, and the name that QEMU requires for that file.
inline constexpr const char* nbd_user = "cierzo";
inline constexpr const char* nbd_key_file = "/keys.psk";

// Returns the export name of a volume, or of the root disk for the empty name.
[[nodiscard]] inline std::string nbd_export_name(const std::string& volume) {
  return volume.empty() ? "root" : "volume-" + volume;
}

struct NbdListener {
  std::string address;  // Empty for all addresses of the host.
  std::uint16_t first_port = 0, last_port = 0;
  // Called with the port and the client's address before a server listens there. May be empty.
  std::function<void(std::uint16_t, const std::string&)> admit{};
};

class NbdServers {
 public:
  explicit NbdServers(NbdListener listener) : listener_(std::move(listener)) {}

  // Starts a server for these qcow2 files, by export name, and returns its port. It takes one
  // connection for each file.
  [[nodiscard]] std::uint16_t start(const std::string& directory,
                                    const std::map<std::string, std::string>& exports,
                                    const std::string& key, const std::string& client);

 private:
  const NbdListener listener_;
  std::mutex mutex_;  // Held from the choice of a port until the server has it.
  unsigned next_ = 0;
};

// Kills servers whose process stays stopped, which closes their connections. The primary cannot see
// a request that such a server has left open if it has answered a later one.
class FrozenServers {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::seconds limit{10};

  // Call it regularly for each server. It does not wait for the end of the process.
  void check(const std::string& directory, Clock::time_point now);

 private:
  std::mutex mutex_;
  std::map<std::string, Clock::time_point> stopped_since_;  // By directory.
};

// Returns why this host cannot run a server; empty when it can.
[[nodiscard]] std::string nbd_server_problem();

[[nodiscard]] bool is_nbd_server_running(const std::string& directory);
[[nodiscard]] std::string nbd_server_key(const std::string& directory);

// Ends the server and waits until it has closed its files. Succeeds when there is none.
void stop_nbd_server(const std::string& directory);

}  // namespace cierzo
