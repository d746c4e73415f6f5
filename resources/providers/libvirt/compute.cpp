#include "resources/providers/libvirt/compute.hpp"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <stdexcept>
#include <thread>
#include <utility>

#include "resources/common/digest.hpp"
#include "resources/common/lookup.hpp"
#include "resources/domain_xml/disks.hpp"
#include "resources/domain_xml/migration.hpp"
#include "resources/domain_xml/templates/grants.hpp"
#include "resources/guest/nocloud_seed.hpp"
#include "resources/os/bridges.hpp"
#include "resources/os/direct_io.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/providers/libvirt/guest/activity.hpp"
#include "resources/providers/libvirt/guest/agent_channel.hpp"
#include "resources/providers/libvirt/guest/vm_logs.hpp"
#include "resources/providers/libvirt/replication/dirty_bitmaps.hpp"
#include "resources/providers/libvirt/resize/devices.hpp"
#include "resources/providers/libvirt/resize/growth.hpp"
#include "resources/providers/libvirt/templates/platform.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/external_disks.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo::libvirt {
namespace {

using namespace std::chrono_literals;
using std::chrono::steady_clock;

// libvirt keeps a domain's name for 0.2 to 1.8 s after its process has died.
constexpr auto name_timeout = 4s;
constexpr auto poll_interval = 5ms;
// libvirt usually frees the name within 210 ms. A destroy call costs 200 ms, so it comes later.
constexpr auto nudge_after = 300ms;
// Long enough for a healthy QEMU to close its disks, far less than the 10 s that libvirt waits.
constexpr auto kill_delay = 3s;
constexpr auto destroy_timeout = 10s;
// Younger polls overlap all the time, because each shutdown of a VM has its own. No caller waits
// longer than this.
constexpr auto overtaken_poll_limit = 20s;

// Returns advice if the image is in a directory that other users cannot enter, such as /root. That
// is no proof: QEMU may run as root, or have access through its group.
std::string private_directory_advice(const Image& image) {
  namespace fs = std::filesystem;
  std::error_code error;
  const fs::path real = fs::canonical(image.path, error);
  for (fs::path at = real.parent_path(); at.has_relative_path(); at = at.parent_path()) {
    if ((fs::status(at, error).permissions() & fs::perms::others_exec) != fs::perms::none) continue;
    return "\nQEMU's user cannot enter " + at.string() +
           "; copy the image with: " + import_command(real);
  }
  return {};
}

// The volumes of a standby do not exist yet, so the declared sizes count too.
void find_qcow2_sizes(DomainInput& input) {
  const auto add = [&](const std::string& path, const std::string& format, std::uint64_t declared) {
    if (format == "qcow2") input.qcow2_sizes[path] = std::max(virtual_size(path), declared);
  };
  add(input.disk_path, input.disk_format, input.instance.disk_bytes);
  for (const BackingFile& file : input.backing) add(file.path, file.format, 0);
  for (const VolumeDisk& file : input.volumes)
    add(file.path, file.format, value_or(input.instance.volumes, file.name).bytes);
}

// The volumes are in the root disk's storage class, and those of a standby do not exist yet. The
// cache mode of the root disk also applies to its image.
void find_direct_files(DomainInput& input) {
  if (storage_traits(input.instance.disk).survives_host_loss || !suits_direct_io(input.disk_path))
    return;
  for (const VolumeDisk& file : input.volumes) input.direct_files.insert(file.path);
  if (std::ranges::all_of(input.backing, suits_direct_io, &BackingFile::path))
    input.direct_files.insert(input.disk_path);
}

void add_blank_image(ImageInventory& images) {
  static const std::string digest = sha256(std::string(blank_image_bytes, '\0'));
  images.digests[blank_image] = digest;
  images.contents[blank_image] = {{{ImagePart::disk, blank_image_bytes, digest}}, {}, 0644, {}};
}

// The common CPU comes from earlier reports and other hosts, and only serves later migrations. If
// this host refuses it, the VM gets the host's own.
void boot_with_any_cpu(const StartVm& start, const auto& boot) {
  try {
    return boot(start);
  } catch (const Refused& refused) {
    if (start.instance.common_cpu.model.empty() || !is_cpu_refusal(refused.outcome.text)) throw;
  }
  StartVm native = start;
  native.instance.common_cpu = {};
  boot(native);
}

}  // namespace

