#include "agent/worker/socket_tunnel.hpp"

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
using Clock = std::chrono::steady_clock;  // It only spaces words; nothing safe depends on it.
using Error = boost::system::error_code;

constexpr std::chrono::seconds speak_every{1};
constexpr std::chrono::milliseconds try_again{2};
constexpr std::size_t acknowledge_every = SocketTunnel::window / 8;
constexpr std::array endpoints{TunnelEndpoint::hypervisor, TunnelEndpoint::memory,
                               TunnelEndpoint::disks};

const std::string& socket_of(const MigrationSockets& way, TunnelEndpoint endpoint) {
  switch (endpoint) {
    case TunnelEndpoint::memory:
      return way.memory;
    case TunnelEndpoint::disks:
      return way.disks;
    case TunnelEndpoint::hypervisor:
      break;
  }
  return way.hypervisor;
}

// One connection: a socket here, and its like at the other host.
struct Stream {
  Stream(Local::socket connected, HostId at, InstanceName of, std::uint64_t number)
      : socket(std::move(connected)), other(at), who(std::move(of)), id(number) {}

  Local::socket socket;
  const HostId other;
  const InstanceName who;
  const std::uint64_t id;

  // There: what was read here, how much of it the other end has taken.
  std::string buffer, unsent;
  std::uint64_t sent = 0, taken = 0;
  bool reading = false, ended = false, end_sent = false;
  // Here: what has come, how much of it was written, and how much the other end knows of that.
  std::deque<std::string> arrived;
  std::size_t front_written = 0;
  std::uint64_t received = 0, written = 0, told = 0;
  bool writing = false, other_ended = false;

  std::optional<TunnelEndpoint> opens;  // To be said with the first part.
  Clock::time_point heard = Clock::now();
  bool speaks = true;  // Something is to be said, if only that it lives.
  bool over = false;
};
using StreamPtr = std::shared_ptr<Stream>;

}  // namespace

MigrationSockets migration_sockets(const std::string& folder, const InstanceName& who) {
  const std::string name = ".tunnelmigrate.dest." + who.value;
  return {folder + "/h" + name, folder + "/m" + name, folder + "/d" + name};
}

class SocketTunnel::Impl : public std::enable_shared_from_this<SocketTunnel::Impl> {
 public:
  Impl(asio::io_context& io, SocketTunnelConfig config, TunnelCarrier& carrier, LogSink& log)
      : io_(io), config_(std::move(config)), carrier_(carrier), log_(log), tick_(io), retry_(io) {}

  void stop() {
    stopped_ = true;
    while (!ways_.empty()) close(ways_.begin()->first);
    tick_.cancel();
    retry_.cancel();
  }
  MigrationSockets open(HostId to, const InstanceName& who);
  void admit(HostId from, const InstanceName& who);
  void close(const InstanceName& who);
  void received(HostId from, TunnelPart part);

 private:
  // Of one instance that leaves this host, or comes to it.
  struct Way {
    HostId other;
    bool leaves = false;
    std::vector<std::shared_ptr<Local::acceptor>> endpoints{};
    Clock::time_point used = Clock::now();
    bool told = false;  // Why a connection broke.
  };

  void make_directory() const;
  void remove_sockets(const InstanceName& who) const;
  void accept(const std::shared_ptr<Local::acceptor>& acceptor, TunnelEndpoint endpoint,
              const InstanceName& who);
  void let_in(HostId from, const TunnelPart& part);
  StreamPtr add(Local::socket socket, HostId other, const InstanceName& who, std::uint64_t id);
  void take(const StreamPtr& stream, TunnelPart part);
  void read(const StreamPtr& stream);
  void write(const StreamPtr& stream);
  void speak(const StreamPtr& stream);
  void settle(const StreamPtr& stream);
  void end(const StreamPtr& stream);
  void break_off(const StreamPtr& stream, const std::string& why);
  void refuse(HostId to, std::uint64_t id) {
    TunnelPart part;
    part.stream = id;
    part.broken = true;
    (void)carrier_.send_part(to, part);
  }
  void tell(const InstanceName& who, const std::string& what);
  void try_soon();
  void tick();
  void tick_later();

