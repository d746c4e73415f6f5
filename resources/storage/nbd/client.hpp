// A client of one NBD export, by way of libnbd. One thread uses it at a time.
//
// Every call blocks, and throws Refused if it fails, if the task is canceled, or if the server does
// not answer within nbd_request_limit. The client is useless after that.
#pragma once
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "resources/os/child.hpp"
#include "resources/os/task_control.hpp"

struct nbd_handle;

namespace cierzo {

// The user name in a file of pre-shared keys, and the name that QEMU requires for that file.
inline constexpr const char* nbd_user = "cierzo";
inline constexpr const char* nbd_key_file = "/keys.psk";

// A range of a disk, in bytes.
struct Extent {
  std::uint64_t offset = 0, length = 0;
  bool operator==(const Extent&) const = default;
};
using Extents = std::vector<Extent>;  // Sorted, and without overlaps.

// Adds a range that does not begin before the last one, and merges the two if they touch.
void append_extent(Extents& extents, Extent next);

inline constexpr Duration nbd_request_limit = std::chrono::seconds(45);

// A server that accepts TLS with a pre-shared key.
struct NbdAddress {
  std::string host;
  std::uint16_t port = 0;
  std::string key_directory;  // The directory has the file nbd_key_file.
  Duration limit = nbd_request_limit;
};

class NbdClient {
 public:
  // A qcow2 file, which a qemu-nbd of this client serves.
  struct File {
    std::string path;
    // A process may be writing to it. What that process has not flushed, or writes from now on, may
    // be read as anything.
    bool in_use = false;
    std::string bitmap{};      // The persistent dirty bitmap for dirty_extents().
    bool is_writable = false;  // Writes that are not flushed are lost when the client ends.
  };

  // `control` must outlive this object.
  NbdClient(const NbdAddress& server, const std::string& export_name, const TaskControl& control);
  // `bitmap` is one that the export offers, for dirty_extents().
  NbdClient(const std::string& socket_path, const std::string& export_name,
            const TaskControl& control, const std::string& bitmap = {});
  NbdClient(const File& file, const TaskControl& control);
  NbdClient(const NbdClient&) = delete;
  NbdClient& operator=(const NbdClient&) = delete;
  ~NbdClient();

  [[nodiscard]] std::uint64_t size() const;
  void read(std::uint64_t offset, std::span<char> buffer);  // At most 32 MiB.
  // Like read(), but returns false if the server's storage fails the read. The client stays usable.
  [[nodiscard]] bool try_read(std::uint64_t offset, std::span<char> buffer);
  void write(std::uint64_t offset, std::span<const char> data);  // At most 32 MiB.
  void write_zeroes(const Extents& ranges);
  // QEMU's server also flushes the writes that it has acknowledged to its other clients.
  void flush();
  // The ranges that may read as something else than zeros.
  [[nodiscard]] Extents data_extents();
  [[nodiscard]] Extents dirty_extents();

 private:
  // Makes a handle that is not connected yet.
  NbdClient(std::string name, const std::string& export_name, const TaskControl& control,
            std::nullptr_t);
  void request_bitmap(const std::string& bitmap);
  void adopt_socket(UniqueFd socket);
  void check(std::int64_t result) const;
  template <class Condition>
  void await(Condition is_done);
  void await_handshake();
  void await_reply(std::int64_t cookie);
  // Returns the ranges whose flags in that context, masked with `mask`, are `value`.
  [[nodiscard]] Extents find_extents(const std::string& context, std::uint32_t mask,
                                     std::uint32_t value);

  const std::string name_;  // For errors.
  const TaskControl& control_;
  Duration limit_ = nbd_request_limit;
  std::string bitmap_context_;
  std::unique_ptr<Child> server_;
  const std::unique_ptr<nbd_handle, void (*)(nbd_handle*)> handle_;
};

}  // namespace cierzo
