#include "resources/providers/libvirt/connection.hpp"

#include <libvirt/libvirt-qemu.h>
#include <chrono>
#include <condition_variable>
#include <map>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "resources/common/backoff.hpp"
#include "resources/os/host_info.hpp"
#include "resources/providers/libvirt/event_loop.hpp"

namespace cierzo::libvirt {
namespace {

using namespace std::chrono_literals;

constexpr int keepalive_seconds = 2, keepalive_count = 3;  // Detects a hung daemon after 8 s.
constexpr int hung_seconds = 1, hung_count = 1;            // Ends the blocked calls 2 s later.
constexpr Backoff reconnect_backoff{100ms, 2s};
// A connection needs two descriptors. The rest is for other threads that open some meanwhile.
constexpr int descriptor_headroom = 64;

}  // namespace

struct LinkState {
  std::string uri;
  std::shared_ptr<VmEventSink> sink;
  const std::shared_ptr<OwnDiskErrors> disk_errors = std::make_shared<OwnDiskErrors>();

  mutable std::mutex mutex;
  std::condition_variable changed;
  bool stop = false, ended = false;
  Connection connection;  // The connection for events; null if there is none.
  unsigned opened = 0;
  std::vector<Connection> idle;           // The unused connections for calls.
  std::map<virConnectPtr, bool> in_call;  // The connections in use; true: never reuse it.
  std::string error = "not connected yet";
};

namespace {

using What = VmEvent::What;

// Callbacks own only the sink, so that no libvirt object is freed on the event thread.
std::shared_ptr<VmEventSink>* share(const std::shared_ptr<VmEventSink>& sink) {
  return new std::shared_ptr<VmEventSink>(sink);
}
void free_share(void* opaque) { delete static_cast<std::shared_ptr<VmEventSink>*>(opaque); }
VmEventSink& sink_of(void* opaque) { return **static_cast<std::shared_ptr<VmEventSink>*>(opaque); }

// Runs on libvirt's event thread, so it must not block. (pitfall L5: blocking callbacks)
void on_lifecycle(virConnectPtr, virDomainPtr domain, int event, int, void* opaque) {
  const char* name = virDomainGetName(domain);
  switch (static_cast<virDomainEventType>(event)) {
    case VIR_DOMAIN_EVENT_STARTED:
      return sink_of(opaque).emit(What::started, name);
    case VIR_DOMAIN_EVENT_STOPPED:
    case VIR_DOMAIN_EVENT_SHUTDOWN:
    case VIR_DOMAIN_EVENT_CRASHED:
      return sink_of(opaque).emit(What::stopped, name);
    case VIR_DOMAIN_EVENT_SUSPENDED:
    case VIR_DOMAIN_EVENT_PMSUSPENDED:
      return sink_of(opaque).emit(What::paused, name);
    case VIR_DOMAIN_EVENT_RESUMED:
      return sink_of(opaque).emit(What::resumed, name);
    case VIR_DOMAIN_EVENT_DEFINED:  // Cierzo's domains are never persistent.
    case VIR_DOMAIN_EVENT_UNDEFINED:
      return;
  }
}

void on_agent(virConnectPtr, virDomainPtr domain, int state, int, void* opaque) {
  const bool connected = state == VIR_CONNECT_DOMAIN_EVENT_AGENT_LIFECYCLE_STATE_CONNECTED;
  sink_of(opaque).emit(connected ? What::guest_connected : What::guest_gone,
                       virDomainGetName(domain));
}

void on_reboot(virConnectPtr, virDomainPtr domain, void* opaque) {
  sink_of(opaque).emit(What::rebooted, virDomainGetName(domain));
}

void on_watchdog(virConnectPtr, virDomainPtr domain, int action, void* opaque) {
  if (action == VIR_DOMAIN_EVENT_WATCHDOG_RESET)
    sink_of(opaque).emit(What::watchdog_reset, virDomainGetName(domain));
}

using SharedErrors = std::shared_ptr<OwnDiskErrors>;
void free_errors(void* opaque) { delete static_cast<SharedErrors*>(opaque); }

void on_disk_error(virConnectPtr, virDomainPtr domain, const char* event, long long, unsigned,
                   const char* details, void* opaque) {
  OwnDiskErrors& errors = **static_cast<SharedErrors*>(opaque);
  errors.note_error(virDomainGetName(domain), event, details != nullptr ? details : "");
  if (details != nullptr && std::string_view(event) == "QUORUM_REPORT_BAD")
    errors.take_event(virDomainGetName(domain), details, OwnDiskErrors::Clock::now());
}

// The event callbacks of one connection. They must be deregistered before it is closed.
class Registrations {
 public:
  Registrations(virConnectPtr connection, const std::shared_ptr<VmEventSink>& sink,
                const SharedErrors& errors)
      : connection_(connection) {
    add(VIR_DOMAIN_EVENT_ID_LIFECYCLE, VIR_DOMAIN_EVENT_CALLBACK(on_lifecycle), sink);
    add(VIR_DOMAIN_EVENT_ID_REBOOT, on_reboot, sink);
    add(VIR_DOMAIN_EVENT_ID_WATCHDOG, VIR_DOMAIN_EVENT_CALLBACK(on_watchdog), sink);
    // This fails harmlessly on the test driver, which has no guest agents.
    add(VIR_DOMAIN_EVENT_ID_AGENT_LIFECYCLE, VIR_DOMAIN_EVENT_CALLBACK(on_agent), sink);
    auto* opaque = new SharedErrors(errors);
    // RESUME counts as an error: if another program resumes a VM whose disk is closed, virtio-blk
    // rejects the guest's requests without any event.
    monitor_id_ = virConnectDomainQemuMonitorEventRegister(
        connection_, nullptr, "QUORUM_REPORT_BAD|BLOCK_IO_ERROR|BLOCK_IMAGE_CORRUPTED|RESUME",
        on_disk_error, opaque, free_errors, VIR_CONNECT_DOMAIN_QEMU_MONITOR_EVENT_REGISTER_REGEX);
    if (monitor_id_ < 0) free_errors(opaque);
  }
  Registrations(const Registrations&) = delete;
  Registrations& operator=(const Registrations&) = delete;
  ~Registrations() {
    for (const int id : ids_) virConnectDomainEventDeregisterAny(connection_, id);
    if (monitor_id_ >= 0) virConnectDomainQemuMonitorEventDeregister(connection_, monitor_id_);
  }