  asio::io_context& io_;
  const SocketTunnelConfig config_;
  TunnelCarrier& carrier_;
  LogSink& log_;
  std::map<InstanceName, Way> ways_;
  std::map<std::pair<HostId, std::uint64_t>, StreamPtr> streams_;
  std::mt19937_64 random_{std::random_device{}()};
  asio::steady_timer tick_, retry_;
  bool ticking_ = false, retrying_ = false, stopped_ = false;
};

// ---- Ways

void SocketTunnel::Impl::make_directory() const {
  std::error_code error;
  // QEMU runs as a user of its own, and must pass through.
  if (std::filesystem::create_directories(config_.folder, error)) {
    std::filesystem::permissions(config_.folder, std::filesystem::perms(0711));
  }
}

void SocketTunnel::Impl::remove_sockets(const InstanceName& who) const {
  const MigrationSockets way = migration_sockets(config_.folder, who);
  for (const std::string& path : {way.hypervisor, way.memory, way.disks}) ::unlink(path.c_str());
}

MigrationSockets SocketTunnel::Impl::open(HostId to, const InstanceName& who) {
  close(who);
  make_directory();
  remove_sockets(who);  // Of an agent that was killed.
  const MigrationSockets way = migration_sockets(config_.folder, who);
  Way made{to, true};
  for (const TunnelEndpoint endpoint : endpoints) {
    const auto acceptor = std::make_shared<Local::acceptor>(io_);
    acceptor->open();
    // Before it has a name: whoever can connect to it reaches the other host's hypervisor.
    ::fchmod(acceptor->native_handle(), 0600);
    acceptor->bind(Local::endpoint(socket_of(way, endpoint)));
    acceptor->listen();
    made.endpoints.push_back(acceptor);
  }
  ways_.insert_or_assign(who, made);
  for (std::size_t i = 0; i < endpoints.size(); ++i) accept(made.endpoints[i], endpoints[i], who);
  carrier_.set_tunnel_open(to, true);
  tick_later();
  return way;
}

void SocketTunnel::Impl::admit(HostId from, const InstanceName& who) {
  close(who);
  make_directory();
  ways_.insert_or_assign(who, Way{from});
  carrier_.set_tunnel_open(from, true);
  tick_later();
}

void SocketTunnel::Impl::close(const InstanceName& who) {
  const auto way = ways_.find(who);
  if (way == ways_.end()) return;
  const HostId other = way->second.other;
  std::vector<StreamPtr> streams;
  for (const auto& [id, stream] : streams_)
    if (stream->who == who) streams.push_back(stream);
  for (const StreamPtr& stream : streams) {
    refuse(other, stream->id);
    end(stream);
  }
  Error ignored;
  for (const auto& endpoint : way->second.endpoints) endpoint->close(ignored);
  ways_.erase(way);
  remove_sockets(who);
  const bool more = std::any_of(ways_.begin(), ways_.end(),
                                [&](const auto& one) { return one.second.other == other; });
  if (!more) carrier_.set_tunnel_open(other, false);
}

void SocketTunnel::Impl::tell(const InstanceName& who, const std::string& what) {
  const auto way = ways_.find(who);
  if (way != ways_.end() && !std::exchange(way->second.told, true)) {
    log_.info("migration tunnel of " + who.value + ": " + what);
  }
}

// ---- Connections begin

void SocketTunnel::Impl::accept(const std::shared_ptr<Local::acceptor>& acceptor,
                                TunnelEndpoint endpoint, const InstanceName& who) {
  acceptor->async_accept(
      [self = shared_from_this(), acceptor, endpoint, who](Error error, Local::socket socket) {
        if (!acceptor->is_open()) return;
        if (error) {  // No descriptors are left: who waits must not wait for ever.
          self->tell(who, error.message());
          return acceptor->close(error);
        }
        const HostId to = self->ways_.at(who).other;
        if (const StreamPtr stream = self->add(std::move(socket), to, who, self->random_())) {
          stream->opens = endpoint;
          self->speak(stream);
          self->read(stream);
        }
        self->accept(acceptor, endpoint, who);
      });
}

// Null: there are too many.
StreamPtr SocketTunnel::Impl::add(Local::socket socket, HostId other, const InstanceName& who,
                                  std::uint64_t id) {
  const auto open = std::count_if(streams_.begin(), streams_.end(),
                                  [&](const auto& one) { return one.second->who == who; });
  if (static_cast<std::size_t>(open) >= connections_max) {
    tell(who, "too many connections");
    return nullptr;
  }
  socket.non_blocking(true);
  auto stream = std::make_shared<Stream>(std::move(socket), other, who, id);
  streams_[{other, id}] = stream;
  return stream;
}

