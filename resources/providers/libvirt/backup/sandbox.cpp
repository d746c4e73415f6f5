#include "resources/providers/libvirt/backup/sandbox.hpp"

#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/domain_xml/backup.hpp"
#include "resources/domain_xml/templates/grants.hpp"
#include "resources/guest/nocloud_seed.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/routes.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/providers/libvirt/backup/capture.hpp"
#include "resources/providers/libvirt/backup/sandbox_network.hpp"
#include "resources/providers/libvirt/firmware/keepers.hpp"
#include "resources/providers/libvirt/guest/agent_channel.hpp"
#include "resources/providers/libvirt/guest/vm_logs.hpp"
#include "resources/providers/libvirt/templates/requirements.hpp"
#include "resources/storage/local/nocloud_image.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo::libvirt {
namespace {

// For a DHCP guest whose lease the backup does not record: 198.18.0.0/15 (RFC 2544).
constexpr std::uint32_t spare_network = 0xc6120000;
constexpr int spare_prefix = 15;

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
    for (const std::string& home : tpm_homes_) {
      if (!home.empty()) (void)guarded([&] { remove_tree(home); });
    }
  }

  void start(const Instance& instance, const Image& image, const FetchedDisks& disks) override {
    DomainInput input;
    input.instance = instance;
    input.instance.disk = Disk::local;
    input.identity = random_hex(32);  // libvirt refuses a second VM with the same UUID.
    input.machine_types = machine_types(connection_);
    input.instance.isolation = {};  // The packet filter does not see it.
    // The bridge only selects the interface that has the address. isolated_xml() removes it.
    const std::vector<NetworkConfig> networks = config_.networks.list();
    const NetworkConfig* network = cierzo::network_of(networks, instance.address);
    input.attachments.assign(interfaces_of(instance).size(), {network ? network->bridge : "none"});
    input.virtualization =
        config_.virtualization == "auto" ? detect_virtualization() : config_.virtualization;
    input.kernel = image.kernel;
    input.console_log = file_of(instance.name, "log");
    input.nvram_path = file_of(instance.name, "fd");
    provide_disks(image, disks, input);
    if (instance.network == NetworkBy::cloud_init) {
      const std::string id =
          instance.name.value + (disks.disk_id.empty() ? "" : "-") + disks.disk_id;
      input.seed_path = file_of(instance.name, "seed.img");
      make_seed_image(input.seed_path, seed_files(instance, network_of(instance), id, ""));
    }
    Isolation isolation{domain_of(instance.name).value, {input.disk_path}, "czt" + random_hex(8)};
    isolation.mac = instance.mac;
    for (const VolumeDisk& volume : input.volumes) {
      if (volume.name != firmware_volume) isolation.disks.insert(volume.path);
    }
    const std::string xml = isolated_xml(domain_xml(input), isolation);
    require_granted_host_access(xml, input, XmlKind::sandbox);
    if (const auto file = disks.files.find(firmware_volume); file != disks.files.end())
      tpm_homes_.push_back(provide_test_firmware(xml, file->second, input.nvram_path));
    assign_address(instance);
    limit_vm_logs(domain_of(instance.name).value, config_.pid_directory);
    // libvirt destroys the domain when the connection closes, as it does when the agent dies.
    Domain made(virDomainCreateXML(connection_.get(), xml.c_str(),
                                   VIR_DOMAIN_START_AUTODESTROY | VIR_DOMAIN_START_PAUSED));
    if (!made)
      hypervisor_.throw_last_libvirt_error(connection_,
                                           "starting the test VM of " + instance.name.value);
    domains_.push_back(std::move(made));
    // The guest must not run while its tap devices belong to the host.
    network_.adopt_taps(isolated_taps(xml));
    if (virDomainResume(domains_.back().get()) != 0)
      hypervisor_.throw_last_libvirt_error(connection_,
                                           "resuming the test VM of " + instance.name.value);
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

  void run_in_network(const Instance& instance,
                      const std::function<void(const std::string&)>& work) override {
    const TestAddress& assigned = addresses_.at(instance.name);
    connect(assigned);
    network_.enter([&] { work(assigned.address); });
  }

  std::string console(const InstanceName& name) const override {
    return file_text(file_of(name, "log"));
  }

  std::vector<GuestInterface> network_of(const Instance& instance) const override {
    return guest_interfaces(interfaces_of(instance), config_.networks.list());
  }

 private:
  struct TestAddress {
    std::string address;
    int prefix = 0;
  };

  void assign_address(const Instance& instance) {
    const std::vector<Interface> interfaces = interfaces_of(instance);
    const Interface* main = main_interface(interfaces);
    if (main == nullptr) return;
    const std::vector<NetworkConfig> networks = config_.networks.list();
    const NetworkConfig* network = cierzo::network_of(networks, instance.address);
    const auto cidr = parse_cidr(network ? network->cidr : "");
    TestAddress assigned{instance.address, cidr ? cidr->length : 24};
    if (assigned.address.empty()) {
      const auto number = static_cast<std::uint32_t>(addresses_.size());
      assigned = {print_ipv4(spare_network + 1 + number), spare_prefix};
    }
    addresses_[instance.name] = assigned;
    if (main->addressing != Addressing::dhcp) return;
    const std::string server = connect(assigned);
    network_.offer({instance.mac, assigned.address, server, assigned.prefix});
  }

  // Returns the address that the sandbox's bridge has for a test VM. It is created on first use.
  std::string connect(const TestAddress& to) {
    std::string& source = sources_[to.address];
    if (source.empty()) {
      source = choose_source(to);
      network_.add_route(to.address, source);
    }
    return source;
  }

  // The guest's firewall may admit only the hosts, so this host's own address is the best. Another
  // cluster may lack the network, and takes the last free address near that of the VM.
  [[nodiscard]] std::string choose_source(const TestAddress& to) const {
    const HostRoute route = find_host_route(to.address);
    if (route.kind == HostRoute::Kind::direct && !route.source.empty()) return route.source;
    IpPrefix source = parse_address(to.address).value_or(IpPrefix{});
    unsigned char& last = source.bytes[source.is_v6 ? 15 : 3];
    last |= static_cast<unsigned char>((1 << std::clamp(source.bits() - to.prefix, 2, 8)) - 1);
    const auto is_taken = [&](const auto& vm) { return vm.second.address == source.text(); };
    do {
      --last;
    } while (last > 1 && std::ranges::any_of(addresses_, is_taken));
    return source.text();
  }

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
  SandboxNetwork network_;
  std::map<InstanceName, TestAddress> addresses_;
  std::map<std::string, std::string> sources_;  // By the address of a test VM.
  AgentChannel guests_{hypervisor_, AgentChannel::Reach::any_domain};
  std::vector<Domain> domains_;
  std::vector<std::string> tpm_homes_;
};

}  // namespace

std::unique_ptr<Sandbox> make_sandbox(const LibvirtConfig& config, Hypervisor& hypervisor,
                                      const std::string& directory, TaskControl& control) {
  return std::make_unique<LibvirtSandbox>(config, hypervisor, directory, control);
}

}  // namespace cierzo::libvirt
