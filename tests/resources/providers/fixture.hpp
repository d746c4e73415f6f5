// The hosts on which the drivers' contract is tested: a fake, libvirt's test driver or a real QEMU.
#pragma once
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "resources/providers/drivers.hpp"

namespace cierzo {

enum class HostKind { simulated, test_driver, qemu };

class TestHost {
 public:
  TestHost() = default;
  TestHost(const TestHost&) = delete;
  TestHost& operator=(const TestHost&) = delete;
  virtual ~TestHost() = default;

  [[nodiscard]] virtual HostDrivers drivers() = 0;
  // Lets time pass until the condition holds. Returns false after `seconds`.
  [[nodiscard]] virtual bool wait(const std::function<bool()>& condition, int seconds) = 0;
  virtual void kill_process(const InstanceName& name) = 0;  // Sends SIGKILL to the VM's process.

  // Returns the file of the instance's root disk; empty on a host without files.
  [[nodiscard]] virtual std::string disk_file(const InstanceName&) const { return {}; }

  // The events so far, such as "started web-server-1".
  [[nodiscard]] std::vector<std::string> events() const;
  [[nodiscard]] bool saw(const std::string& event) const;

 protected:
  void note(const VmEvent& event);

 private:
  mutable std::mutex mutex_;
  std::vector<std::string> events_;
};

// Returns null if that kind of host is unavailable, and sets `why`.
[[nodiscard]] std::unique_ptr<TestHost> make_test_host(HostKind kind, std::string& why);

// Returns the start of an instance of the smallest image. Position 1 is "test-node-1".
[[nodiscard]] StartVm start_of(int position, std::uint64_t sequence);

}  // namespace cierzo
