#include "resources/providers/libvirt/migration.hpp"

#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <sstream>
#include <thread>
#include <utility>

#include "resources/domain_xml/devices/padding.hpp"
#include "resources/domain_xml/migration.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/providers/libvirt/backup/bitmaps.hpp"
#include "resources/providers/libvirt/backup/departure.hpp"
#include "resources/providers/libvirt/compute.hpp"
#include "resources/providers/libvirt/convergence.hpp"
#include "resources/providers/libvirt/host_uuid_relay.hpp"
#include "resources/providers/libvirt/replication/monitor.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"

namespace cierzo::libvirt {
namespace {

using namespace std::chrono_literals;
using std::chrono::steady_clock;

constexpr auto progress_interval = 1s;
constexpr auto end_limit = 5s;
constexpr auto migration_result_kept_for = 24h;
constexpr unsigned long sockets_since = 6'008'000;   // The first to migrate over Unix sockets.
constexpr unsigned long long monitor_wait_ms = 300;  // A longer wait holds up the guest's devices.
constexpr const char* too_busy_text =
    "the guest changes its memory faster than the link can copy it; try again when it is less busy";

struct Destination {
  Processor processor;
  std::string domain;
};

std::string own_host_uuid(const Connection& connection) {
  const Text capabilities(virConnectGetCapabilities(connection.get()));
  if (!capabilities) refuse("cannot determine the host's UUID: " + last_error().text);
  return read_host_uuid(capabilities.get());
}

// The destination lists its UUID among its CPU flags, where every release ignores a further word.
std::string host_uuid_flag(const std::string& uuid) { return "host-uuid=" + uuid; }

// Describes the destination to the source: its CPU, its UUID, and the domain's XML there.
std::string describe_destination(const std::string& domain_xml, const Connection& connection) {
  const Processor processor = host_processor();
  std::string flags = host_uuid_flag(own_host_uuid(connection)) + " ";
  for (const std::string& flag : processor.flags) flags += flag + " ";
  return processor.kind + "\n" + flags + "\n" + domain_xml;
}

Destination read_destination(const std::string& destination) {
  std::istringstream in(destination);
  Destination arrival;
  std::string flags;
  std::getline(in, arrival.processor.kind);
  std::getline(in, flags);
  std::istringstream words(flags);
  for (std::string word; words >> word;) arrival.processor.flags.insert(word);
  arrival.domain.assign(std::istreambuf_iterator<char>(in), {});
  return arrival;
}

void check_processor(const Processor& destination) {
  const Processor here = host_processor();
  if (here.kind != destination.kind) {
    refuse("the VM uses host-passthrough, and the destination's CPU (" + destination.kind +
           ") differs from the source's (" + here.kind + ")");
  }
  for (const std::string& flag : here.flags) {
    if (!destination.flags.contains(flag)) {
      refuse("the VM uses host-passthrough, and the destination's CPU lacks the flag " + flag);
    }
  }
}

// Asks the process, which is older than the installed QEMU after an upgrade of the host.
unsigned long read_qemu_version(virDomainPtr domain) {
  const Json version = call_monitor(domain, "query-version").value("qemu", Json::object());
  return version.value("major", 0UL) * 1'000'000 + version.value("minor", 0UL) * 1'000;
}

// True only if libvirt confirms it. After any other error the domain may still exist.
bool is_gone(virDomainPtr domain) {
  int state = 0;
  return virDomainGetState(domain, &state, nullptr, 0) != 0 &&
         last_error().code == VIR_ERR_NO_DOMAIN;
}

// libvirt reports a broken tunnel as an internal error of its RPC client.
std::string explain_failed_migration(const Connection& connection) {
  const bool is_rpc_error = virGetLastErrorDomain() == VIR_FROM_RPC;
  const std::string text = last_error().text;
  if (text.contains("migrate guest to the same host")) {
    return "libvirt has the same host UUID on both hosts (" + text +
           "); upgrade Cierzo on the destination, or " + host_uuid_advice;
  }
  if (!is_rpc_error || virConnectIsAlive(connection.get()) != 1) return text;
  return "the connection to the destination was lost (" + text +
         "); check that host and the network";
}

void chown_to_qemu(const std::string& path, const Connection& connection) {
  const Text capabilities(virConnectGetCapabilities(connection.get()));
  if (!capabilities) refuse("cannot determine QEMU's user: " + last_error().text);
  const QemuUser to = qemu_user(capabilities.get());
  if (::chown(path.c_str(), to.user, to.group) != 0)
    refuse("cannot make QEMU's user the owner of " + path);
}

// After a failure, the previous value applies.
void set_downtime(virDomainPtr domain, const Convergence& convergence) {
  const auto ms = static_cast<unsigned long long>(convergence.downtime().count());
  virDomainMigrateSetMaxDowntime(domain, ms, 0);
}

// A figure that libvirt does not have is 0.
struct MigrationFigures {
  unsigned long long bytes = 0, done = 0;
  Convergence::Sample memory;
};

MigrationFigures read_migration_figures(virDomainPtr domain) {
  MigrationFigures job;
  virTypedParameterPtr list = nullptr;
  int type = 0, count = 0;
  if (virDomainGetJobStats(domain, &type, &list, &count, 0) != 0) return job;
  const auto figure = [&](const char* name) {
    unsigned long long value = 0;
    virTypedParamsGetULLong(list, count, name, &value);
    return value;
  };
  job.bytes = figure(VIR_DOMAIN_JOB_DATA_TOTAL);
  job.done = figure(VIR_DOMAIN_JOB_DATA_PROCESSED);
  job.memory.syncs = figure(VIR_DOMAIN_JOB_MEMORY_ITERATION);
  job.memory.sent_bytes = figure(VIR_DOMAIN_JOB_MEMORY_PROCESSED);
  job.memory.remaining_bytes = figure(VIR_DOMAIN_JOB_MEMORY_REMAINING);
  virTypedParamsGetInt(list, count, VIR_DOMAIN_JOB_AUTO_CONVERGE_THROTTLE,
                       &job.memory.throttle_percent);
  virTypedParamsFree(list, count);
  return job;
}

class Parameters {
 public:
  Parameters() = default;
  Parameters(const Parameters&) = delete;
  Parameters& operator=(const Parameters&) = delete;
  ~Parameters() { virTypedParamsFree(list_, count_); }
  void add(const char* name, const std::string& value) {
    if (virTypedParamsAddString(&list_, &count_, &capacity_, name, value.c_str()) != 0) {
      refuse(last_error().text);
    }
  }
  [[nodiscard]] virTypedParameterPtr list() const { return list_; }
  [[nodiscard]] unsigned count() const { return static_cast<unsigned>(count_); }

