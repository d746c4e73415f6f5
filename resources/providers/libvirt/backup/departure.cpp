#include "resources/providers/libvirt/backup/departure.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <utility>

#include "resources/os/host_info.hpp"
#include "resources/os/unix_socket.hpp"
#include "resources/providers/libvirt/backup/bitmaps.hpp"
#include "resources/providers/libvirt/replication/monitor.hpp"

namespace cierzo::libvirt {
namespace {

// The most that the reading adds to the guest's pause.
constexpr auto reply_hold_limit = std::chrono::milliseconds(250);
// The requests that prepare and finish a migration have the domain's cookie. During some of the
// short ones, libvirtd answers no question about the domain. (pitfall L31: calls during migration)
constexpr ssize_t finish_request_bytes_min = 256;
constexpr int relay_poll_ms = 100;

// Returns the number of bytes, or 0 once either end is closed.
ssize_t relay_bytes(const UniqueFd& from, const UniqueFd& to) {
  std::array<char, 64 << 10> buffer;
  const ssize_t count = ::recv(from.get(), buffer.data(), buffer.size(), 0);
  for (ssize_t done = 0; done < count;) {
    const ssize_t sent = ::send(to.get(), buffer.data() + done,
                                static_cast<std::size_t>(count - done), MSG_NOSIGNAL);
    if (sent < 0 && errno != EINTR) return 0;
    done += std::max<ssize_t>(sent, 0);
  }
  return std::max<ssize_t>(count, 0);
}

std::string read_qemu_status(virDomainPtr domain) {
  return call_monitor(domain, "query-status").value("status", "");
}

// The counters of the devices begin at zero in the destination's QEMU.
bool is_paused_before_any_write(virDomainPtr domain) {
  if (read_qemu_status(domain) != "paused") return false;
  for (const Json& device : call_monitor(domain, "query-blockstats")) {
    for (const char* counter :
         {"wr_operations", "unmap_operations", "failed_wr_operations", "failed_unmap_operations"}) {
      if (device.at("stats").at(counter) != 0) return false;
    }
  }
  return true;
}

}  // namespace

TrackedDisks::TrackedDisks(const DomainFound& domain, const StorageDriver& storage) {
  Instance instance;
  instance.name = domain.metadata->instance;
  instance.disk = domain.metadata->disk;
  instance.image = domain.metadata->spec.image;
  instance.disk_format = "raw";  // Only the path of a shared disk matters, so it is not probed.
  source = storage.backup_source(instance);
  const Text xml(virDomainGetXMLDesc(domain.handle.get(), 0));
  if (!xml) refuse(last_error().text);
  targets = backup_targets(xml.get(), *domain.metadata, source.root_file);
}

Departure::Departure(DomainFound domain, const StorageDriver& storage, const std::string& tunnel)
    : mark(random_hex(16)),
      socket(tunnel + "_"),
      domain_(std::move(domain)),
      disks_(domain_, storage) {
  // A paused VM may still have the status `postmigrate` from an earlier attempt.
  if (read_qemu_status(domain_.handle.get()) != "running") refuse("the VM is not running");
  if (socket.size() >= sizeof(sockaddr_un{}.sun_path)) refuse(socket + ": the name is too long");
  listener_ = listen_unix(socket);
  relay_.emplace([this, tunnel](TaskControl& control) { relay(tunnel, control); });
}

void Departure::relay(const std::string& tunnel, const TaskControl& control) {
  const UniqueFd listener = std::move(listener_);  // After a failure, libvirtd must not wait on it.
  for (pollfd waiting{listener.get(), POLLIN, 0}; ::poll(&waiting, 1, relay_poll_ms) <= 0;)
    control.check();
  const UniqueFd source(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
  (void)std::remove(socket.c_str());
  if (!source) return;
  const UniqueFd destination = connect_unix(tunnel);
  const auto bitmaps = std::make_shared<DepartingBitmaps>(domain_.handle.get());
  for (bool holds_next_reply = false;; control.check()) {
    std::array<pollfd, 2> ends{{{source.get(), POLLIN, 0}, {destination.get(), POLLIN, 0}}};
    if (::poll(ends.data(), ends.size(), relay_poll_ms) <= 0) continue;
    if (ends[1].revents != 0) {
      if (std::exchange(holds_next_reply, false)) delay_migration_reply(control);
      if (relay_bytes(destination, source) == 0) return;
    }
    if (ends[0].revents == 0) continue;
    const ssize_t count = relay_bytes(source, destination);
    if (count == 0) return;
    if (count < finish_request_bytes_min || result() || (reading_ && !reading_->outcome()))
      continue;
    reading_.emplace([this, bitmaps](TaskControl& own) { read_if_migrated(*bitmaps, own); });
    holds_next_reply = true;
  }
}

void Departure::delay_migration_reply(const TaskControl& control) {
  const auto until = std::chrono::steady_clock::now() + reply_hold_limit;
  while (!result() && !reading_->outcome() && std::chrono::steady_clock::now() < until)
    control.pause(std::chrono::milliseconds(1));
}

// In the status `postmigrate`, QEMU has given up the disks. It continues only if the migration
// fails, and the result is not used then.
void Departure::read_if_migrated(DepartingBitmaps& bitmaps, const TaskControl& control) {
  bitmaps.prepare(disks_.targets);
  const virDomainPtr domain = domain_.handle.get();
  std::string status;
  while ((status = read_qemu_status(domain)) == "finish-migrate")
    control.pause(std::chrono::milliseconds(2));
  if (status != "postmigrate") return;
  bitmaps.read(control, [this](DepartingBitmaps::ByVolume changes) {
    for (auto& [volume, disk] : changes)
      disk.identity = disk_identity(volume, disks_.targets.at(volume).source, disks_.source);
    const std::lock_guard lock(mutex_);
    result_ = std::make_shared<const DepartedDisks>(
        DepartedDisks{mark, disks_.source.disk_id, std::move(changes)});
  });
}

std::shared_ptr<const DepartedDisks> Departure::result() const {
  const std::lock_guard lock(mutex_);
  return result_;
}

void ArrivalMarks::note(const DomainFound& domain, const std::string& mark) {
  const std::lock_guard lock(mutex_);
  std::erase_if(marks_,
                [&](const auto& entry) { return entry.first.domain == domain.name.domain; });
  if (!mark.empty()) marks_[domain.name] = mark;
}

std::function<void()> ArrivalMarks::begin_tracking(const DomainFound& domain,
                                                   const StorageDriver& storage) {
  std::unique_lock lock(mutex_);
  const auto noted = marks_.extract(domain.name);
  lock.unlock();
  std::function<void()> finish = [] {};
  if (!noted) return finish;
  (void)guarded([&] {
    finish = track_arrived_disks(domain.handle.get(), TrackedDisks(domain, storage).targets,
                                 noted.mapped(), keeps_backup_bitmaps(domain.metadata->disk),
                                 [&] { return is_paused_before_any_write(domain.handle.get()); });
  });
  return finish;
}

}  // namespace cierzo::libvirt
