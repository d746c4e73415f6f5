#include "resources/storage/nbd/client.hpp"

#include <libnbd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <deque>
#include <filesystem>
#include <utility>

#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/unix_socket.hpp"
#include "resources/storage/local/disk_format.hpp"

namespace cierzo {
namespace {

constexpr int nbd_poll_ms = 50;
constexpr std::uint64_t nbd_range_max = 1 << 30;  // For a request without data.
// Nearly all that the protocol allows. A bitmap is in memory, and a paused guest may be waiting.
constexpr std::uint64_t nbd_bitmap_range_max = 4095ULL << 20;

struct ExtentQuery {
  const std::string& context;
  std::uint32_t mask = 0, value = 0;
  std::uint64_t end = 0;  // The end of the range that the server has described.
  Extents found{};
};

int take_extents(void* data, const char* context, std::uint64_t offset, std::uint32_t* entries,
                 std::size_t count, int* /*error*/) {
  ExtentQuery& query = *static_cast<ExtentQuery*>(data);
  if (query.context != context || offset != query.end) return 0;
  for (std::size_t i = 0; i + 1 < count; i += 2) {
    if ((entries[i + 1] & query.mask) == query.value)
      append_extent(query.found, {query.end, entries[i]});
    query.end += entries[i];
  }
  return 0;
}

}  // namespace

void append_extent(Extents& extents, Extent next) {
  if (extents.empty() || extents.back().offset + extents.back().length < next.offset)
    return extents.push_back(next);
  Extent& last = extents.back();
  last.length = std::max(last.length, next.offset + next.length - last.offset);
}

NbdClient::NbdClient(std::string name, const std::string& export_name, const TaskControl& control,
                     std::nullptr_t)
    : name_(std::move(name)), control_(control), handle_(nbd_create(), nbd_close) {
  check(handle_ ? 0 : -1);
  check(nbd_set_export_name(handle_.get(), export_name.c_str()));
  check(nbd_add_meta_context(handle_.get(), LIBNBD_CONTEXT_BASE_ALLOCATION));
}

NbdClient::NbdClient(const NbdAddress& server, const std::string& export_name,
                     const TaskControl& control)
    : NbdClient("the replica on " + server.host, export_name, control, nullptr) {
  limit_ = server.limit;
  check(nbd_set_tls(handle_.get(), LIBNBD_TLS_REQUIRE));
  check(nbd_set_tls_username(handle_.get(), nbd_user));
  check(nbd_set_tls_psk_file(handle_.get(), (server.key_directory + nbd_key_file).c_str()));
  check(
      nbd_aio_connect_tcp(handle_.get(), server.host.c_str(), std::to_string(server.port).c_str()));
  await_handshake();
}

NbdClient::NbdClient(const std::string& socket_path, const std::string& export_name,
                     const TaskControl& control, const std::string& bitmap)
    : NbdClient(socket_path, export_name, control, nullptr) {
  if (!bitmap.empty()) request_bitmap(bitmap);
  adopt_socket(connect_unix(socket_path));
}

// qemu-nbd gets its listening socket as systemd would pass it, and ends with its only client. The
// socket's name is removed before anybody else could connect.
NbdClient::NbdClient(const File& file, const TaskControl& control)
    : NbdClient(file.path, "", control, nullptr) {
  const std::string path = std::filesystem::temp_directory_path() / ("cierzo-" + random_hex(16));
  const UniqueFd listener = listen_unix(path);
  UniqueFd connection = connect_unix(path);
  remove_file(path);
  std::vector<std::string> words{"sh", "-c", R"(LISTEN_PID=$$ LISTEN_FDS=1 exec qemu-nbd "$@")",
                                 "qemu-nbd"};
  words.emplace_back(file.is_writable ? "--discard=unmap" : "-r");
  words.push_back(chain_name(read_chain(file.path), file.in_use ? R"("force-share":true)" : ""));
  if (!file.bitmap.empty()) {
    words.push_back("--bitmap=" + file.bitmap);
    request_bitmap(file.bitmap);
  }
  server_ = std::make_unique<Child>(words, ChildOptions{.descriptors = {listener.get()}});
  adopt_socket(std::move(connection));
}

NbdClient::~NbdClient() {
  if (server_) server_->kill();
}

void NbdClient::check(std::int64_t result) const {
  if (result >= 0) return;
  const char* error = nbd_get_error();
  std::string text = server_ ? server_->errors() : "";
  while (text.ends_with('\n')) text.pop_back();
  refuse("NBD request to " + name_ + " failed: " +
         (!text.empty()      ? text
          : error != nullptr ? error
                             : "the connection was closed"));
}

template <class Condition>
void NbdClient::await(Condition is_done) {
  const auto until = std::chrono::steady_clock::now() + limit_;
  while (!is_done()) {
    control_.check();
    if (std::chrono::steady_clock::now() > until)
      refuse(FailureKind::timeout, name_ + " does not answer an NBD request");
    check(server_ && !server_->is_running() ? -1 : nbd_poll(handle_.get(), nbd_poll_ms));
  }
}

void NbdClient::request_bitmap(const std::string& bitmap) {
  bitmap_context_ = "qemu:dirty-bitmap:" + bitmap;
  check(nbd_add_meta_context(handle_.get(), bitmap_context_.c_str()));
}

void NbdClient::adopt_socket(UniqueFd socket) {
  check(nbd_aio_connect_socket(handle_.get(), socket.release()));
  await_handshake();
}

void NbdClient::await_handshake() {
  await([this] { return nbd_aio_is_connecting(handle_.get()) == 0; });
  check(nbd_aio_is_ready(handle_.get()) == 1 ? 0 : -1);
}

void NbdClient::await_reply(std::int64_t cookie) {
  check(cookie);
  await([&] {
    const int done = nbd_aio_command_completed(handle_.get(), static_cast<std::uint64_t>(cookie));
    check(done);
    return done == 1;
  });
}

std::uint64_t NbdClient::size() const {
  const std::int64_t bytes = nbd_get_size(handle_.get());
  check(bytes);
  return static_cast<std::uint64_t>(bytes);
}

void NbdClient::read(std::uint64_t offset, std::span<char> buffer) {
  await_reply(nbd_aio_pread(handle_.get(), buffer.data(), buffer.size(), offset, {}, 0));
}

// QEMU closes the connection after a read error, unless it may answer in one piece (DF).
bool NbdClient::try_read(std::uint64_t offset, std::span<char> buffer) {
  const auto ignore = [](void*, const void*, std::size_t, std::uint64_t, unsigned, int*) {
    return 0;
  };
  const std::int64_t cookie =
      nbd_aio_pread_structured(handle_.get(), buffer.data(), buffer.size(), offset,
                               {ignore, nullptr, nullptr}, {}, LIBNBD_CMD_FLAG_DF);
  check(cookie);
  int done = 0;
  await([&] {
    done = nbd_aio_command_completed(handle_.get(), static_cast<std::uint64_t>(cookie));
    if (done < 0 && nbd_get_errno() != EIO) check(done);
    return done != 0;
  });
  return done == 1;
}

void NbdClient::write(std::uint64_t offset, std::span<const char> data) {
  await_reply(nbd_aio_pwrite(handle_.get(), data.data(), data.size(), offset, {}, 0));
}

void NbdClient::write_zeroes(const Extents& ranges) {
  constexpr std::size_t open_requests_max = 64;
  std::deque<std::int64_t> open;
  for (const Extent& range : ranges) {
    for (std::uint64_t done = 0; done < range.length; done += nbd_range_max) {
      const std::uint64_t length = std::min(range.length - done, nbd_range_max);
      check(open.emplace_back(nbd_aio_zero(handle_.get(), length, range.offset + done, {}, 0)));
      if (open.size() < open_requests_max) continue;
      await_reply(open.front());
      open.pop_front();
    }
  }
  for (const std::int64_t cookie : open) await_reply(cookie);
}

void NbdClient::flush() { await_reply(nbd_aio_flush(handle_.get(), {}, 0)); }

Extents NbdClient::data_extents() {
  return find_extents(LIBNBD_CONTEXT_BASE_ALLOCATION, LIBNBD_STATE_ZERO, 0);
}

Extents NbdClient::dirty_extents() { return find_extents(bitmap_context_, 1, 1); }

Extents NbdClient::find_extents(const std::string& context, std::uint32_t mask,
                                std::uint32_t value) {
  ExtentQuery query{context, mask, value};
  const std::uint64_t step = context == bitmap_context_ ? nbd_bitmap_range_max : nbd_range_max;
  for (const std::uint64_t bytes = size(); query.end < bytes;) {
    const std::uint64_t from = query.end;
    await_reply(nbd_aio_block_status(handle_.get(), std::min(bytes - from, step), from,
                                     {take_extents, &query, nullptr}, {}, 0));
    if (query.end == from) refuse(name_ + " does not report " + context);
  }
  return std::move(query.found);
}

}  // namespace cierzo
