#include "resources/providers/libvirt/backup/sandbox.hpp"

#include "resources/domain_xml/backup.hpp"
#include "resources/guest/nocloud_seed.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/providers/libvirt/backup/capture.hpp"
#include "resources/providers/libvirt/backup/frame_switch.hpp"
#include "resources/providers/libvirt/guest/agent_channel.hpp"
#include "resources/providers/libvirt/templates/requirements.hpp"
#include "resources/storage/local/nocloud_image.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo::libvirt {
namespace {

class LibvirtSandbox final : public Sandbox {
 public:
  LibvirtSandbox(const LibvirtConfig& config, Hypervisor& hypervisor, std::string directory,
                 TaskControl& control)
      : config_(config),
        hypervisor_(hypervisor),
        directory_(std::move(directory)),
        control_(control),
        connection_(hypervisor.link.get()) {}
  ~LibvirtSandbox() override {
    for (const Domain& domain : domains_) virDomainDestroy(domain.get());
  }

  void start(const Instance& instance, const Image& image, const FetchedDisks& disks) override {
    DomainInput input;
    input.instance = instance;
    input.instance.disk = Disk::local;
    input.identity = random_hex(32);  // libvirt refuses a second VM with the same UUID.
    input.machine_types = machine_types(connection_);
    input.instance.isolation = {};  // It gets no tap device.
    // The bridge only selects the interface that has the address. isolated_xml() removes it.
    const NetworkConfig* network = cierzo::network_of(config_.networks, instance.address);
    input.bridge = network && !network->bridge.empty() ? network->bridge : "none";
    input.virtualization =
        config_.virtualization == "auto" ? detect_virtualization() : config_.virtualization;
    input.kernel = image.kernel;
    input.console_log = file_of(instance.name, "log");
    input.nvram_path = disks.nvram.empty() ? file_of(instance.name, "fd") : disks.nvram;
    provide_disks(image, disks, input);
    if (instance.network == NetworkBy::cloud_init) {
      const std::string id =
          instance.name.value + (disks.disk_id.empty() ? "" : "-") + disks.disk_id;
      input.seed_path = file_of(instance.name, "seed.img");
      make_seed_image(input.seed_path, seed_files(instance, network_of(instance), id, ""));
    }
    Isolation isolation{
        domain_of(instance.name).value, {input.disk_path}, switch_.add_port(), switch_.port()};
    isolation.mac = instance.mac;
    for (const VolumeDisk& volume : input.volumes) isolation.disks.insert(volume.path);
    const std::string xml = isolated_xml(domain_xml(input), isolation);
    // libvirt destroys the domain when the connection closes, as it does when the agent dies.
    Domain made(virDomainCreateXML(connection_.get(), xml.c_str(), VIR_DOMAIN_START_AUTODESTROY));
    if (!made)
      hypervisor_.refuse_last(connection_, "starting the test VM of " + instance.name.value);
    domains_.push_back(std::move(made));
  }

  bool answers(const InstanceName& name) override {
    require_free_space(directory_);
    if (!hypervisor_.find(domain_of(name), connection_))
      refuse("the test VM of " + name.value + " has powered off or crashed");
    return guests_.ping(domain_of(name)).ok();
  }

  GuestProgress run(const InstanceName& name, const GuestCommand& command) override {
    return run_in_guest(guests_, domain_of(name), command, [this] {
      control_.check();
      require_free_space(directory_);
    });
  }

  std::string console(const InstanceName& name) const override {
    return file_text(file_of(name, "log"));
  }

  GuestNetwork network_of(const Instance& instance) const override {
    const NetworkConfig* network = cierzo::network_of(config_.networks, instance.address);
    return network ? guest_network(*network) : GuestNetwork{};
  }

 private:
  // No instance has a dot in its name.
  [[nodiscard]] InstanceName domain_of(const InstanceName& name) const {
    return {"verify." + id_ + "." + name.value};
  }
  [[nodiscard]] std::string file_of(const InstanceName& name, const std::string& suffix) const {
    return directory_ + "/" + name.value + "." + suffix;
  }

  void provide_disks(const Image& image, const FetchedDisks& disks, DomainInput& input) const {
    const Instance& instance = input.instance;
    if (const auto root = disks.files.find(""); root != disks.files.end()) {
      input.disk_path = root->second;
      input.disk_format = "raw";
    } else {
      input.disk_path = file_of(instance.name, "qcow2");
      input.disk_format = "qcow2";
      input.backing = image.chain();
      run_to_end({"qemu-img", "create", "-q", "-f", "qcow2", "-F", image.format, "-b", image.path,
                  input.disk_path},
                 control_);
      grow_disk(input.disk_path, instance.disk_bytes);
    }
    Volumes missing = instance.volumes;
    std::erase_if(missing, [&](const auto& volume) { return disks.files.contains(volume.first); });
    const std::string created = file_of(instance.name, "volumes");
    provide_volumes(created, missing);
    for (const auto& [name, volume] : instance.volumes) {
      input.volumes.push_back(missing.contains(name)
                                  ? VolumeDisk{name, created + "/" + name + ".qcow2", "qcow2"}
                                  : VolumeDisk{name, disks.files.at(name), "raw"});
    }
  }

  const LibvirtConfig& config_;
  Hypervisor& hypervisor_;
  const std::string directory_, id_ = random_hex(4);
  TaskControl& control_;
  const Connection connection_;
  FrameSwitch switch_;
  AgentChannel guests_{hypervisor_, AgentChannel::Reach::any_domain};
  std::vector<Domain> domains_;
};

}  // namespace

std::unique_ptr<Sandbox> make_sandbox(const LibvirtConfig& config, Hypervisor& hypervisor,
                                      const std::string& directory, TaskControl& control) {
  return std::make_unique<LibvirtSandbox>(config, hypervisor, directory, control);
}

}  // namespace cierzo::libvirt