LibvirtCompute::LibvirtCompute(const LibvirtConfig& config, Hypervisor& hypervisor,
                               StorageDrivers& storage, const ImageStore& images, SshGuests& ssh,
                               const LibvirtConsole& console, LibvirtReplication& replication,
                               Firewall& firewall, Standbys& standbys)
    : config_(config),
      test_driver_(config.uri.starts_with("test:") || config.uri.starts_with("test+")),
      detected_(detect_platform(test_driver_ ? "test" : config.virtualization)),
      hypervisor_(hypervisor),
      storage_(storage),
      images_(images),
      ssh_(ssh),
      console_(console),
      replication_(replication),
      firewall_(firewall),
      standbys_(standbys),
      ports_(config, firewall, ssh, *hypervisor.events),
      memory_(config.capacity, test_driver_),
      requirements_(hypervisor.link, config.networks, virtualization_),
      keepers_(config, storage) {
  if (test_driver_) return;
  keepers_.remove_leftovers();
  qemu_probe_.emplace(detected_);
}

// ---- Poll

HostPoll LibvirtCompute::poll() {
  const unsigned number = ++polls_begun_;
  const auto began = steady_clock::now();
  HostPoll poll;
  poll.has_processes = !test_driver_;
  std::map<InstanceName, std::string> unsaved;
  if (!test_driver_) unsaved = keepers_.maintain();
  // A class may hang for hours. The poll must not act on its old list of VMs after that.
  const auto is_outdated = [&] {
    return number != polls_begun_ && steady_clock::now() - began > overtaken_poll_limit;
  };
  const Outcome outdated{FailureKind::timeout, "a later poll has begun"};
  const auto try_storage = [&](const std::function<void()>& call) {
    const Outcome outcome = guarded(call);
    if (is_outdated()) throw Refused{outdated};
    return outcome;
  };
  const auto ask_storage = [&](const std::function<void()>& call) {
    const Outcome outcome = try_storage(call);
    poll.disks_unreadable = !outcome.ok();
    if (!outcome.ok()) throw Refused{outcome};
  };
  poll.outcome = guarded([&] {
    const auto connection = hypervisor_.link.get();
    hypervisor_.domains.undefine_managed_domains(connection);
    auto rows = hypervisor_.domains.list(hypervisor_.link, connection);
    poll.host.foreign_vms = hypervisor_.domains.foreign_names(rows);
    std::set<ProcessName> shown;
    std::erase_if(rows, [&](DomainRow& row) {
      if (!row.metadata) return false;
      hypervisor_.pending.apply(row.name, *row.metadata);
      shown.insert(row.name);
      hypervisor_.processes.follow(row.name, row.metadata->incarnation);
      // libvirt may still list a domain whose process has died.
      return hypervisor_.processes.state(row.name) == ProcessState::dead;
    });
    for (const NetworkConfig& network : config_.networks.list()) {
      if (!test_driver_ && !is_interface(network.bridge))
        poll.bridges_missing.insert(network.bridge);
      else
        poll.bridge_mtus[network.bridge] = read_mtu(network.bridge);
    }
    std::map<InstanceName, std::vector<ObservedInterface>> interfaces;
    if (!test_driver_) interfaces = ports_.maintain(rows, poll);
    if (!test_driver_) disk_access_.update(rows);
    ask_storage([&] { poll.unarrived = storage_.list_incoming_migrations(); });
    for (const auto& row : rows) {
      const bool arrives = std::erase(poll.unarrived, InstanceName{row.name.domain}) > 0;
      if (row.metadata && !row.metadata->standby) {
        poll.vms.push_back({*row.metadata,
                            row.run,
                            row.memory_kib,
                            row.vcpus,
                            hypervisor_.processes.process(row.name),
                            !arrives     ? Arrival::no
                            : row.coming ? Arrival::coming
                                         : Arrival::whole,
                            row.disk_fails,
                            {},
                            row.plugs});
        poll.vms.back().interfaces = std::move(interfaces[row.metadata->instance]);
        poll.vms.back().disk_access = disk_access_.state(row.name);
        poll.vms.back().had_io_error = disk_access_.had_io_error(row.name);
        poll.vms.back().writes_when_left_frozen = hypervisor_.frozen_guests.find(row.name);
        if (!row.hangs || has_blocked_thread(poll.vms.back().process.pid, 0)) continue;
        (void)try_storage([&] {
          poll.vms.back().process_hangs = !is_changing_snapshots(
              storage_.of(Disk::local).migrated_disk_path(row.metadata->instance));
        });
      }
    }
    if (may_have_cpu_pressure()) {
      for (PolledVm& vm : poll.vms) vm.cpu_waits = read_cpu_waits(vm.process.pid);
    }
    hypervisor_.processes.forget_dead_except(shown);
    std::string& no_migration = poll.host.capabilities[Capability::live_migration];
    if (const unsigned opened = hypervisor_.link.connection_count();
        migration_checked_at_ != opened) {
      no_migration = test_driver_ ? "libvirt's test driver does not support it"
                                  : migration_problem(connection);
      if (no_migration.empty()) migration_checked_at_ = opened;
    }
    for (const auto& domain : poll.vms) {
      // The VM may run although its use of the disk was not recorded, for example because someone
      // resumed it with virsh. If the file system is full, the next poll tries again.
      if (domain.run != RunState::running) continue;
      // Like a failing disk, this pauses the VM. The failure of its resume reaches the status.
      const VmMetadata& vm = domain.metadata;
      if (unsaved.contains(vm.instance))
        pause_vm_with_unsaved_firmware(vm, unsaved.at(vm.instance), connection, poll);
      (void)try_storage([&] {
        storage_.of(domain.metadata.disk)
            .note_use(domain.metadata.instance, domain.metadata.incarnation);
      });
    }
    if (!test_driver_) poll.host.unsaved_variables = keepers_.list_unsaved_variables(poll.vms);
    ask_storage([&] { poll.disks = storage_.list(); });
    for (PolledVm& vm : poll.vms) {
      if (vm.process.pid == 0 || vm.arrival != Arrival::no) continue;
      (void)try_storage([&] {
        vm.lost_files = storage_.of(vm.metadata.disk)
                            .find_lost_files(vm.metadata, static_cast<int>(vm.process.pid));
      });
    }
    LibvirtReplication::PolledFiles files;
    ask_storage([&] { files = replication_.read_files(poll); });
    replication_.fill(poll, files, began);
    ask_storage([&] { standbys_.fill(poll, rows); });
    poll.disks_known = true;
    poll.images = images_.list();
    add_blank_image(poll.images);
    std::uint64_t caches_kib = 0;
    ask_storage([&] { caches_kib = disk_caches_kib(poll, replication_); });
    memory_.fill(poll, hypervisor_.link, connection, rows, caches_kib);
    if (!qemu_probe_) return;
    (void)guarded([&] { qemu_probe_->refresh(hypervisor_.link, poll.repairs); });
    poll.host.platform = qemu_probe_->platform();
    if (const std::string parts = poll.host.platform.list_missing_parts(QemuFeature::replication);
        !parts.empty())
      poll.host.capabilities[Capability::replication] = "its QEMU lacks " + parts;
    poll.host.vm_platforms = group_by_platform(rows);
  });
  if (is_outdated()) poll.outcome = outdated;
  if (poll.outcome.ok() || is_outdated()) return poll;
  firewall_.restore();  // The VMs run on without libvirtd.
  hypervisor_.domains.drop_handles();
  poll.disks_known = guarded([&] { poll.disks = storage_.list(); }).ok();
  return poll;
}

