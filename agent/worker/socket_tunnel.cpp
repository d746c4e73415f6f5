#include "agent/worker/socket_tunnel.hpp"

#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <deque>
#include <filesystem>
#include <random>
#include <utility>
#include <vector>

#include "agent/runtime/asio.hpp"

namespace cierzo {
namespace {

using Local = asio::local::stream_protocol;
using Clock = std::chrono::steady_clock;  // Only for timeouts; no lease depends on it.
using Error = boost::system::error_code;

constexpr std::chrono::seconds keepalive_interval{1};
constexpr std::chrono::milliseconds retry_delay{2};
constexpr std::size_t acknowledge_every = SocketTunnel::window / 8;
constexpr std::array endpoints{TunnelEndpoint::hypervisor, TunnelEndpoint::memory,
                               TunnelEndpoint::disks};

const std::string& socket_of(const MigrationSockets& tunnel, TunnelEndpoint endpoint) {
  switch (endpoint) {
    case TunnelEndpoint::memory:
      return tunnel.memory;
    case TunnelEndpoint::disks:
      return tunnel.disks;
    case TunnelEndpoint::hypervisor:
      break;
  }
  return tunnel.hypervisor;
}

// One connection between a local socket and its counterpart on the other host.
struct Stream {
  Stream(Local::socket connected, HostId at, InstanceName of, std::uint64_t number)
      : socket(std::move(connected)), other(at), instance(std::move(of)), id(number) {}

  Local::socket socket;
  const HostId other;
  const InstanceName instance;
  const std::uint64_t id;

  // Outgoing data. `taken` is the number of bytes that the other host has acknowledged.
  std::string buffer, unsent;
  std::uint64_t sent = 0, taken = 0;
  bool reading = false, ended = false, end_sent = false;
  // Incoming data. `acknowledged` is the part of `written` that the other host knows of.
  std::deque<std::string> arrived;
  std::size_t front_written = 0;
  std::uint64_t received = 0, written = 0, acknowledged = 0;
  bool writing = false, other_ended = false;
  // The last time that the socket took data or had none that the local process has yet to read.
  Clock::time_point last_read = Clock::now();

  std::optional<TunnelEndpoint> opens;  // Sent with the first part.
  Clock::time_point last_received = Clock::now();
  bool must_send = true;  // A part is due even without data, as a keepalive.
  bool closed = false;
};
using StreamPtr = std::shared_ptr<Stream>;

bool has_unread_data(Local::socket& socket) {
  int bytes = 0;
  return ::ioctl(socket.native_handle(), SIOCOUTQ, &bytes) == 0 && bytes > 0;
}

}  // namespace

MigrationSockets migration_sockets(const std::string& directory, const InstanceName& instance) {
  const std::string name = ".tunnelmigrate.dest." + instance.value;
  return {directory + "/h" + name, directory + "/m" + name, directory + "/d" + name};
}

class SocketTunnel::Impl : public std::enable_shared_from_this<SocketTunnel::Impl> {
 public:
  Impl(asio::io_context& io, SocketTunnelConfig config, TunnelCarrier& carrier, LogSink& log)
      : io_(io), config_(std::move(config)), carrier_(carrier), log_(log), tick_(io), retry_(io) {}

  void stop() {
    stopped_ = true;
    while (!tunnels_.empty()) close(tunnels_.begin()->first);
    tick_.cancel();
    retry_.cancel();
  }
  MigrationSockets open(HostId to, const InstanceName& instance);
  void admit(HostId from, const InstanceName& instance);
  void close(const InstanceName& instance);
  void received(HostId from, TunnelPart part);

 private:
  // The tunnel of one outgoing or incoming instance.
  struct Tunnel {
    HostId other;
    bool outgoing = false;
    std::vector<std::shared_ptr<Local::acceptor>> endpoints{};
    Clock::time_point used = Clock::now();
    bool error_logged = false;  // An error was logged.
  };

  void make_directory() const;
  void remove_sockets(const InstanceName& instance) const;
  void accept(const std::shared_ptr<Local::acceptor>& acceptor, TunnelEndpoint endpoint,
              const InstanceName& instance);
  void connect_local(HostId from, const TunnelPart& part);
  StreamPtr add(Local::socket socket, HostId other, const InstanceName& instance, std::uint64_t id);
  void handle_part(const StreamPtr& stream, TunnelPart part);
  void read(const StreamPtr& stream);
  void write(const StreamPtr& stream);
  void flush(const StreamPtr& stream);
  void close_if_done(const StreamPtr& stream);
  void end(const StreamPtr& stream);
  void abort_stream(const StreamPtr& stream, const std::string& why);
  void send_reset(HostId to, std::uint64_t id) {
    TunnelPart part;
    part.stream = id;
    part.broken = true;
    (void)carrier_.send_part(to, part);
  }
  void log_once(const InstanceName& instance, const std::string& what);
  void retry_soon();
  void tick();
  void tick_later();