void SocketTunnel::Impl::let_in(HostId from, const TunnelPart& part) {
  const auto way = ways_.find(part.instance);
  const bool admitted =
      way != ways_.end() && !way->second.leaves && way->second.other == from && part.offset == 0;
  if (!admitted) return refuse(from, part.stream);
  MigrationSockets here = migration_sockets(config_.folder, part.instance);
  here.hypervisor = config_.hypervisor();
  const std::string& path = socket_of(here, part.endpoint);
  Local::socket socket(io_);
  Error error;
  socket.open(Local(), error);
  if (!error) socket.non_blocking(true, error);  // Or a daemon that hangs would hold up this loop.
  if (!error) socket.connect(Local::endpoint(path), error);
  if (error) {
    tell(part.instance, path + ": " + error.message());
    return refuse(from, part.stream);
  }
  const StreamPtr stream = add(std::move(socket), from, part.instance, part.stream);
  if (!stream) return refuse(from, part.stream);
  read(stream);
}

// ---- Bytes

void SocketTunnel::Impl::received(HostId from, TunnelPart part) {
  const std::pair key(from, part.stream);
  if (!streams_.contains(key) && !part.broken) let_in(from, part);
  const auto found = streams_.find(key);
  if (found != streams_.end()) take(StreamPtr(found->second), std::move(part));
}

void SocketTunnel::Impl::take(const StreamPtr& stream, TunnelPart part) {
  stream->heard = Clock::now();
  if (part.broken) {
    tell(stream->who, "the other host closed a connection");
    return end(stream);
  }
  if (part.offset != stream->received) return break_off(stream, "data was lost in transit");
  const std::uint64_t waiting = stream->received - stream->written + part.bytes.size();
  const bool proper = part.taken >= stream->taken && part.taken <= stream->sent &&
                      waiting <= window && (!stream->other_ended || part.bytes.empty());
  if (!proper) return break_off(stream, "the other host sent invalid data");
  stream->taken = part.taken;
  stream->received += part.bytes.size();
  stream->other_ended = stream->other_ended || part.end;
  if (!part.bytes.empty()) stream->arrived.push_back(std::move(part.bytes));
  write(stream);
  read(stream);
}

void SocketTunnel::Impl::read(const StreamPtr& stream) {
  const std::uint64_t under_way = stream->sent - stream->taken;
  if (stream->over || stream->reading || stream->ended || !stream->unsent.empty() ||
      under_way >= window) {
    return;
  }
  stream->reading = true;
  stream->buffer.resize(std::min<std::size_t>(tunnel_bytes_max, window - under_way));
  stream->socket.async_read_some(
      asio::mutable_buffer(stream->buffer.data(), stream->buffer.size()),
      [self = shared_from_this(), stream](Error error, std::size_t size) {
        stream->reading = false;
        if (stream->over) return;
        if (error && error != asio::error::eof) {
          return self->break_off(stream, error.message());
        }
        stream->ended = static_cast<bool>(error);
        stream->buffer.resize(size);
        stream->unsent = std::move(stream->buffer);
        self->speak(stream);
        self->read(stream);
      });
}

// What there is to say: bytes, how many were taken, the end. Where the transport has no room it is
// tried again soon.
void SocketTunnel::Impl::speak(const StreamPtr& stream) {
  const bool has_words = stream->speaks || !stream->unsent.empty() ||
                         stream->ended != stream->end_sent ||
                         stream->written - stream->told >= acknowledge_every ||
                         (stream->other_ended && stream->told != stream->received &&
                          stream->written == stream->received);
  if (stream->over || !has_words) return;
  TunnelPart part;
  part.stream = stream->id;
  if (stream->opens) {
    part.instance = stream->who;
    part.endpoint = *stream->opens;
  }
  part.offset = stream->sent;
  part.bytes = std::move(stream->unsent);
  part.taken = stream->written;
  part.end = stream->ended;
  if (!carrier_.send_part(stream->other, part)) {
    stream->unsent = std::move(part.bytes);
    stream->speaks = true;
    return try_soon();
  }
  stream->unsent.clear();
  stream->opens.reset();
  stream->speaks = false;
  stream->sent += part.bytes.size();
  stream->told = part.taken;
  stream->end_sent = part.end;
  settle(stream);
}