void LibvirtCompute::pause_vm_with_unsaved_firmware(const VmMetadata& vm, const std::string& why,
                                                    const Connection& connection, HostPoll& poll) {
  (void)guarded([&] {
    const auto found = hypervisor_.must_find(vm.instance, vm.incarnation, connection);
    const std::string qemu = std::to_string(hypervisor_.processes.process(found.name).pid);
    // The call would block on a QEMU that the guard has stopped.
    if (is_domain_busy(found.handle) || process_state("/proc/" + qemu) == 'T') return;
    if (virDomainSuspend(found.handle.get()) == 0)
      poll.repairs.push_back("paused " + vm.instance.value + ": " + why);
  });
}

// ---- Start

// The ID of a disk on the hosts has 64 random bits. A shared disk has none, and that of a disk in
// Ceph is short, so the cluster's ID keeps theirs unguessable.
std::string LibvirtCompute::identity_of(const Instance& instance, const std::string& id) const {
  const StorageTraits traits = storage_traits(instance.disk);
  if (!traits.managed) return storage_.cluster_id() + instance.image;
  return traits.survives_host_loss || id == instance.name.value ? storage_.cluster_id() + id : id;
}

std::string LibvirtCompute::prepare_domain(const StartVm& start, const Image& image) {
  const StorageDriver& storage = storage_.of(start.instance.disk);
  const RootDisk disk = storage.root_disk(start, image);
  const DomainInput input = prepare_input(start, image, disk, storage.disk_id(start.instance.name));
  std::string xml = domain_xml(input);
  require_granted_host_access(xml, input);
  return xml;
}

