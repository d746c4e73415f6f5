// The primary's own way to the server of one replica, beside QEMU's. It flushes the replica and
// reads its digests without holding up QEMU's main loop.
//
// The address and the key are in STATE/links/INSTANCE/GENERATION/, so that they outlast the agent.
// Any thread may use it. The functions block, and throw Refused.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "resources/storage/nbd/client.hpp"

namespace cierzo::libvirt {

class ReplicaConnection {
 public:
  explicit ReplicaConnection(std::string directory);

  void store(const std::string& host, std::uint16_t port, const std::string& key) const;
  [[nodiscard]] std::optional<NbdAddress> address() const;
  [[nodiscard]] NbdAddress require_address() const;
  [[nodiscard]] const std::string& directory() const { return directory_; }
  // The digest file of the primary's own disk, for a comparison with this replica.
  [[nodiscard]] std::string own_digests(const std::string& volume) const;

  // Makes all writes durable that the server has acknowledged, to whichever client.
  void flush(const std::map<std::string, std::uint64_t>& sizes,
             Duration limit = nbd_request_limit) const;
  // The number in the replica's export flush_count_name, and a durable increment that returns it.
  [[nodiscard]] std::uint64_t flush_count() const;
  [[nodiscard]] std::uint64_t count_flush() const;
  // Compares the replica's digest file with own_digests().
  [[nodiscard]] Extents find_differences(const std::string& volume, std::uint64_t bytes) const;

  // Makes the present and all later calls fail.
  void cancel() { control_.cancel("the connection to the replica was given up"); }
  [[nodiscard]] const TaskControl& control() const { return control_; }

 private:
  const std::string directory_;
  TaskControl control_;
};

// What the primary remembers of flush_count() for the latest generations of one disk. It outlasts
// the VM, as the bitmaps do.
struct FlushCounts {
  std::string path, disk_id;

  [[nodiscard]] std::uint64_t of(std::uint64_t generation) const;  // 0 if it is unknown.
  void store(std::uint64_t generation, std::uint64_t count) const;
};

}  // namespace cierzo::libvirt