void SocketTunnel::Impl::write(const StreamPtr& stream) {
  if (stream->over || stream->writing) return;
  if (stream->arrived.empty()) {
    if (stream->other_ended) {
      Error ignored;
      stream->socket.shutdown(Local::socket::shutdown_send, ignored);
    }
    speak(stream);
    return settle(stream);
  }
  stream->writing = true;
  const std::string& front = stream->arrived.front();
  stream->socket.async_write_some(
      asio::const_buffer(front.data() + stream->front_written,
                         front.size() - stream->front_written),
      [self = shared_from_this(), stream](Error error, std::size_t size) {
        stream->writing = false;
        if (stream->over) return;
        if (error) return self->break_off(stream, error.message());
        stream->written += size;
        stream->front_written += size;
        if (stream->front_written == stream->arrived.front().size()) {
          stream->arrived.pop_front();
          stream->front_written = 0;
        }
        self->speak(stream);
        self->write(stream);
      });
}

// ---- Connections end

// Both ends have said all, and know that it has arrived.
void SocketTunnel::Impl::settle(const StreamPtr& stream) {
  const bool done = stream->end_sent && stream->taken == stream->sent && stream->other_ended &&
                    stream->told == stream->received;
  if (done) end(stream);
}

void SocketTunnel::Impl::end(const StreamPtr& stream) {
  if (std::exchange(stream->over, true)) return;
  Error ignored;
  stream->socket.close(ignored);
  streams_.erase({stream->other, stream->id});
}

void SocketTunnel::Impl::break_off(const StreamPtr& stream, const std::string& why) {
  if (stream->over) return;
  tell(stream->who, why);
  refuse(stream->other, stream->id);
  end(stream);
}

// ---- Time

void SocketTunnel::Impl::try_soon() {
  if (std::exchange(retrying_, true)) return;
  retry_.expires_after(try_again);
  retry_.async_wait([self = shared_from_this()](Error error) {
    self->retrying_ = false;
    if (error) return;
    const auto streams = self->streams_;
    for (const auto& [id, stream] : streams) {
      self->speak(stream);
      self->read(stream);
    }
  });
}

void SocketTunnel::Impl::tick_later() {
  if (stopped_ || ways_.empty() || std::exchange(ticking_, true)) return;
  tick_.expires_after(speak_every);
  tick_.async_wait([self = shared_from_this()](Error error) {
    self->ticking_ = false;
    if (!error) self->tick();
  });
}

void SocketTunnel::Impl::tick() {
  const auto now = Clock::now();
  const auto streams = streams_;
  for (const auto& [id, stream] : streams) {
    if (now - stream->heard >= silence_timeout) {
      break_off(stream, "the other host stopped responding");
      continue;
    }
    stream->speaks = true;
    speak(stream);
    if (const auto way = ways_.find(stream->who); way != ways_.end()) way->second.used = now;
  }
  std::vector<InstanceName> unused;
  for (const auto& [who, way] : ways_)
    if (!way.leaves && now - way.used >= admitted_for) unused.push_back(who);
  for (const InstanceName& who : unused) close(who);
  tick_later();
}

// ---- The seam

SocketTunnel::SocketTunnel(asio::io_context& io, SocketTunnelConfig config, TunnelCarrier& carrier,
                           LogSink& log)
    : impl_(std::make_shared<Impl>(io, std::move(config), carrier, log)) {}
SocketTunnel::~SocketTunnel() { impl_->stop(); }

void SocketTunnel::open(HostId to, const InstanceName& who,
                        std::function<void(Outcome, MigrationSockets)> opened) {
  Outcome outcome;
  MigrationSockets way;
  try {
    way = impl_->open(to, who);
  } catch (const std::exception& error) {  // A name that is too long for a socket, or no folder.
    outcome = {FailureKind::other,
               std::string("cannot open the migration tunnel: ") + error.what()};
  }
  opened(std::move(outcome), std::move(way));
}
void SocketTunnel::admit(HostId from, const InstanceName& who) { impl_->admit(from, who); }
void SocketTunnel::close(const InstanceName& who) { impl_->close(who); }
void SocketTunnel::received(HostId from, TunnelPart part) {
  impl_->received(from, std::move(part));
}

}  // namespace cierzo
