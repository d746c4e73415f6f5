#include "resources/providers/libvirt/standby/standbys.hpp"

#include <chrono>
#include <sstream>
#include <thread>

#include "resources/domain_xml/standby.hpp"
#include "resources/domain_xml/templates/grants.hpp"
#include "resources/os/files.hpp"
#include "resources/providers/libvirt/guest/agent_channel.hpp"
#include "resources/providers/libvirt/replication/dirty_bitmaps.hpp"

namespace cierzo::libvirt {
namespace {

// libvirt would wait forever for a QEMU that hangs, so the process is killed after this time.
constexpr auto hotplug_limit = std::chrono::seconds(10);
constexpr auto standby_end_limit = std::chrono::seconds(10);
constexpr auto standby_end_poll = std::chrono::milliseconds(5);
// These files are in the directory of a standby's disk.
constexpr const char *whole_xml_file = "/domain.xml", *addresses_file = "/addresses";

// A failure costs only a comparison with the former disk.
void continue_bitmaps(const DomainFound& domain, const RootDisk& disk) {
  VolumePaths files{{"", disk.path}};
  for (const VolumeDisk& volume : disk.volumes) files[volume.name] = volume.path;
  (void)guarded([&] {
    BlockNodes nodes(domain.handle.get(), files);
    track_writes_since_start(nodes);
    inherit_bitmaps(nodes, standby_bitmap);
  });
}

}  // namespace

std::optional<DomainFound> Standbys::find(const InstanceName& name) {
  auto found = find_domain(hypervisor_.link, hypervisor_.link.get(), name.value);
  if (!found || !is_standby(found->metadata)) return std::nullopt;
  hypervisor_.processes.follow(found->name, found->metadata->incarnation);
  return found;
}

VmMetadata Standbys::start(const StartStandby& start, const Image& image,
                           const std::vector<Replica>& replicas, const PrepareDomain& prepare) {
  const Instance& instance = start.instance;
  const auto boot = [&](const RootDisk& disk, const std::string& disk_id) {
    const DomainInput input = prepare(disk, disk_id);
    const std::string whole = domain_xml(input), directory = disks_.directory(instance.name);
    write_whole_file(directory + whole_xml_file, whole);
    write_whole_file(directory + addresses_file, instance.mac + "\n" + instance.address + "\n");
    const auto connection = hypervisor_.link.get();
    const std::string xml = standby_xml(whole, instance.volumes);
    require_granted_host_access(xml, input);
    // libvirt takes the links down before it starts the CPUs.
    if (!Domain(virDomainCreateXML(connection.get(), xml.c_str(), 0)))
      hypervisor_.throw_last_libvirt_error(connection,
                                           "starting the standby of " + instance.name.value);
  };
  std::string replica_id;  // The newest is last.
  for (const Replica& replica : replicas) {
    if (replica.instance == instance.name) replica_id = replica.disk_id;
  }
  remove(instance.name);
  const Outcome outcome = guarded([&] { disks_.create(start, image, replica_id, boot); });
  if (!outcome.ok()) remove(instance.name);
  require_ok(outcome);
  const auto made = find(instance.name);
  if (!made) refuse("the standby of " + instance.name.value + " has ended at once");
  return *made->metadata;
}

void Standbys::remove(const InstanceName& name, const std::optional<Incarnation>& up_to) {
  if (!is_file_name(name.value)) refuse("'" + name.value + "' is not a valid VM name");
  if (up_to && *up_to < disks_.owner_of(name).last) return;
  const auto until = std::chrono::steady_clock::now() + standby_end_limit;
  while (const auto found = find(name)) {
    if (std::chrono::steady_clock::now() > until)
      refuse(FailureKind::timeout, "the standby of " + name.value + " does not stop");
    hypervisor_.processes.kill_after(found->name, Duration::zero());
    // The next lookup decides, not the result.
    if (virDomainDestroy(found->handle.get()) == 0) continue;
    std::this_thread::sleep_for(standby_end_poll);  // libvirt sends no event when it frees a name.
  }
  disks_.remove(name);
}

DomainFound Standbys::require_usable(const StartVm& start) {
  const Instance& instance = start.instance;
  auto found = find(instance.name);
  if (!found || found->metadata->incarnation != start.standby) refuse("it has ended");
  const VmMetadata& standby = *found->metadata;
  if (standby.spec != instance.spec || standby.port_filter != port_filter_of(instance) ||
      standby.address != choose_address(interfaces_of(instance))) {
    refuse("its settings are outdated");
  }
  if (run_state(found->handle) != RunState::running) refuse("it is paused");
  if (is_guest_frozen(*found) != false) refuse("its guest does not answer");
  return std::move(*found);
}

// The guest gets nothing while it runs, because neither the guard nor the leader knows it as a VM.
void Standbys::connect(const DomainFound& domain, const std::string& whole,
                       const DomainInput& input) {
  const virDomainPtr handle = domain.handle.get();
  const auto require = [&](bool succeeded, const char* what) {
    if (!succeeded) hypervisor_.throw_last_libvirt_error(domain.connection, what);
  };
  const Text running(virDomainGetXMLDesc(handle, 0));
  require(running != nullptr, "reading its XML");
  require(virDomainSuspend(handle) == 0, "pausing it");
  for (const std::string& disk : volume_devices(whole, domain.metadata->volumes)) {
    require_granted_host_access(disk, input, XmlKind::device);
    require(virDomainAttachDeviceFlags(handle, disk.c_str(), VIR_DOMAIN_AFFECT_LIVE) == 0,
            "attaching a volume");
  }
  for (const std::string& interface : connected_interfaces(whole, running.get())) {
    require(virDomainUpdateDeviceFlags(handle, interface.c_str(), VIR_DOMAIN_AFFECT_LIVE) == 0,
            "connecting an interface");
  }
}

// The metadata is the commit point. Until it is written, an interruption leaves a failed standby.
void Standbys::convert_to_instance_vm(const StartVm& start,
                                      const std::vector<DeferredBitmap>& bitmaps) {
  const Instance& instance = start.instance;
  const DomainFound domain = require_usable(start);
  const std::string whole = file_text(disks_.directory(instance.name) + whole_xml_file);
  if (whole.empty()) refuse("its files are missing");
  hypervisor_.block_jobs.release_disks(instance.name, "the start");
  const Image image = storage_.image_to_start(instance);
  storage_.prepare(start, image);
  disks_.remove(instance.name);

  VmMetadata metadata = *domain.metadata;
  metadata.standby = false;
  metadata.incarnation = start.incarnation;
  metadata.resource = instance.resource;
  metadata.roles = instance.roles;
  metadata.on_isolation = instance.on_isolation;
  const RootDisk disk = storage_.root_disk(start, image);
  metadata.new_disk = disk.fresh;
  hypervisor_.processes.kill_after(domain.name, hotplug_limit);
  DomainInput input;
  input.instance = instance;
  input.volumes = disk.volumes;
  connect(domain, whole, input);
  begin_deferred_bitmaps(domain.handle.get(), bitmaps);
  if (storage_traits(instance.disk).replicated) continue_bitmaps(domain, disk);
  hypervisor_.write_metadata(domain, metadata);
  hypervisor_.processes.cancel_kill(domain.name);
  hypervisor_.processes.follow(domain.name, start.incarnation);
  const std::lock_guard lock(mutex_);
  unannounced_.insert(domain.name);
}

bool Standbys::take_over(const StartVm& start, const std::vector<DeferredBitmap>& bitmaps) {
  const InstanceName& name = start.instance.name;
  if (start.standby == Incarnation{}) {
    remove(name);
    return false;
  }
  const std::string former_disk = storage_.disk_id(name);
  const Outcome outcome = guarded([&] { convert_to_instance_vm(start, bitmaps); });
  if (outcome.ok()) return true;
  remove(name);
  disks_.undo_takeover(name, former_disk);  // The standby's own root disk may be the cause.
  const std::lock_guard lock(mutex_);
  failures_.push_back(name.value +
                      " is booted, because its standby could not take over: " + outcome.text);
  return false;
}

// The MAC addresses are those of the previous VM, so the neighbors' caches stay valid. The times
// are in milliseconds. After a failure, the guest's own packets have the same effect.
void Standbys::announce(const DomainFound& domain) {
  if (const std::lock_guard lock(mutex_); unannounced_.erase(domain.name) == 0) return;
  (void)guarded([&] {
    call_monitor(domain.handle.get(), "announce-self",
                 {{"initial", 50}, {"step", 100}, {"max", 550}, {"rounds", 8}});
  });
}

void Standbys::fill(HostPoll& poll, const std::vector<DomainRow>& rows) {
  std::map<InstanceName, Standby> found;
  for (const auto& [name, incarnation] : disks_.list(&poll.disks.unreadable_files))
    found[name] = {.instance = name, .incarnation = incarnation, .error = "its VM has ended"};
  for (const DomainRow& row : rows) {
    if (!is_standby(row.metadata)) continue;
    const VmMetadata& vm = *row.metadata;
    Standby& standby = found[vm.instance] = {vm.instance, vm.incarnation, vm.spec};
    poll.standby_vms[vm.instance] = vm;
    ClassUsage* usage = find_value(poll.disks.classes, value_or(vm.spec.settings, "storage_class"));
    if (!usage || !usage->problem.empty()) {
      standby.error = "its storage class is unavailable";
      continue;
    }
    std::istringstream addresses(file_text(disks_.directory(vm.instance) + addresses_file));
    std::getline(addresses, standby.mac);
    std::getline(addresses, standby.address);
    if (row.run != RunState::running) standby.error = "its VM does not run";
    if (!path_exists(disks_.disk_path(vm.instance)))
      standby.error = "its start or its takeover was interrupted";
    const std::uint64_t used = allocated_size(disks_.disk_path(vm.instance));
    usage->promised_bytes += vm.disk_bytes - std::min(vm.disk_bytes, used);
    if (usage->space.total > 0 && used > usage->space.free)
      standby.error = "its disk takes more space than its host has left";
  }
  for (auto& [name, standby] : found) {
    if (!standby.error.empty()) standby.state = Standby::State::failed;
    poll.host.standbys.push_back(std::move(standby));
  }
  const std::lock_guard lock(mutex_);
  for (std::string& text : std::exchange(failures_, {})) poll.repairs.push_back(std::move(text));
}

}  // namespace cierzo::libvirt
