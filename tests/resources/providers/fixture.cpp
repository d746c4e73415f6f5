#include "tests/resources/providers/fixture.hpp"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <thread>

#include "resources/os/subprocess.hpp"
#include "resources/providers/libvirt/factory.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

class FakeTestHost : public TestHost {
 public:
  FakeTestHost() : provider_({}, [this] { return now_; }) {
    provider_.listen([this](const VmEvent& event) { note(event); });
  }
  HostDrivers drivers() override { return provider_.drivers(); }
  bool wait(const std::function<bool()>& condition, int seconds) override {
    for (int i = 0; i < seconds * 20; ++i) {
      if (condition()) return true;
      now_ += 50ms;
      provider_.tick();
    }
    return condition();
  }
  void kill_process(const InstanceName& name) override { provider_.crash(name); }

 private:
  Time now_{};
  FakeProvider provider_;
};

class LibvirtTestHost : public TestHost {
 public:
  LibvirtTestHost(const std::string& uri, std::string images) {
    std::string directory = (fs::temp_directory_path() / "cierzo-provider-XXXXXX").string();
    directory_ = mkdtemp(directory.data());
    LibvirtConfig config;
    config.uri = uri;
    config.state_directory = directory_ / "state";
    // Use the agent's permissions: QEMU's user may only traverse the directories.
    for (const auto& passed : {directory_, directory_ / "state"}) {
      fs::create_directories(passed);
      fs::permissions(passed, fs::perms(0711));
    }
    config.images_directory = images;
    config.migration_directory = directory_ / "migration";
    real_ = !images.empty();
    if (!real_) {  // The test driver reads no disk, so an empty one suffices.
      config.images_directory = directory_ / "images";
      fs::create_directories(config.images_directory);
      const auto image = config.images_directory + "/mini.qcow2";
      (void)run_program({"qemu-img", "create", "-q", "-f", "qcow2", image, "1M"}, 10s);
    }
    config.networks.replace({{"guests", "10.77.0.0/16", "br0", "10.77.0.1", {}}});
    signal(SIGPIPE, SIG_IGN);  // As in agentd.
    drivers_ = make_libvirt_drivers(config);
    drivers_->compute.listen([this](const VmEvent& event) { note(event); });
    (void)LibvirtTestHost::wait([this] { return drivers_->compute.poll().outcome.ok(); }, 10);
  }
  ~LibvirtTestHost() override {
    for (const auto& domain : drivers_->compute.poll().vms) {
      (void)drivers_->compute.destroy(domain.metadata.instance, domain.metadata.incarnation);
    }
    drivers_.reset();
    std::error_code error;
    fs::remove_all(directory_, error);
  }
  HostDrivers drivers() override { return *drivers_; }
  bool wait(const std::function<bool()>& condition, int seconds) override {
    const auto until = std::chrono::steady_clock::now() + std::chrono::seconds(seconds);
    while (!condition()) {
      if (std::chrono::steady_clock::now() > until) return false;
      std::this_thread::sleep_for(5ms);  // Poll until the condition or the deadline.
    }
    return true;
  }
  std::string disk_file(const InstanceName& name) const override {
    for (const auto& entry : fs::recursive_directory_iterator(directory_)) {
      if (entry.path().filename() == name.value + ".qcow2") return entry.path();
    }
    return {};
  }
  void kill_process(const InstanceName& name) override {
    std::ifstream in("/run/libvirt/qemu/" + name.value + ".pid");
    pid_t pid = 0;
    if (in >> pid && pid > 1) kill(pid, SIGKILL);
  }

 private:
  fs::path directory_;
  bool real_ = false;
  std::shared_ptr<const HostDrivers> drivers_;
};

const char* word_of(VmEvent::What what) {
  constexpr std::array words = {"started",
                                "stopped",
                                "died",
                                "paused",
                                "resumed",
                                "rebooted",
                                "watchdog_reset",
                                "guest_connected",
                                "guest_gone",
                                "lease_changed",
                                "left_frozen_changed",
                                "hypervisor_gone",
                                "hypervisor_back"};
  return words.at(static_cast<std::size_t>(what));
}

}  // namespace

void TestHost::note(const VmEvent& event) {
  const std::lock_guard lock(mutex_);
  const std::string word = word_of(event.what);
  events_.push_back(event.instance.value.empty() ? word : word + " " + event.instance.value);
}

std::vector<std::string> TestHost::events() const {
  const std::lock_guard lock(mutex_);
  return events_;
}

bool TestHost::saw(const std::string& event) const {
  const auto all = events();
  return std::find(all.begin(), all.end(), event) != all.end();
}

std::unique_ptr<TestHost> make_test_host(HostKind kind, std::string& why) {
  if (kind == HostKind::simulated) return std::make_unique<FakeTestHost>();
  if (kind == HostKind::test_driver)
    return std::make_unique<LibvirtTestHost>("test:///default", "");
  const char* const uri = std::getenv("CIERZO_TEST_HYPERVISOR");
  const char* const images = std::getenv("CIERZO_TEST_IMAGES");
  if (uri == nullptr || images == nullptr) {
    why =
        "not run: CIERZO_TEST_HYPERVISOR and CIERZO_TEST_IMAGES name no real QEMU; "
        "see tests/resources/providers/with_libvirtd";
    return nullptr;
  }
  return std::make_unique<LibvirtTestHost>(uri, images);
}

StartVm start_of(int position, std::uint64_t sequence) {
  StartVm start;
  auto& instance = start.instance;
  instance.name = {"test-node-" + std::to_string(position)};
  instance.resource = {"test"};
  instance.roles = {{"node"}};
  instance.positions = {position};
  instance.address = "10.77.1." + std::to_string(position);
  instance.mac = "52:54:00:4d:01:0" + std::to_string(position % 10);
  instance.image = "mini.qcow2";
  instance.memory_kib = 112 * 1024;
  instance.spec = spec_of(instance);
  start.incarnation = {{3, {1}}, sequence};
  return start;
}

}  // namespace cierzo