DomainInput LibvirtCompute::prepare_input(const StartVm& start, const Image& image,
                                          const RootDisk& disk, const std::string& disk_id) {
  DomainInput input;
  input.instance = start.instance;
  input.incarnation = start.incarnation;
  StorageDriver& storage = storage_.of(start.instance.disk);
  input.new_disk = disk.fresh;
  input.disk_path = disk.path;
  input.disk_format = disk.format;
  input.is_block_device = image.is_block_device;
  input.backing = disk.backing;
  input.volumes = disk.volumes;
  input.ceph = disk.ceph;
  if (disk.ceph) hypervisor_.define_ceph_secret(*disk.ceph, disk.ceph_key.reveal());
  find_qcow2_sizes(input);
  find_direct_files(input);
  find_attachments(config_.networks.list(), input);
  // Using the probe's result saves a failover a slow call.
  if (qemu_probe_ && start.instance.domain_template.empty()) {
    const HostPlatform platform = qemu_probe_->platform();
    for (const std::string_view type : names_in(platform.machine_types))
      input.machine_types["x86_64"].emplace(type);
  }
  if (!test_driver_ && input.machine_types.empty())
    input.machine_types = machine_types(hypervisor_.link.get());
  hypervisor_.pending.forget(start.instance.name.value);  // The last VM may have had this UUID.
  // A live system with cloud-init would run the user data.
  const bool is_rescue = !start.instance.spec.rescue_cd.empty();
  if (start.instance.network == NetworkBy::cloud_init && !is_rescue) {
    const auto& name = start.instance.name;
    const auto& ssh = start.instance.ssh;
    const std::string key = start.instance.access == GuestAccess::ssh ? ssh_.public_key(ssh) : "";
    const std::vector<GuestInterface> settings =
        guest_interfaces(interfaces_of(start.instance), config_.networks.list(), read_mtu);
    input.seed_path = storage.make_seed(name, seed_files(start.instance, settings, disk_id, key));
  }
  ssh_.prepare(start.instance, disk_id);
  input.identity = identity_of(start.instance, disk_id);
  input.last_rewind = start.last_rewind;
  input.nvram_path = disk.nvram_path;
  input.virtualization = virtualization_;
  if (!test_driver_) {
    const auto connection = hypervisor_.link.get();
    if (virConnectGetVersion(connection.get(), &input.qemu_version) != 0)
      hypervisor_.throw_last_libvirt_error(connection, "reading QEMU's version");
  }
  input.console_log = console_.log_path(start.instance.name);
  if (!is_rescue) input.kernel = image.kernel;
  for (const std::string& iso : start.instance.cdroms) {
    // The leader has decided whether the VM can do without it.
    std::string& path = input.cdroms.emplace_back();
    (void)guarded([&] { path = storage.find_image(iso).path; });
  }
  input.firmware_monitor = keepers_.monitor_path(start.instance.name);
  if (keeps_firmware(start.instance.volumes)) {
    provide_socket_directory(config_.migration_directory, hypervisor_.link.get());
    keepers_.collect_variables_of_ended_vms(start.instance.name);
    keepers_.remove_leftovers(start.instance.name);
    remove_file(input.nvram_path);  // An arriving VM would find that of an earlier one.
  }
  if (!test_driver_) limit_vm_logs(start.instance.name.value, config_.pid_directory);
  if (!test_driver_) ports_.admit(input);
  return input;
}

// True when the process of our domain has died, and libvirt has not yet freed its name.
bool LibvirtCompute::is_name_held_by_dead_domain(const DomainFound& domain) {
  hypervisor_.processes.follow(domain.name, domain.metadata->incarnation);
  return hypervisor_.processes.state(domain.name) == ProcessState::dead;
}

void LibvirtCompute::wait_for_free_domain_name(const Connection& connection,
                                               const InstanceName& name,
                                               steady_clock::time_point until) {
  const auto nudge_from = steady_clock::now() + nudge_after;
  for (;;) {
    const auto found = hypervisor_.find(name, connection);
    if (!found) return;
    // The domain was defined manually and has since stopped: see
    // DomainList::undefine_managed_domains().
    const bool is_left = found->metadata && virDomainIsActive(found->handle.get()) == 0;
    if (is_left && undefine(found->handle.get())) continue;
    const bool ours_and_dying = found->metadata && is_name_held_by_dead_domain(*found);
    if (!ours_and_dying || steady_clock::now() > until) {
      refuse(FailureKind::already_exists, "a VM named " + name.value + " already exists");
    }
    // Makes libvirt check the process. The next lookup decides, not the result.
    if (steady_clock::now() > nudge_from) virDomainDestroy(found->handle.get());
    // This blocks a pool thread until `until` at most.
    std::this_thread::sleep_for(poll_interval);  // libvirt sends no event when it frees a name.
  }
}