 private:
  void add(int event, virConnectDomainEventGenericCallback callback,
           const std::shared_ptr<VmEventSink>& sink) {
    auto* opaque = share(sink);
    const int id =
        virConnectDomainEventRegisterAny(connection_, nullptr, event, callback, opaque, free_share);
    if (id < 0) {
      free_share(opaque);
    } else {
      ids_.push_back(id);
    }
  }

  virConnectPtr connection_;
  std::vector<int> ids_;
  int monitor_id_ = -1;
};

using State = std::shared_ptr<LinkState>;

void lost(LinkState& state) {  // With the mutex held.
  state.connection.reset();
  state.error = "the connection was lost";
  state.changed.notify_all();
}

void on_close(virConnectPtr, int, void* opaque) {
  if (const auto state = static_cast<std::weak_ptr<LinkState>*>(opaque)->lock()) {
    const std::lock_guard lock(state->mutex);
    lost(*state);
  }
}

void free_weak(void* opaque) { delete static_cast<std::weak_ptr<LinkState>*>(opaque); }

// Returns no connection, and sets `error`, if it fails.
Connection open(const std::string& uri, std::string& error) {
  // GLib aborts the process if a new connection gets no descriptor for its event loop.
  // (pitfall L17: GLib abort)
  if (!has_free_descriptors(descriptor_headroom)) {
    error = "too many open files; raise LimitNOFILE= in the agentd unit";
    return {};
  }
  const virConnectPtr opened = virConnectOpen(uri.c_str());
  if (opened != nullptr) return {opened, virConnectClose};
  error = last_error().text;
  return {};
}

void give_back(LinkState& state, Connection connection) {
  {
    const std::lock_guard lock(state.mutex);
    const bool tainted = state.in_call.extract(connection.get()).mapped();
    if (!tainted && !state.stop && virConnectIsAlive(connection.get()) == 1) {
      return state.idle.push_back(std::move(connection));
    }
  }
  connection.reset();  // Closing may block, so it happens outside the mutex.
}

Connection lend(const State& state, Connection connection) {
  const virConnectPtr raw = connection.get();
  {
    const std::lock_guard lock(state->mutex);
    state->in_call[raw] = false;
  }
  return {raw, [state, connection = std::move(connection)](virConnectPtr) mutable {
            give_back(*state, std::move(connection));
          }};
}

// Ends the calls that wait for a hung or dead daemon by enabling keepalive, which taints their
// connections.
void end_calls(LinkState& state) {  // With the mutex held.
  for (auto& [connection, tainted] : state.in_call) {
    tainted = true;
    virConnectSetKeepAlive(connection, hung_seconds, hung_count);
  }
}

// Opens the event connection and holds it until it is lost. Returns false if it cannot be opened.
bool serve(const State& state) {
  std::string error;
  const Connection connection = open(state->uri, error);
  if (!connection) {
    const std::lock_guard lock(state->mutex);
    state->error = std::move(error);
    return false;
  }
  auto* weak = new std::weak_ptr<LinkState>(state);
  const bool watched =
      virConnectRegisterCloseCallback(connection.get(), on_close, weak, free_weak) == 0;
  if (!watched) free_weak(weak);
  {
    const Registrations registrations(connection.get(), state->sink, state->disk_errors);
    // Enabled last, so that no keepalive message arrives during the calls above.
    virConnectSetKeepAlive(connection.get(), keepalive_seconds, keepalive_count);
    std::unique_lock lock(state->mutex);
    state->connection = connection;
    ++state->opened;
    // Lost before the callback was set.
    if (virConnectIsAlive(connection.get()) == 0) lost(*state);
    lock.unlock();
    state->sink->emit(What::hypervisor_back);
    lock.lock();
    state->changed.wait(lock, [&] { return state->stop || !state->connection; });
    state->connection.reset();
    end_calls(*state);
    lock.unlock();
    state->sink->emit(What::hypervisor_gone);
  }
  if (watched) virConnectUnregisterCloseCallback(connection.get(), on_close);
  return true;
}

// The reconnecting thread. Its state may outlive the Link. The event loop outlives its connections.
void keep_connected(const State& state) {
  const auto loop = event_loop();
  std::int64_t failures = 0;
  std::unique_lock lock(state->mutex);
  while (!state->stop) {
    lock.unlock();
    const bool served = serve(state);
    lock.lock();
    if (served) {
      failures = 0;
    } else {
      state->changed.wait_for(lock, reconnect_backoff.after(++failures),
                              [&] { return state->stop; });
    }
  }
  // Keepalive bounds the closing of idle connections, in case the daemon hangs.
  const auto idle = std::exchange(state->idle, {});
  lock.unlock();
  for (const Connection& connection : idle) {
    virConnectSetKeepAlive(connection.get(), hung_seconds, hung_count);
  }
}

}  // namespace

Link::Link(std::string uri, std::shared_ptr<VmEventSink> sink)
    : state_(std::make_shared<LinkState>()) {
  state_->uri = std::move(uri);
  state_->sink = std::move(sink);
  std::thread([state = state_] {
    keep_connected(state);
    const std::lock_guard lock(state->mutex);
    state->ended = true;
    state->changed.notify_all();
  }).detach();
}

Link::~Link() {
  std::unique_lock lock(state_->mutex);
  state_->stop = true;
  state_->changed.notify_all();
  state_->changed.wait_for(lock, 1s, [&] { return state_->ended; });
}

Connection Link::get() const {
  const auto unreachable = [this](const std::string& why) {
    return Refused{
        {FailureKind::unreachable, "cannot connect to libvirtd at " + state_->uri + ": " + why}};
  };
  std::vector<Connection> dead;  // Closed after the mutex is released.
  std::unique_lock lock(state_->mutex);
  if (!state_->connection) throw unreachable(state_->error);
  // The test driver runs in this process, and another connection could be another host.
  // (pitfall L13: test driver)
  if (state_->uri.starts_with("test:///")) return state_->connection;
  while (!state_->idle.empty()) {
    Connection last = std::move(state_->idle.back());  // The most recently used.
    state_->idle.pop_back();
    if (virConnectIsAlive(last.get()) == 1) {
      lock.unlock();
      return lend(state_, std::move(last));
    }
    dead.push_back(std::move(last));
  }
  lock.unlock();
  std::string error;
  Connection made = open(state_->uri, error);
  if (!made) throw unreachable(error);
  return lend(state_, std::move(made));
}

unsigned Link::connection_count() const {
  const std::lock_guard lock(state_->mutex);
  return state_->opened;
}

OwnDiskErrors& Link::own_disk_errors() const { return *state_->disk_errors; }

bool Link::failed(const Connection& connection) {
  if (virConnectIsAlive(connection.get()) != 0) return false;
  const std::lock_guard lock(state_->mutex);
  if (state_->connection == connection) lost(*state_);
  return true;
}

}  // namespace cierzo::libvirt