 private:
  virTypedParameterPtr list_ = nullptr;
  int count_ = 0, capacity_ = 0;
};

}  // namespace

struct Migrations::Run {
  std::mutex mutex;
  std::condition_variable changed;
  MigrationProgress progress;
  Convergence convergence;
  steady_clock::time_point asked{}, ended{};
  bool over = false;
  bool is_live = true;  // Otherwise the VM is paused, at the latest when its disks are copied.
};

Migrations::~Migrations() {
  // The tunnels are closed by now, which ends the migrations.
  const auto until = steady_clock::now() + end_limit;
  for (const auto& [name, run] : runs_) {
    std::unique_lock lock(run->mutex);
    run->changed.wait_until(lock, until, [&over = run->over] { return over; });
  }
}

void Migrations::begin(DomainFound migrating, const MigrationSockets& sockets,
                       const std::string& destination, const LeavingDisk& disk) {
  const std::string name = migrating.name.domain;
  const std::lock_guard lock(mutex_);
  if (const auto last = runs_.find(name); last != runs_.end()) {
    const std::lock_guard run_lock(last->second->mutex);
    if (!last->second->over) {
      refuse(FailureKind::already_exists, name + " is already being migrated");
    }
  }
  const Text xml(virDomainGetXMLDesc(migrating.handle.get(),
                                     VIR_DOMAIN_XML_MIGRATABLE | VIR_DOMAIN_XML_SECURE));
  if (!xml) refuse("cannot read the VM's XML: " + last_error().text);
  const Destination arrival = read_destination(destination);
  if (uses_host_passthrough(xml.get())) check_processor(arrival.processor);

  auto parameters = std::make_shared<Parameters>();
  auto run = std::make_shared<Run>();
  run->is_live = run_state(migrating.handle) != RunState::paused &&
                 !loses_writes_in_live_migration(
                     xml.get(), [&] { return read_qemu_version(migrating.handle.get()); });
  unsigned flags = VIR_MIGRATE_PEER2PEER | VIR_MIGRATE_PAUSED;
  // Auto-converge throttles a guest that dirties memory faster than the network can copy it.
  if (run->is_live) flags |= VIR_MIGRATE_LIVE | VIR_MIGRATE_AUTO_CONVERGE;
  parameters->add(
      VIR_MIGRATE_PARAM_DEST_XML,
      migrated_xml(xml.get(), arrival.domain, disk.id, disk.departure ? disk.departure->mark : ""));
  parameters->add(VIR_MIGRATE_PARAM_URI, "unix://" + sockets.memory);
  // libvirt cannot know that the two files are equal. A write that the replica has failed pauses
  // the VM, and the `detach` that follows must not have to wait for the migration.
  if (disk.is_replicated) flags |= VIR_MIGRATE_UNSAFE | VIR_MIGRATE_ABORT_ON_ERROR;
  if (!disk.path.empty() && !disk.is_replicated) {
    const std::string target = disk_target(xml.get(), disk.path);
    if (target.empty()) refuse("the VM does not use the disk " + disk.path);
    // A copy in the background never catches up with a guest that writes faster than the link.
    flags |= VIR_MIGRATE_NON_SHARED_INC | VIR_MIGRATE_NON_SHARED_SYNCHRONOUS_WRITES;
    parameters->add(VIR_MIGRATE_PARAM_MIGRATE_DISKS, target);
    for (const auto& [volume, settings] : migrating.metadata->volumes) {
      const std::string device = volume_target(xml.get(), volume, settings);
      if (device.empty()) refuse("the volume " + volume + " was detached from the VM");
      parameters->add(VIR_MIGRATE_PARAM_MIGRATE_DISKS, device);
    }
    parameters->add(VIR_MIGRATE_PARAM_DISKS_URI, "unix://" + sockets.disks);
    chown_to_qemu(sockets.disks, migrating.connection);  // QEMU connects to this socket itself.
  }
  set_downtime(migrating.handle.get(), run->convergence);

  std::erase_if(runs_, [](const auto& entry) {
    Run& earlier = *entry.second;
    const std::lock_guard run_lock(earlier.mutex);
    return earlier.over && steady_clock::now() - earlier.ended > migration_result_kept_for;
  });
  std::string socket = disk.departure ? disk.departure->socket : sockets.hypervisor;
  std::shared_ptr<HostUuidRelay> relay;
  if (const std::string uuid = own_host_uuid(migrating.connection);
      arrival.processor.flags.contains(host_uuid_flag(uuid))) {
    relay = std::make_shared<HostUuidRelay>(socket, uuid);
    socket = relay->socket;
  }
  runs_[name] = run;
  // A migration takes minutes, so it gets its own thread. The call ends if libvirtd dies.
  std::thread([run, connection = migrating.connection,
               handle = std::shared_ptr<virDomain>(std::move(migrating.handle)), parameters, flags,
               name, departure = disk.departure, relay,
               to = "qemu+unix:///system?socket=" + socket] {
    const bool left = virDomainMigrateToURI3(handle.get(), to.c_str(), parameters->list(),
                                             parameters->count(), flags) == 0;
    const std::string error = left ? "" : explain_failed_migration(connection);
    // libvirt may leave a paused domain behind. The destination has the complete VM, so destroy it.
    if (left) virDomainDestroy(handle.get());
    const bool gone = left && is_gone(handle.get());
    const std::lock_guard run_lock(run->mutex);
    run->over = true;
    run->ended = steady_clock::now();
    run->progress.finished = gone;
    if (gone && departure) run->progress.departed = departure->result();
    if (!left) {
      run->progress.outcome = {FailureKind::other,
                               run->convergence.cannot_converge() ? too_busy_text : error};
    }
    if (left && !gone) {
      run->progress.outcome = {FailureKind::other,
                               name + " was migrated, but could not be removed from the source"};
    }
    run->changed.notify_all();
  }).detach();
}

bool Migrations::is_running(const InstanceName& name) {
  const std::lock_guard lock(mutex_);
  const auto found = runs_.find(name.value);
  if (found == runs_.end()) return false;
  const std::lock_guard run_lock(found->second->mutex);
  return !found->second->over;
}

MigrationProgress Migrations::progress(Link& link, const InstanceName& name) {
  std::shared_ptr<Run> run;
  {
    const std::lock_guard lock(mutex_);
    const auto found = runs_.find(name.value);
    if (found == runs_.end()) {
      return {{FailureKind::not_found, "no migration of this VM was started"}, false, 0, 0};
    }
    run = found->second;
  }
  const auto now = steady_clock::now();
  std::unique_lock run_lock(run->mutex);
  // The changes are large, so they are not kept for a second call.
  if (run->over)
    return std::exchange(run->progress, {run->progress.outcome, run->progress.finished});
  if (now - run->asked < progress_interval) return run->progress;
  run->asked = now;
  const Convergence convergence = run->convergence;
  run_lock.unlock();
  MigrationFigures job;
  bool holds_vm = false;
  (void)guarded([&] {  // The migration's thread reports the loss of libvirtd.
    const auto connection = link.get();
    const Domain domain(virDomainLookupByName(connection.get(), name.value.c_str()));
    if (!domain) return;
    // QEMU connects to the destination's disks in its main loop, which then serves neither its
    // monitor nor the guest's devices. The job's figures need the monitor too.
    const bool hangs = monitor_hangs(domain, monitor_wait_ms);
    if (!hangs) job = read_migration_figures(domain.get());
    holds_vm = hangs || run_state(domain) == RunState::paused;
    if (holds_vm || job.memory.throttle_percent == 0) return;
    set_downtime(domain.get(), convergence);
    if (convergence.cannot_converge()) virDomainAbortJob(domain.get());
  });
  run_lock.lock();
  run->convergence.observe(job.memory);
  // The planned pause lasts as long as the copy advances.
  const bool is_planned = !run->is_live && job.done > run->progress.done;
  run->progress.holds_vm = holds_vm && !is_planned;
  if (job.bytes > 0) {
    run->progress.bytes = job.bytes;
    run->progress.done = job.done;
  }
  return run->progress;
}

std::string read_arrived_metadata(const DomainFound& domain) {
  int state = 0, reason = 0;
  const bool known = virDomainGetState(domain.handle.get(), &state, &reason, 0) == 0;
  if (!known || is_incoming_migration(state, reason))
    refuse(domain.name.domain + " has not finished migrating");
  const Text metadata(
      virDomainGetMetadata(domain.handle.get(), VIR_DOMAIN_METADATA_ELEMENT, metadata_uri, 0));
  if (!metadata)
    refuse("cannot read the metadata of " + domain.name.domain + ": " + last_error().text);
  return metadata.get();
}

Outcome LibvirtMigration::prepare_incoming_migration(const StartVm& like, std::uint64_t disk_bytes,
                                                     std::uint64_t replica,
                                                     std::string& destination) {
  return guarded([&] {
    const Instance& instance = like.instance;
    const auto connection = hypervisor_.link.get();
    if (!is_file_name(instance.name.value) || hypervisor_.find(instance.name, connection)) {
      refuse(FailureKind::already_exists, "a VM named " + instance.name.value + " already exists");
    }
    if (instance.access == GuestAccess::ssh) {
      refuse("VMs with `channel: ssh` cannot be live-migrated: only the source can log in");
    }
    StorageDriver& storage = storage_.of(instance.disk);
    const auto image = storage.image_to_start(instance);
    compute_.standbys().remove(instance.name);
    storage.prepare_incoming_migration(instance, image, disk_bytes);
    if (storage_traits(instance.disk).replicated)
      replicas_.lend_files_to_migration(instance, replica);
    provide_socket_directory(directory_, connection);
    destination = describe_destination(compute_.prepare_domain(like, image), connection);
  });
}

// The migration sends only the blocks that the source has written, so the files must be empty again
// afterward. A snapshot of their first state brings that about.
Outcome LibvirtMigration::copy_snapshots(const InstanceName& name, HostId from,
                                         const std::set<std::string>& ids, TaskControl& control) {
  return guarded([&] {
    if (!disks_.has_incoming_migration(name) || hypervisor_.find(name))
      refuse("this host does not expect " + name.value);
    const std::string empty = "empty";
    const VolumePaths files = disks_.files(name);
    for (const auto& [volume, path] : files) create_snapshot(path, empty);
    replicas_.remote_snapshots.copy(from, name, ids, files, control);
    for (const auto& [volume, path] : files) {
      apply_snapshot(path, empty);
      delete_snapshot(path, empty);
    }
  });
}

Outcome LibvirtMigration::disk_size(const InstanceName& name, std::uint64_t& bytes) {
  return guarded([&] {
    bytes = 0;
    for (const StorageDriver* driver : storage_.all()) bytes += driver->migrated_disk_size(name);
  });
}

Outcome LibvirtMigration::migrate(const InstanceName& name, const Incarnation& incarnation,
                                  const MigrationSockets& sockets, const std::string& destination) {
  return guarded([&] {
    hypervisor_.frozen_guests.require_no_freeze(name);
    auto found = hypervisor_.must_find(name, incarnation);
    if (virDomainSnapshotNum(found.handle.get(), 0) > 0) {
      refuse(
          "a VM with snapshots cannot be live-migrated; remove each with: virsh snapshot-delete "
          "--metadata " +
          name.value + " NAME");
    }
    const StorageDriver& storage = storage_.of(found.metadata->disk);
    const StorageTraits traits = storage_traits(found.metadata->disk);
    std::shared_ptr<Departure> departure;
    (void)guarded([&] {  // Without it, the next backup is full.
      if (!has_backup_bitmaps(found.handle.get())) return;
      departure = std::make_shared<Departure>(hypervisor_.must_find(name, incarnation), storage,
                                              sockets.hypervisor);
    });
    hypervisor_.block_jobs.begin_migration(
        std::move(found), sockets, destination,
        {traits.copied_on_migration ? storage.migrated_disk_path(name) : "", storage.disk_id(name),
         traits.replicated, departure});
  });
}

MigrationProgress LibvirtMigration::progress(const InstanceName& name) {
  return hypervisor_.block_jobs.migration_progress(hypervisor_.link, name);
}

void LibvirtMigration::abort(const InstanceName& name) {
  (void)guarded([&] {
    const auto found = hypervisor_.find(name);
    if (found && found->metadata) virDomainAbortJob(found->handle.get());
  });
}

void provide_socket_directory(const std::string& path, const Connection& connection) {
  make_qemu_directory(path);
  chown_to_qemu(path, connection);
}

std::string migration_problem(const Connection& connection) {
  unsigned long version = 0;
  if (virConnectGetLibVersion(connection.get(), &version) == 0 && version >= sockets_since)
    return {};
  return "libvirt is older than 6.8";
}

}  // namespace cierzo::libvirt