std::optional<firmware::Stored> LibvirtCompute::create_domain(const Connection& connection,
                                                              const StartVm& start,
                                                              const std::string& xml,
                                                              steady_clock::time_point until) {
  const auto& name = start.instance.name;
  for (;;) {
    wait_for_free_domain_name(connection, name, until);
    // libvirt deletes the TPM state with an earlier domain, so each attempt provides it again.
    std::optional<firmware::Stored> stored;
    if (keeps_firmware(start.instance.volumes)) stored = keepers_.provide(start, xml);
    // Domains are transient, so that neither libvirt nor a host reboot starts them (rule 13:
    // self-fencing). The test driver cannot create them paused, but runs nothing, so a later pause
    // suffices.
    const unsigned flags = test_driver_ ? 0 : VIR_DOMAIN_START_PAUSED;
    const Domain made(virDomainCreateXML(connection.get(), xml.c_str(), flags));
    if (made) {
      if (test_driver_) virDomainSuspend(made.get());
      return stored;
    }
    const auto refused =
        outcome_of(hypervisor_.link, connection, last_error(), "starting " + name.value);
    // The current state decides, not the error: the name may still belong to the dead domain, or
    // the domain may exist although the call failed.
    const auto found = hypervisor_.find(name, connection);
    if (found && found->metadata && found->metadata->incarnation == start.incarnation)
      return stored;
    if (!found || !found->metadata || !is_name_held_by_dead_domain(*found)) throw Refused{refused};
  }
}

// Destroys a VM that has lost its disks, so that the leader starts a new one.
void LibvirtCompute::claim_disks(const DomainFound& domain, const Incarnation& incarnation,
                                 Claim claim) {
  const VmMetadata& vm = *domain.metadata;
  if (storage_.of(vm.disk).claim(vm.instance, incarnation, claim)) return;
  require_ok(destroy(vm.instance, vm.incarnation));
  refuse(FailureKind::not_found, "the VM no longer had access to its disks, and was destroyed");
}

Outcome LibvirtCompute::start_standby(const StartStandby& start) {
  return guarded([&] {
    const Instance& instance = start.instance;
    wait_for_free_domain_name(hypervisor_.link.get(), instance.name,
                              steady_clock::now() + name_timeout);
    const Image image = storage_.of(instance.disk).image_to_start(instance);
    ClassUsages usage;
    const std::vector<Replica> replicas = replication_.replicas().list(usage);
    const VmMetadata made = standbys_.start(
        start, image, replicas, [&](const RootDisk& disk, const std::string& disk_id) {
          return prepare_input({instance, start.incarnation}, image, disk, disk_id);
        });
    if (!test_driver_) ports_.connect(made);
  });
}

Outcome LibvirtCompute::create(const StartVm& start) {
  return guarded([&] {
    auto bitmaps = replication_.replicas().deferred_bitmaps.take(start.instance.name);
    if (standbys_.take_over(start, bitmaps)) return;
    if (start.standby != Incarnation{}) bitmaps.clear();  // The standby may have had the files.
    StartVm boot = start;
    boot.standby = {};
    require_ok(create_to_boot(boot, bitmaps));
  });
}

Outcome LibvirtCompute::create_to_boot(const StartVm& start,
                                       const std::vector<DeferredBitmap>& bitmaps) {
  return guarded([&] {
    const auto& name = start.instance.name;
    const auto until = steady_clock::now() + name_timeout;
    if (!is_file_name(name.value)) refuse("'" + name.value + "' is not a valid VM name");
    const auto connection = hypervisor_.link.get();
    wait_for_free_domain_name(connection, name,
                              until);  // The old domain may still have the disk open.
    hypervisor_.block_jobs.release_disks(name, "the start");
    StorageDriver& storage = storage_.of(start.instance.disk);
    const auto image = storage.image_to_start(start.instance);
    require_usable_external_disks(start.instance, image);
    storage.prepare(start, image);
    std::optional<firmware::Stored> stored;
    const auto boot = [&](const StartVm& vm) {
      const std::string xml = with_native_aio(prepare_domain(vm, image), is_on_nfs4);
      stored = create_domain(connection, vm, xml, until);
    };
    try {
      boot_with_any_cpu(start, boot);
    } catch (Refused& refused) {
      // libvirt has no error code for a file that it cannot access, but it names the file.
      std::string& text = refused.outcome.text;
      const bool is_locked = text.contains("Is another process using");
      if (!is_locked && text.contains(image.path)) text += private_directory_advice(image);
      throw;
    }
    const auto made = hypervisor_.must_find(name, start.incarnation, connection);
    hypervisor_.processes.follow(made.name, start.incarnation);
    claim_disks(made, start.incarnation, Claim::created);
    begin_deferred_bitmaps(made.handle.get(), bitmaps);
    if (!test_driver_) replication_.note_start(made);
    const Outcome kept = guarded([&] {
      if (stored) keepers_.attach(made, hypervisor_.processes.process(made.name), stored);
    });
    // A resume could not succeed either, and a new start has the manifest of that time.
    if (!kept.ok()) require_ok(destroy(name, start.incarnation));
    require_ok(kept);
    if (!test_driver_) ports_.connect(*made.metadata);
  });
}

