// The NBD server of a replica: a qemu-storage-daemon that accepts only TLS with the replica's
// pre-shared key. It outlives the agent, so that a restart or an upgrade does not interrupt the
// VM's writes. Its key, its PID file and its monitor socket are in the replica's directory.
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

#include "resources/model/image.hpp"
#include "resources/storage/disk_rules.hpp"
#include "resources/storage/nbd/client.hpp"

namespace cierzo {

// Returns the export name of a volume, or of the root disk for the empty name.
[[nodiscard]] inline std::string nbd_export_name(const std::string& volume) {
  return volume.empty() ? "root" : "volume-" + volume;
}

// The export in which the primary counts its flushes of the replica, and the name of that file. A
// replica with a lower count than the primary remembers was rolled back.
// (rule 25.12: bitmap validity)
inline constexpr const char* flush_count_name = "flush-count";
inline constexpr std::size_t flush_count_bytes = 512;

// The read-only export of that disk's digest file (digests.hpp), and the file itself.
[[nodiscard]] inline std::string nbd_digests_name(const std::string& volume) {
  return "digests-" + nbd_export_name(volume);
}
[[nodiscard]] inline std::string digests_path(const std::string& directory,
                                              const std::string& volume) {
  return directory + "/" + nbd_digests_name(volume);
}

// The subdirectory of a replica that has its undo log (undo_log.hpp).
inline constexpr const char* undo_directory = "/undo";

// Starts a second server, which syncs each write to these qcow2 files before it answers. It names
// its exports by nbd_node_name(). Returns the path of its socket as the replica's server sees it.
[[nodiscard]] std::string start_undo_server(const std::string& directory, const VolumePaths& logs);

struct NbdListener {
  std::string address;  // Empty for all addresses of the host.
  std::uint16_t first_port = 0, last_port = 0;
  // Called with the port and the client's address before a server listens there. May be empty.
  std::function<void(std::uint16_t, const std::string&)> admit{};
};

class NbdServers {
 public:
  explicit NbdServers(NbdListener listener) : listener_(std::move(listener)) {}

  // Starts a server with a new key for these qcow2 files and their digest files, which must exist.
  // `image` is below the root disk, whatever the headers say. Returns its port.
  [[nodiscard]] std::uint16_t start(const std::string& directory, const VolumePaths& files,
                                    const Image& image, const std::string& client);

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
// True if the server has died without an orderly exit. An orderly exit after a signal, as at the
// host's shutdown, is no crash.
[[nodiscard]] bool has_nbd_server_crashed(const std::string& directory);
[[nodiscard]] std::string nbd_server_key(const std::string& directory);

// Runs a QMP command in the server, and returns its result. Both texts are JSON. The qcow2 node of
// a disk is named nbd_node_name() of its position among the replica's files.
std::string call_nbd_server(const std::string& directory, const std::string& command,
                            const std::string& arguments);
[[nodiscard]] inline std::string nbd_node_name(std::size_t position) {
  return "disk-" + std::to_string(position);
}

// Sets whether the deletion of a snapshot returns its space to the file system (pitfall L22:
// internal snapshots). It does not throw, because the deletion works either way.
void set_snapshot_discard_passthrough(const std::string& directory, const std::string& node,
                                      bool are_passed);

// Ends the server and that of its undo log, and waits until they have closed their files. Succeeds
// when there is none.
void stop_nbd_server(const std::string& directory);

}  // namespace cierzo