  asio::io_context& io_;
  const SocketTunnelConfig config_;
  TunnelCarrier& carrier_;
  LogSink& log_;
  std::map<InstanceName, Tunnel> tunnels_;
  std::map<std::pair<HostId, std::uint64_t>, StreamPtr> streams_;
  std::mt19937_64 random_{std::random_device{}()};
  asio::steady_timer tick_, retry_;
  bool ticking_ = false, retrying_ = false, stopped_ = false;
};

// ---- Tunnels

void SocketTunnel::Impl::make_directory() const {
  std::error_code error;
  // QEMU runs as another user and must traverse the directory.
  if (std::filesystem::create_directories(config_.directory, error)) {
    std::filesystem::permissions(config_.directory, std::filesystem::perms(0711));
  }
}

void SocketTunnel::Impl::remove_sockets(const InstanceName& instance) const {
  const MigrationSockets tunnel = migration_sockets(config_.directory, instance);
  for (const std::string& path : {tunnel.hypervisor, tunnel.memory, tunnel.disks})
    ::unlink(path.c_str());
}

MigrationSockets SocketTunnel::Impl::open(HostId to, const InstanceName& instance) {
  close(instance);
  make_directory();
  remove_sockets(instance);  // A killed agent may have left them.
  const MigrationSockets tunnel = migration_sockets(config_.directory, instance);
  Tunnel made{to, true};
  for (const TunnelEndpoint endpoint : endpoints) {
    const auto acceptor = std::make_shared<Local::acceptor>(io_);
    acceptor->open();
    // The mode is set before bind(), because the socket leads to the other host's hypervisor.
    ::fchmod(acceptor->native_handle(), 0600);
    acceptor->bind(Local::endpoint(socket_of(tunnel, endpoint)));
    acceptor->listen();
    made.endpoints.push_back(acceptor);
  }
  tunnels_.insert_or_assign(instance, made);
  for (std::size_t i = 0; i < endpoints.size(); ++i)
    accept(made.endpoints[i], endpoints[i], instance);
  carrier_.set_tunnel_open(to, true);
  tick_later();
  return tunnel;
}

void SocketTunnel::Impl::admit(HostId from, const InstanceName& instance) {
  close(instance);
  make_directory();
  tunnels_.insert_or_assign(instance, Tunnel{from});
  carrier_.set_tunnel_open(from, true);
  tick_later();
}

void SocketTunnel::Impl::close(const InstanceName& instance) {
  const auto tunnel = tunnels_.find(instance);
  if (tunnel == tunnels_.end()) return;
  const HostId other = tunnel->second.other;
  std::vector<StreamPtr> streams;
  for (const auto& [id, stream] : streams_)
    if (stream->instance == instance) streams.push_back(stream);
  for (const StreamPtr& stream : streams) {
    send_reset(other, stream->id);
    end(stream);
  }
  Error ignored;
  for (const auto& endpoint : tunnel->second.endpoints) endpoint->close(ignored);
  tunnels_.erase(tunnel);
  remove_sockets(instance);
  const bool more = std::any_of(tunnels_.begin(), tunnels_.end(),
                                [&](const auto& one) { return one.second.other == other; });
  if (!more) carrier_.set_tunnel_open(other, false);
}

void SocketTunnel::Impl::log_once(const InstanceName& instance, const std::string& what) {
  const auto tunnel = tunnels_.find(instance);
  if (tunnel != tunnels_.end() && !std::exchange(tunnel->second.error_logged, true)) {
    log_.info("migration tunnel of " + instance.value + ": " + what);
  }
}

// ---- Opening connections

void SocketTunnel::Impl::accept(const std::shared_ptr<Local::acceptor>& acceptor,
                                TunnelEndpoint endpoint, const InstanceName& instance) {
  acceptor->async_accept(
      [self = shared_from_this(), acceptor, endpoint, instance](Error error, Local::socket socket) {
        if (!acceptor->is_open()) return;
        if (error) {  // Out of descriptors. Closing keeps the client from waiting forever.
          self->log_once(instance, error.message());
          return acceptor->close(error);
        }
        const HostId to = self->tunnels_.at(instance).other;
        if (const StreamPtr stream = self->add(std::move(socket), to, instance, self->random_())) {
          stream->opens = endpoint;
          self->flush(stream);
          self->read(stream);
        }
        self->accept(acceptor, endpoint, instance);
      });
}

// Returns null if the instance has too many connections.
StreamPtr SocketTunnel::Impl::add(Local::socket socket, HostId other, const InstanceName& instance,
                                  std::uint64_t id) {
  const auto open = std::count_if(streams_.begin(), streams_.end(), [&](const auto& one) {
    return one.second->instance == instance;
  });
  if (static_cast<std::size_t>(open) >= connections_max) {
    log_once(instance, "too many connections");
    return nullptr;
  }
  socket.non_blocking(true);
  auto stream = std::make_shared<Stream>(std::move(socket), other, instance, id);
  streams_[{other, id}] = stream;
  return stream;
}

void SocketTunnel::Impl::connect_local(HostId from, const TunnelPart& part) {
  const auto tunnel = tunnels_.find(part.instance);
  const bool admitted = tunnel != tunnels_.end() && !tunnel->second.outgoing &&
                        tunnel->second.other == from && part.offset == 0;
  if (!admitted) return send_reset(from, part.stream);
  MigrationSockets here = migration_sockets(config_.directory, part.instance);
  here.hypervisor = config_.hypervisor();
  const std::string& path = socket_of(here, part.endpoint);
  Local::socket socket(io_);
  Error error;
  socket.open(Local(), error);
  if (!error) socket.non_blocking(true, error);  // A hanging daemon must not block the loop.
  if (!error) socket.connect(Local::endpoint(path), error);
  if (error) {
    log_once(part.instance, path + ": " + error.message());
    return send_reset(from, part.stream);
  }
  const StreamPtr stream = add(std::move(socket), from, part.instance, part.stream);
  if (!stream) return send_reset(from, part.stream);
  read(stream);
}

// ---- Data

void SocketTunnel::Impl::received(HostId from, TunnelPart part) {
  const std::pair key(from, part.stream);
  if (!streams_.contains(key) && !part.broken) connect_local(from, part);
  const auto found = streams_.find(key);
  if (found != streams_.end()) handle_part(StreamPtr(found->second), std::move(part));
}

void SocketTunnel::Impl::handle_part(const StreamPtr& stream, TunnelPart part) {
  stream->last_received = Clock::now();
  if (part.broken) {
    log_once(stream->instance, "the other host closed a connection");
    return end(stream);
  }
  if (part.offset != stream->received) return abort_stream(stream, "data was lost in transit");
  const std::uint64_t waiting = stream->received - stream->written + part.bytes.size();
  const bool valid = part.taken >= stream->taken && part.taken <= stream->sent &&
                     waiting <= window && (!stream->other_ended || part.bytes.empty());
  if (!valid) return abort_stream(stream, "the other host sent invalid data");
  stream->taken = part.taken;
  stream->received += part.bytes.size();
  stream->other_ended = stream->other_ended || part.end;
  if (!part.bytes.empty()) stream->arrived.push_back(std::move(part.bytes));
  write(stream);
  read(stream);
}

void SocketTunnel::Impl::read(const StreamPtr& stream) {
  const std::uint64_t in_flight = stream->sent - stream->taken;
  if (stream->closed || stream->reading || stream->ended || !stream->unsent.empty() ||
      in_flight >= window) {
    return;
  }
  stream->reading = true;
  stream->buffer.resize(std::min<std::size_t>(tunnel_bytes_max, window - in_flight));
  stream->socket.async_read_some(
      asio::mutable_buffer(stream->buffer.data(), stream->buffer.size()),
      [self = shared_from_this(), stream](Error error, std::size_t size) {
        stream->reading = false;
        if (stream->closed) return;
        if (error && error != asio::error::eof) {
          return self->abort_stream(stream, error.message());
        }
        stream->ended = static_cast<bool>(error);
        stream->buffer.resize(size);
        stream->unsent = std::move(stream->buffer);
        self->flush(stream);
        self->read(stream);
      });
}

// Sends pending data, the acknowledgment and the end of the stream. Retries soon if the transport's
// queue is full.
void SocketTunnel::Impl::flush(const StreamPtr& stream) {
  const bool has_work = stream->must_send || !stream->unsent.empty() ||
                        stream->ended != stream->end_sent ||
                        stream->written - stream->acknowledged >= acknowledge_every ||
                        (stream->other_ended && stream->acknowledged != stream->received &&
                         stream->written == stream->received);
  if (stream->closed || !has_work) return;
  TunnelPart part;
  part.stream = stream->id;
  if (stream->opens) {
    part.instance = stream->instance;
    part.endpoint = *stream->opens;
  }
  part.offset = stream->sent;
  part.bytes = std::move(stream->unsent);
  part.taken = stream->written;
  part.end = stream->ended;
  if (!carrier_.send_part(stream->other, part)) {
    stream->unsent = std::move(part.bytes);
    stream->must_send = true;
    return retry_soon();
  }
  stream->unsent.clear();
  stream->opens.reset();
  stream->must_send = false;
  stream->sent += part.bytes.size();
  stream->acknowledged = part.taken;
  stream->end_sent = part.end;
  close_if_done(stream);
}

void SocketTunnel::Impl::write(const StreamPtr& stream) {
  if (stream->closed || stream->writing) return;
  if (stream->arrived.empty()) {
    if (stream->other_ended) {
      Error ignored;
      stream->socket.shutdown(Local::socket::shutdown_send, ignored);
    }
    flush(stream);
    return close_if_done(stream);
  }
  stream->writing = true;
  const std::string& front = stream->arrived.front();
  stream->socket.async_write_some(
      asio::const_buffer(front.data() + stream->front_written,
                         front.size() - stream->front_written),
      [self = shared_from_this(), stream](Error error, std::size_t size) {
        stream->writing = false;
        if (stream->closed) return;
        if (error) return self->abort_stream(stream, error.message());
        stream->written += size;
        stream->last_read = Clock::now();
        stream->front_written += size;
        if (stream->front_written == stream->arrived.front().size()) {
          stream->arrived.pop_front();
          stream->front_written = 0;
        }
        self->flush(stream);
        self->write(stream);
      });
}

// ---- Closing connections

// Closes the stream once both directions have ended and are fully acknowledged.
void SocketTunnel::Impl::close_if_done(const StreamPtr& stream) {
  const bool done = stream->end_sent && stream->taken == stream->sent && stream->other_ended &&
                    stream->acknowledged == stream->received;
  if (done) end(stream);
}

void SocketTunnel::Impl::end(const StreamPtr& stream) {
  if (std::exchange(stream->closed, true)) return;
  Error ignored;
  stream->socket.close(ignored);
  streams_.erase({stream->other, stream->id});
}

void SocketTunnel::Impl::abort_stream(const StreamPtr& stream, const std::string& why) {
  if (stream->closed) return;
  log_once(stream->instance, why);
  send_reset(stream->other, stream->id);
  end(stream);
}

// ---- Timers

void SocketTunnel::Impl::retry_soon() {
  if (std::exchange(retrying_, true)) return;
  retry_.expires_after(retry_delay);
  retry_.async_wait([self = shared_from_this()](Error error) {
    self->retrying_ = false;
    if (error) return;
    const auto streams = self->streams_;
    for (const auto& [id, stream] : streams) {
      self->flush(stream);
      self->read(stream);
    }
  });
}

void SocketTunnel::Impl::tick_later() {
  if (stopped_ || tunnels_.empty() || std::exchange(ticking_, true)) return;
  tick_.expires_after(keepalive_interval);
  tick_.async_wait([self = shared_from_this()](Error error) {
    self->ticking_ = false;
    if (!error) self->tick();
  });
}

void SocketTunnel::Impl::tick() {
  const auto now = Clock::now();
  const auto streams = streams_;
  for (const auto& [id, stream] : streams) {
    if (now - stream->last_received >= silence_timeout) {
      abort_stream(stream, "the other host stopped responding");
      continue;
    }
    if (!has_unread_data(stream->socket)) stream->last_read = now;
    if (now - stream->last_read >= unread_timeout) {
      abort_stream(stream, "the hypervisor on this host stopped reading");
      continue;
    }
    stream->must_send = true;
    flush(stream);
    if (const auto tunnel = tunnels_.find(stream->instance); tunnel != tunnels_.end())
      tunnel->second.used = now;
  }
  std::vector<InstanceName> unused;
  for (const auto& [instance, tunnel] : tunnels_)
    if (!tunnel.outgoing && now - tunnel.used >= admission_timeout) unused.push_back(instance);
  for (const InstanceName& instance : unused) close(instance);
  tick_later();
}

// ---- Public interface

SocketTunnel::SocketTunnel(asio::io_context& io, SocketTunnelConfig config, TunnelCarrier& carrier,
                           LogSink& log)
    : impl_(std::make_shared<Impl>(io, std::move(config), carrier, log)) {}
SocketTunnel::~SocketTunnel() { impl_->stop(); }

void SocketTunnel::open(HostId to, const InstanceName& instance,
                        std::function<void(Outcome, MigrationSockets)> opened) {
  Outcome outcome;
  MigrationSockets tunnel;
  try {
    tunnel = impl_->open(to, instance);
  } catch (const std::exception& error) {  // The path is too long, or the directory is missing.
    outcome = {FailureKind::other,
               std::string("cannot open the migration tunnel: ") + error.what()};
  }
  opened(std::move(outcome), std::move(tunnel));
}
void SocketTunnel::admit(HostId from, const InstanceName& instance) {
  impl_->admit(from, instance);
}
void SocketTunnel::close(const InstanceName& instance) { impl_->close(instance); }
void SocketTunnel::received(HostId from, TunnelPart part) {
  impl_->received(from, std::move(part));
}

}  // namespace cierzo