void LibvirtCompute::resume_cpus(const DomainFound& domain) {
  wake_if_suspended(domain.handle);
  const auto before = run_state(domain.handle);
  if (before == RunState::running) return;
  if (!test_driver_) disk_access_.prepare_resume(domain);
  const bool resumed = virDomainResume(domain.handle.get()) == 0;
  const auto error = resumed ? Error{} : last_error();
  if (resumed || run_state(domain.handle) == RunState::running) return;
  if (!test_driver_) (void)guarded([&] { disk_access_.check(domain); });
  throw Refused{
      outcome_of(hypervisor_.link, domain.connection, error, "resuming " + domain.name.domain)};
}

Outcome LibvirtCompute::find_process(const InstanceName& name, const Incarnation& incarnation,
                                     HypervisorProcess& found) {
  return guarded([&] {
    const auto domain = hypervisor_.must_find(name, incarnation);
    hypervisor_.processes.follow(domain.name, incarnation);
    found = hypervisor_.processes.process(domain.name);
    if (found.pid != 0 || test_driver_) return;
    refuse("cannot find the QEMU process of " + name.value +
           "; check that libvirt writes its PID files to " + config_.pid_directory);
  });
}

Outcome LibvirtCompute::run(const InstanceName& name, const Incarnation& incarnation) {
  return guarded([&] {
    const auto found = hypervisor_.must_find(name, incarnation);
    storage_.of(found.metadata->disk).note_use(name, incarnation);  // Before the VM can write.
    const auto bitmaps = replication_.replicas().deferred_bitmaps.take(name);
    begin_deferred_bitmaps(found.handle.get(), bitmaps);
    const auto finish_tracking = arrivals_.begin_tracking(found, storage_.of(found.metadata->disk));
    resume_cpus(found);
    standbys_.announce(found);
    finish_tracking();
    if (!bitmaps.empty()) replication_.refresh(name);  // A poll may have asked before they began.
  });
}

Outcome LibvirtCompute::suspend(const InstanceName& name, const Incarnation& incarnation) {
  return guarded([&] {
    const auto found = hypervisor_.must_find(name, incarnation);
    wake_if_suspended(found.handle);  // The guest's own timer could end that kind of pause.
    if (run_state(found.handle) == RunState::paused) return;
    if (virDomainSuspend(found.handle.get()) != 0) {
      hypervisor_.throw_last_libvirt_error(found.connection, "pausing " + name.value);
    }
  });
}

Outcome LibvirtCompute::renew(const InstanceName& name, const Resume& resume) {
  return guarded([&] {
    const auto connection = hypervisor_.link.get();
    const auto current = hypervisor_.find(name, connection);
    // A repeated request, after a lost response, finds the new incarnation in place.
    const bool renewed =
        current && current->metadata && current->metadata->incarnation == resume.incarnation;
    const auto found =
        hypervisor_.must_find(name, renewed ? resume.incarnation : resume.paused, connection);
    StorageDriver& storage = storage_.of(found.metadata->disk);
    claim_disks(found, resume.incarnation,
                storage.has_incoming_migration(name) ? Claim::arrived : Claim::paused);
    const auto arrived = storage.has_incoming_migration(name)
                             ? std::optional(read_arrived_metadata(found))
                             : std::nullopt;
    if (arrived && storage_traits(found.metadata->disk).replicated)
      replication_.replicas().hand_over(name, resume.replicas);
    if (keeps_firmware(found.metadata->volumes)) {
      hypervisor_.processes.follow(found.name, found.metadata->incarnation);
      keepers_.attach(found, hypervisor_.processes.process(found.name));
    }
    storage.note_use(name, resume.incarnation);  // Before the guard resumes the VM.
    if (arrived) arrivals_.note(found, migrated_backup_mark(*arrived));
    if (arrived) storage.finish_incoming_migration(name, migrated_disk_id(*arrived));
    if (!test_driver_) ports_.connect(*found.metadata, resume.leases);
    if (renewed) return;
    if (is_domain_busy(found.handle)) {
      hypervisor_.pending.write(found.name, resume.incarnation);
    } else {
      auto metadata = *found.metadata;
      metadata.incarnation = resume.incarnation;
      hypervisor_.write_metadata(found, metadata);
    }
    hypervisor_.processes.follow(found.name, resume.incarnation);
  });
}

