#include "resources/providers/libvirt/templates/qemu_probe.hpp"

#include <sys/stat.h>

#include <chrono>
#include <thread>
#include <utility>

#include "resources/providers/libvirt/event_loop.hpp"

namespace cierzo::libvirt {
namespace {

// libvirt discards its result when an emulator, QEMU's modules or the access to KVM change. A
// package manager replaces files by renaming them, which changes their directory.
constexpr const char* probed_paths[] = {"/usr/bin", "/usr/bin/qemu-system-x86_64", "/usr/local/bin",
                                        "/usr/lib/x86_64-linux-gnu/qemu", "/dev/kvm"};

std::vector<std::int64_t> identify_installation(const Link& link) {
  std::vector<std::int64_t> identity{link.opened()};
  for (const char* path : probed_paths) {
    struct stat status {};
    (void)::stat(path, &status);  // A missing file has the time 0.
    identity.push_back(status.st_ctim.tv_sec * 1'000'000'000 + status.st_ctim.tv_nsec);
  }
  return identity;
}

}  // namespace

QemuProbe::~QemuProbe() {
  if (running_.valid()) running_.wait_for(std::chrono::seconds(1));
}

void QemuProbe::refresh(const Link& link) {
  const std::lock_guard lock(mutex_);
  if (running_.valid() && running_.wait_for(std::chrono::seconds(0)) != std::future_status::ready)
    return;
  std::vector<std::int64_t> installed = identify_installation(link);
  if (installed == probed_) return;
  // The result is not needed. If QEMU is broken, the start of a VM reports that.
  std::packaged_task<void()> probe([loop = event_loop(), connection = link.get()]() mutable {
    const Text capabilities(virConnectGetCapabilities(connection.get()));
    connection.reset();  // The event loop must outlive it.
    loop.reset();
  });
  running_ = probe.get_future();
  std::thread(std::move(probe)).detach();
  probed_ = std::move(installed);
}

}  // namespace cierzo::libvirt