Outcome LibvirtCompute::pin_address(const InstanceName& name, const Incarnation& incarnation,
                                    const std::string& address) {
  return guarded([&] {
    const auto found = hypervisor_.must_find(name, incarnation);
    VmMetadata metadata = *found.metadata;
    if (!metadata.port_filter) return;
    metadata.port_filter->address = address;
    hypervisor_.write_metadata(found, metadata);
    if (!test_driver_) ports_.readmit(metadata);
  });
}

Outcome LibvirtCompute::mark_booted(const InstanceName& name, const Incarnation& incarnation,
                                    bool booted) {
  return guarded([&] {
    const auto found = hypervisor_.must_find(name, incarnation);
    if (is_domain_busy(found.handle)) refuse(FailureKind::timeout, name.value + " is busy");
    VmMetadata metadata = *found.metadata;
    metadata.booted = booted;
    hypervisor_.write_metadata(found, metadata);
  });
}

// ---- Stop

Outcome LibvirtCompute::shutdown(const InstanceName& name, const Incarnation& incarnation) {
  return guarded([&] {
    const auto found = hypervisor_.must_find(name, incarnation);
    const auto domain = found.handle.get();
    if (virDomainShutdownFlags(domain, VIR_DOMAIN_SHUTDOWN_ACPI_POWER_BTN) != 0) {
      hypervisor_.throw_last_libvirt_error(found.connection, "shutting down " + name.value);
    }
    // A guest that ignores the power button may still obey its guest channel.
    if (hypervisor_.frozen_guests.is_freezing(name)) return;
    if (!ssh_.has(name)) return libvirt::request_power_off(found);
    ssh_.request_power_off(name, found.name.uuid);
  });
}

Outcome LibvirtCompute::destroy(const InstanceName& name, const Incarnation& incarnation) {
  return guarded([&] {
    const auto connection = hypervisor_.link.get();
    const auto until = steady_clock::now() + destroy_timeout;
    for (bool first = true;; first = false) {
      const auto found = hypervisor_.find(name, connection);
      if (!found) return storage_.of(Disk::replicated).note_stop(name);
      // Another incarnation or a foreign domain with this name is left alone.
      if (!found->metadata || found->metadata->incarnation != incarnation) return;
      if (steady_clock::now() > until) {
        refuse(FailureKind::timeout, "timed out waiting for " + name.value + " to stop");
      }
      if (first) {
        hypervisor_.processes.follow(found->name, incarnation);
        hypervisor_.processes.kill_after(found->name, kill_delay);
      } else {
        // This blocks a pool thread until the deadline above at most.
        std::this_thread::sleep_for(poll_interval);  // libvirt has not noticed the kill yet.
      }
      virDomainDestroy(found->handle.get());  // The next lookup decides, not the result.
    }
  });
}

Outcome LibvirtCompute::reset(const InstanceName& name, const Incarnation& incarnation) {
  return guarded([&] {
    const auto found = hypervisor_.must_find(name, incarnation);
    // QEMU would look hung, and be killed in the middle of a change of the disk's metadata.
    if (is_changing_snapshots(storage_.of(Disk::local).migrated_disk_path(name)))
      refuse(FailureKind::timeout, name.value + " is changing its snapshots; try again later");
    if (monitor_hangs(found.handle)) return require_ok(destroy(name, incarnation));
    if (virDomainReset(found.handle.get(), 0) != 0) {
      hypervisor_.throw_last_libvirt_error(found.connection, "resetting " + name.value);
    }
  });
}

Outcome LibvirtCompute::reboot(const InstanceName& name, const Incarnation& incarnation) {
  return guarded([&] {
    const auto found = hypervisor_.must_find(name, incarnation);
    if (monitor_hangs(found.handle)) return require_ok(reset(name, incarnation));
    if (virDomainReboot(found.handle.get(), VIR_DOMAIN_REBOOT_ACPI_POWER_BTN) != 0)
      hypervisor_.throw_last_libvirt_error(found.connection, "rebooting " + name.value);
  });
}

Outcome LibvirtCompute::note_reset(const InstanceName& name, const ResetVm& reset) {
  const Outcome outcome = guarded([&] {
    const auto found = hypervisor_.must_find(name, reset.incarnation);
    VmMetadata metadata = *found.metadata;
    metadata.last_reset = reset.request;
    hypervisor_.write_metadata(found, metadata);
  });
  return outcome.kind == FailureKind::not_found ? Outcome{} : outcome;
}

// The metadata follows each change, because a live migration provides the sizes that it names.
Outcome LibvirtCompute::resize(const InstanceName& name, const ResizeVm& sizes) {
  return guarded([&] {
    const auto found = hypervisor_.must_find(name, sizes.incarnation);
    const auto note = [&](const ResizeVm& done) {
      VmMetadata metadata =
          *hypervisor_.must_find(name, done.incarnation, found.connection).metadata;
      note_resize(metadata, done);
      hypervisor_.write_metadata(found, metadata);
    };
    if (sizes.memory_kib != 0) {
      grow_memory(hypervisor_, found, sizes.memory_kib);
      note({.incarnation = sizes.incarnation, .memory_kib = sizes.memory_kib});
    }
    if (sizes.vcpus != 0) {
      grow_vcpus(hypervisor_, found, sizes.vcpus);
      note({.incarnation = sizes.incarnation, .vcpus = sizes.vcpus});
    }
    for (const auto& [volume, bytes] : sizes.disk_sizes) {
      grow_disk_in_use(hypervisor_, replication_, storage_.of(found.metadata->disk), found, volume,
                       bytes);
      note({.incarnation = sizes.incarnation, .disk_sizes = {{volume, bytes}}});
    }
    for (const auto& [key, value] : sizes.settings) {
      change_devices(hypervisor_, storage_.of(found.metadata->disk),
                     hypervisor_.must_find(name, sizes.incarnation, found.connection), key, value);
      note({.incarnation = sizes.incarnation, .settings = {{key, value}}});
    }
  });
}

std::optional<GuestActivity> LibvirtCompute::read_activity(const InstanceName& name) {
  // QEMU does nothing else while it changes snapshots, and must not be taken for hung.
  if (is_changing_snapshots(storage_.of(Disk::local).migrated_disk_path(name)))
    return GuestActivity{.waits_for_storage = true};
  return read_guest_activity(hypervisor_, name);
}

void LibvirtCompute::check_disk_access(const InstanceName& name) {
  (void)guarded([&] {
    const auto domain = hypervisor_.find(name);
    if (domain && domain->metadata && !is_domain_busy(domain->handle)) disk_access_.check(*domain);
  });
}

void LibvirtCompute::press_wake_key(const InstanceName& name) {
  (void)guarded([&] {
    const auto domain = hypervisor_.find_guest(name);
    if (!domain || is_domain_busy(domain->handle)) return;
    unsigned key = 143;  // KEY_WAKEUP of linux/input-event-codes.h
    virDomainSendKey(domain->handle.get(), VIR_KEYCODE_SET_LINUX, 0, &key, 1, 0);
  });
}

std::optional<ClaimedAddresses> LibvirtCompute::read_guest_addresses(const InstanceName& name) {
  std::optional<ClaimedAddresses> found;
  (void)guarded([&] {
    hypervisor_.frozen_guests.require_no_freeze(name);
    if (const auto domain = hypervisor_.find_guest(name)) found = list_guest_addresses(*domain);
  });
  return found;
}

void LibvirtCompute::require_no_domain(const InstanceName& name) {
  if (!is_file_name(name.value)) refuse("'" + name.value + "' is not a valid disk name");
  if (hypervisor_.find(name)) {
    refuse(FailureKind::already_exists, "VM " + name.value + " still exists");
  }
  hypervisor_.block_jobs.release_disks(name, "a change of the disk");
}

Outcome LibvirtCompute::remove_disk(const InstanceName& name, Disposal disposal,
                                    const RetentionReason& reason) {
  return guarded([&] {
    require_no_domain(name);
    for (StorageDriver* driver : storage_.all()) driver->remove(name, disposal, reason);
    if (!test_driver_) keepers_.remove_leftovers(name);
    if (!test_driver_ && disposal == Disposal::erase) keepers_.forget_unsaved_variables(name);
    ssh_.forget(name);
    hypervisor_.pending.forget(name.value);
  });
}

Outcome LibvirtCompute::restore_disk(const InstanceName& name, const RestoreDisk& restore) {
  const Outcome unused = guarded([&] { require_no_domain(name); });
  return unused.ok() ? storage_.restore(name, restore) : unused;
}

Outcome LibvirtCompute::move_disk(const InstanceName& name, const MoveDisk& move) {
  return guarded([&] {
    require_no_domain(name);
    storage_.of(Disk::local).move(name, move);
  });
}

void LibvirtCompute::listen(std::function<void(VmEvent)> listener) {
  hypervisor_.events->listen(
      [&frozen = hypervisor_.frozen_guests, next = std::move(listener)](const VmEvent& event) {
        if (event.what == VmEvent::What::rebooted) frozen.note_reboot(event.instance);
        if (next) next(event);
      });
}

}  // namespace cierzo::libvirt
