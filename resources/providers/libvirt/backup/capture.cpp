#include "resources/providers/libvirt/backup/capture.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <iomanip>
#include <map>
#include <sstream>
#include <thread>
#include <utility>

#include "resources/common/script_output.hpp"
#include "resources/common/text.hpp"
#include "resources/domain_xml/backup.hpp"
#include "resources/model/spec.hpp"
#include "resources/os/child.hpp"
#include "resources/os/files.hpp"
#include "resources/providers/libvirt/backup/disk_readers.hpp"
#include "resources/providers/libvirt/guest/activity.hpp"
#include "resources/providers/libvirt/guest/agent_channel.hpp"
#include "resources/providers/libvirt/replication/block_graph.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo::libvirt {
namespace {

constexpr auto guest_command_poll = std::chrono::milliseconds(40);
constexpr auto guest_command_grace = std::chrono::seconds(10);
constexpr auto busy_guest_limit = std::chrono::seconds(10);  // A busy guest misses some pings.
// The start waits for systemd, which is slow on a busy host. The guest is not frozen yet.
constexpr auto watchdog_start_limit = std::chrono::seconds(90);
// How long a `post_backup` that cannot be run holds up a migration.
constexpr auto post_backup_wait_limit = std::chrono::minutes(2);
constexpr auto slow_freeze_shown_after = std::chrono::seconds(2);
// A guest is recorded as left frozen within this time after `freeze_limit`.
constexpr auto freeze_verdict_time = std::chrono::minutes(1);

// Reads the states of a capture. Its input ends if the agent dies, or leaves a thaw to it. The
// arguments are libvirt's URI, the VM's UUID, the marker and the scratch files. It waits for a busy
// guest until the VM ends, or an agent has dealt with the marker.
constexpr const char* watchdog_script = R"sh(echo ready
state=
while read -r line; do state=$line; done
exec >/dev/null 2>&1
uri=$1 vm=$2 marker=$3
shift 3
thaw() {
  written=$(stat -c %y "$marker") || return
  while [ "$(stat -c %y "$marker")" = "$written" ] && virsh -c "$uri" domid "$vm"; do
    case $(virsh -c "$uri" qemu-agent-command "$vm" '{"execute":"guest-fsfreeze-status"}') in
      *frozen*) virsh -c "$uri" domfsthaw "$vm" && return ;;
      *thawed*) return ;;
    esac
    sleep 1
  done
}
case $state in frozen | thawing) thaw & ;; esac
case $state in frozen | copying) virsh -c "$uri" domjobabort "$vm" ;; esac
rm -f -- "$@"
wait
)sh";

std::string script_error(const GuestCommand& command, const GuestProgress& end) {
  if (end.outcome.ok() && end.exit_code == 0) return {};
  return "the script " + command.log + " failed: " +
         (!end.outcome.ok() ? end.outcome.text
          : was_killed(end)
              ? "killed after " + format_duration(command.timeout)
              : "exit status " + std::to_string(end.exit_code) + ": " +
                    (end.last_lines.empty() ? "no output" : quote_output(brief(end.last_lines))));
}

}  // namespace

GuestProgress run_in_guest(GuestChannel& guests, const InstanceName& name,
                           const GuestCommand& command, const std::function<void()>& watch) {
  const auto began = std::chrono::steady_clock::now();
  GuestHandle handle;
  GuestProgress progress{guests.start_command(name, command, handle), false, 0, {}};
  while (progress.outcome.ok() && !progress.finished) {
    const auto took = std::chrono::steady_clock::now() - began;
    if (took > command.timeout + guest_command_grace)
      return {{FailureKind::timeout, "it still runs after its timeout; end it in the guest"},
              false,
              0,
              {}};
    std::this_thread::sleep_for(  // The guest does not announce the end of a command.
        std::clamp<Duration>(took / 8, guest_command_poll, 10 * guest_command_poll));
    watch();
    progress = guests.command_progress(name, handle);
  }
  return progress;
}

// What is left to undo in the VM with this UUID and ID. The job is always ended.
struct Capturer::Marker {
  std::string uuid;
  int id = 0;  // ProcessName::id
  bool thaw = false;
  std::vector<GuestCommand> scripts{};

  // The file has the scripts' secrets, and only root can read it.
  void write(const std::string& path) const {
    std::ostringstream out;
    out << uuid << ' ' << id << ' ' << thaw;
    for (const GuestCommand& command : scripts) {
      out << '\n'
          << command.log << ' ' << command.timeout.count() << ' ' << std::quoted(command.script);
      out << ' ' << command.environment.size();
      for (const auto& [key, value] : command.environment)
        out << ' ' << key << ' ' << std::quoted(value);
    }
    write_whole_file(path, out.str());
  }
  static Marker read(const std::string& path) {
    std::istringstream in(file_text(path));
    Marker marker;
    in >> marker.uuid >> marker.id >> marker.thaw;
    Duration::rep timeout = 0;
    std::size_t count = 0;
    for (GuestCommand command; in >> command.log >> timeout >> std::quoted(command.script) >> count;
         command = {}) {
      command.timeout = Duration(timeout);
      for (std::string key; count-- > 0 && in >> key;) in >> std::quoted(command.environment[key]);
      marker.scripts.push_back(command);
    }
    return marker;
  }
};

class Capturer::Capture final : public DiskCapture {
 public:
  Capture(Capturer& owner, const InstanceName& name, std::string directory, TaskControl& control,
          const char* what = "backup")
      : owner_(owner),
        hypervisor_(owner.hypervisor_),
        name_(name),
        directory_(std::move(directory)),
        control_(control),
        what_(what) {
    hypervisor_.block_jobs.register_backup(name_, control_, what);
  }
  ~Capture() override {
    readers_.clear();
    const bool is_undone = guarded([&] { owner_.undo(name_); }).ok();  // Or recover() tries again.
    if (!is_undone && marker_.thaw && watchdog_) leave_thaw_to_watchdog();
    watchdog_.reset();
    hypervisor_.block_jobs.unregister_backup(name_);
    for (const std::string& file : scratch_files_) (void)guarded([&] { remove_file(file); });
  }

  void begin(const Instance& instance, bool running, const BackupScripts& scripts,
             const ChangeTracking& tracking) {
    tracking_ = tracking;
    const auto domain = find_vm(running);
    // The VM may have been started with other settings than are declared now.
    Instance own = instance;
    if (domain) {
      own.disk = domain->metadata->disk;
      own.image = domain->metadata->spec.image;
    }
    const StorageDriver& storage = owner_.storage_.of(own.disk);
    const BackupSource source = storage.backup_source(own);
    if (domain) {
      begin_running(*domain, scripts, source.root_file);
    } else {
      for (const auto& [volume, path] : storage.files_of_stopped_vm(own))
        readers_[volume] = read_stopped_disk(volume, path, tracking_, control_);
      if (readers_.empty()) refuse(name_.value + " has neither a VM nor a disk on this host");
      frozen = true;
    }
    for (const auto& [volume, reader] : readers_) {
      disks.push_back(reader->disk);
      disks.back().identity = disk_identity(volume, reader->disk.identity, source);
    }
    disk_id = source.disk_id;
    shared_format = source.shared_format;
  }

  void run_with_guest_frozen(bool running, const BackupScripts& scripts,
                             const std::function<void(const DomainFound*)>& work) {
    const auto domain = find_vm(running);
    if (domain && !running) refuse(name_.value + " was started meanwhile; try again");
    frozen = !domain;
    if (domain) return with_guest_frozen(*domain, scripts, [&] { work(&*domain); });
    work(nullptr);
    control_.check();
  }

  void check() override {
    check_vm();
    require_free_space(directory_);
  }

  LayerMap find_data(const CapturedDisk& disk) override {
    return readers_.at(disk.volume)->find_data();
  }
  LayerMap find_changes(const CapturedDisk& disk) override {
    return readers_.at(disk.volume)->find_changes();
  }
  void read(const CapturedDisk& disk, std::uint64_t offset, std::span<char> buffer) override {
    const Outcome outcome = guarded([&] { readers_.at(disk.volume)->read(offset, buffer); });
    if (outcome.ok()) return;
    check();  // check() may know the cause.
    refuse("the disk could not be read to its end: " + outcome.text);
  }

 private:
  struct ReleaseSlot {
    void operator()(std::counting_semaphore<>* slots) const { slots->release(); }
  };

  // Throws if the task is canceled or the VM has ended.
  void check_vm() {
    control_.check();
    if (!marker_.uuid.empty() &&
        hypervisor_.processes.state({name_.value, marker_.uuid, marker_.id}) == ProcessState::dead)
      refuse(name_.value + " stopped during the " + what_);
  }

  // Undoes an earlier capture first. With `running`, it refuses if there is no VM.
  std::optional<DomainFound> find_vm(bool running) {
    owner_.undo(name_);
    auto domain = hypervisor_.find(name_);
    if (domain ? !domain->metadata || run_state(domain->handle) != RunState::running : running)
      refuse(name_.value + " is not running on this host");
    return domain;
  }

  void begin_running(const DomainFound& domain, const BackupScripts& scripts,
                     const std::string& root_file) {
    require_free_space(directory_);
    const BackupTargets targets = find_targets(domain, root_file);
    const std::string job = prepare_job(domain, targets);
    with_guest_frozen(domain, scripts, [&] {
      if (!BlockJobs::begin_backup(domain.handle.get(), job))
        hypervisor_.throw_last_libvirt_error(domain.connection,
                                             "starting the backup of " + name_.value);
    });
    // After an external snapshot, the job would read another file than the bitmaps describe.
    if (find_targets(domain, root_file) != targets)
      refuse("the disks of " + name_.value + " have changed during the backup");
  }

  // Runs the scripts around a freeze of the guest, and calls `work` during the freeze.
  void with_guest_frozen(const DomainFound& domain, const BackupScripts& scripts,
                         const std::function<void()>& work) {
    const bool is_left_frozen = hypervisor_.frozen_guests.find(domain.name).has_value();
    const bool stayed_frozen = is_left_frozen || scripts.stayed_frozen;
    const bool may_freeze = scripts.freeze && !stayed_frozen;
    if (!is_left_frozen && is_guest_frozen(domain) == true)
      refuse(name_.value + ": " + frozen_guest_error(name_));
    marker_ = {domain.name.uuid, domain.name.id};
    start_watchdog();
    const bool needs_guest = may_freeze || !scripts.before.empty() || !scripts.after.empty();
    const bool answers = needs_guest && await_guest(domain, may_freeze);
    // A guest whose agent dies during `pre_backup` must not be taken for a frozen one.
    const bool can_freeze = std::exchange(marker_.thaw, false);
    if (!answers && !scripts.before.empty())
      refuse(name_.value + ": its guest does not respond, so `pre_backup` cannot run");
    if (answers) marker_.scripts = scripts.after;
    marker_.write(owner_.marker_path(name_));
    for (const GuestCommand& script : scripts.before) run_script(script);
    if (can_freeze) take_freeze_slot();
    control_.check();
    // libvirt would wait 30 s for the other job, with the guest frozen.
    if (virDomainJobInfo other{}; virDomainGetJobInfo(domain.handle.get(), &other) != 0 ||
                                  other.type != VIR_DOMAIN_JOB_NONE) {
      refuse(name_.value + " is being migrated, or has another job of libvirt");
    }
    send_to_watchdog("copying\n");
    std::string why_not = stayed_frozen ? "its guest has stayed frozen before"
                          : !answers    ? "its guest does not respond"
                                        : "it has no QEMU guest agent";
    if (can_freeze) why_not = freeze(domain);
    // A failed freeze may have had some effect, so the guest is thawed before the capture.
    if (!why_not.empty()) (void)thaw(domain);
    control_.check();
    work();
    if (why_not.empty()) why_not = thaw(domain);
    frozen = why_not.empty();
    control_.check();
    if (!frozen && scripts.freeze) {
      control_.warn("the file systems of " + name_.value + " were not frozen (" + why_not +
                    "), so its " + what_ + " is like a disk after a power failure" +
                    (stayed_frozen ? ". " + stayed_frozen_advice(name_) : ""));
    }
    // A failure counts, because a lock that `pre_backup` took may have ended too early.
    for (const GuestCommand& script : marker_.scripts) run_script(script);
    marker_.scripts.clear();
    marker_.write(owner_.marker_path(name_));
  }

  void start_watchdog() {
    std::vector<std::string> words;
    // systemd would kill the watchdog together with the agent's unit.
    if (std::getenv("INVOCATION_ID") != nullptr && path_exists("/run/systemd/system")) {
      words = {"systemd-run", "--scope", "--quiet", "--collect",
               "--description=Cierzo backup of " + name_.value};
    }
    // systemd-run may expand variables in arguments, so the script is a file.
    const std::string file = directory_ + "/watchdog";
    write_whole_file(file, watchdog_script);
    words.insert(words.end(),
                 {"sh", file, owner_.config_.uri, marker_.uuid, owner_.marker_path(name_)});
    words.append_range(scratch_files_);
    watchdog_ = std::make_unique<Child>(words);
    const auto until = std::chrono::steady_clock::now() + watchdog_start_limit;
    std::array<char, 16> ready{};
    for (std::optional<std::size_t> count = 0; count.value_or(0) == 0;
         count = watchdog_->read(ready)) {
      control_.check();
      if (!count) refuse("the watchdog of the backup did not start: " + brief(watchdog_->errors()));
      if (std::chrono::steady_clock::now() > until) {
        refuse("the watchdog of the backup did not start within " +
               format_duration(watchdog_start_limit) + ". Check the load of this host");
      }
    }
  }

  // Returns whether the guest responds, and notes in the marker whether it can be frozen.
  bool await_guest(const DomainFound& domain, bool may_freeze) {
    const auto until = std::chrono::steady_clock::now() + busy_guest_limit;
    for (;; control_.pause(10 * guest_command_poll)) {
      const Outcome ping = owner_.guests_.ping(name_);
      if (ping.kind == FailureKind::frozen) refuse(name_.value + ": " + ping.text);
      if (ping.ok() && !may_freeze) return true;
      marker_.thaw = ping.ok() && is_guest_frozen(domain) == false;
      if (marker_.thaw || std::chrono::steady_clock::now() > until) return ping.ok();
    }
  }

  void run_script(const GuestCommand& script) {
    const std::string error = script_error(
        script, run_in_guest(owner_.guests_, name_, script, [this] { control_.check(); }));
    if (!error.empty()) refuse(name_.value + ": " + error);
  }

  BackupTargets find_targets(const DomainFound& domain, const std::string& root_file) {
    const Text xml(virDomainGetXMLDesc(domain.handle.get(), 0));
    if (!xml)
      hypervisor_.throw_last_libvirt_error(domain.connection, "reading the XML of " + name_.value);
    return backup_targets(xml.get(), *domain.metadata, root_file);
  }

  // A connection is only lent, so none is kept while the disks are read.
  DomainFound find_captured_vm() {
    auto found = hypervisor_.find(name_);
    if (!found || found->name.uuid != marker_.uuid || found->name.id != marker_.id)
      refuse(name_.value + " stopped during the " + what_);
    return std::move(*found);
  }

  // Adds the scratch files, the bitmaps and the readers, and returns the XML of the job. A bitmap
  // that begins before the job has every later write.
  std::string prepare_job(const DomainFound& domain, const BackupTargets& targets) {
    const std::string socket = private_directory(domain.handle.get()) + "/backup.sock";
    const Disk kind = domain.metadata->disk;
    const bool persistent = keeps_backup_bitmaps(kind);
    for (const auto& [volume, target] : targets) {
      virDomainBlockInfo info{};
      if (virDomainGetBlockInfo(domain.handle.get(), target.device.c_str(), &info, 0) != 0)
        hypervisor_.throw_last_libvirt_error(domain.connection,
                                             "reading the size of a disk of " + name_.value);
      scratch_files_.push_back(directory_ + scratch_file_suffix(target));
      create_qcow2(scratch_files_.back(), nullptr, info.capacity,
                   "a scratch file for the " + what_ + " of " + name_.value);
      const BitmapState previous =
          begin_tracking(domain.handle.get(), volume, target, tracking_, persistent);
      readers_[volume] = read_running_disk(
          {volume, target, info.capacity, socket, previous, [this] { return find_captured_vm(); }},
          tracking_, owner_.storage_.of(kind), control_);
    }
    is_marked = true;
    return backup_job_xml(targets, socket, directory_);
  }

  // Waits until fewer guests of this host are being frozen.
  void take_freeze_slot() {
    while (!owner_.freeze_slots_.try_acquire_for(10 * guest_command_poll)) check_vm();
    freeze_slot_.reset(&owner_.freeze_slots_);
  }

  // Calls Freezer::freeze() or thaw(), and shows a long wait as the step of the task.
  std::string await_freezer(decltype(&Freezer::freeze) call, const DomainFound& domain,
                            const std::string& verb) {
    const TaskControl::Progress before = control_.progress();
    const auto shown_from = std::chrono::steady_clock::now() + slow_freeze_shown_after;
    (void)owner_.allow_remaining_freeze_time(name_);
    std::string error = (owner_.freezer_.*call)(domain, [&] {
      check_vm();
      if (hypervisor_.frozen_guests.has_rebooted_since_freeze(name_))
        refuse(name_.value + " rebooted during the " + what_);
      if (owner_.allow_remaining_freeze_time(name_) <= Duration::zero()) refuse_unanswered(verb);
      if (std::chrono::steady_clock::now() > shown_from)
        control_.begin_step("waiting for the guest of " + name_.value + " to " + verb);
    });
    control_.begin_step(before.step, before.bytes);
    control_.set_done(before.done);
    return error;
  }

  // The status shows this error until the next backup, so it must not advise a reset.
  [[noreturn]] void refuse_unanswered(const std::string& verb) const {
    refuse("the guest of " + name_.value + " does not respond to a " + verb +
           ". To see whether it is still frozen, run: agentctl describe " + name_.value);
  }

  // The marker gets its time from the clock that measures its age, not from its file system's.
  void begin_freeze_time() const {
    std::error_code ignored;  // The time of its last write then counts.
    std::filesystem::last_write_time(owner_.marker_path(name_),
                                     std::filesystem::file_time_type::clock::now(), ignored);
  }

  // Returns why the guest is not frozen, or an empty string.
  std::string freeze(const DomainFound& domain) {
    hypervisor_.frozen_guests.note_freeze(name_);
    marker_.thaw = true;
    marker_.write(owner_.marker_path(name_));
    begin_freeze_time();
    send_to_watchdog("frozen\n");
    return await_freezer(&Freezer::freeze, domain, "freeze");
  }

  // Returns why the freeze may not have lasted until now, or an empty string.
  std::string thaw(const DomainFound& domain) {
    if (!marker_.thaw) return {};
    begin_freeze_time();
    std::string error = await_freezer(&Freezer::thaw, domain, "thaw");
    if (!error.empty() && !owner_.freezer_.try_thaw(domain)) refuse_unanswered("thaw");
    hypervisor_.frozen_guests.note_thaw(name_);
    freeze_slot_.reset();
    send_to_watchdog("copying\n");
    marker_.thaw = false;
    marker_.write(owner_.marker_path(name_));
    return error;
  }

  // A busy guest may freeze or thaw only after this agent was stopped.
  void leave_thaw_to_watchdog() {
    send_to_watchdog("thawing\n");
    watchdog_->close_input();
    std::thread([watchdog = std::shared_ptr<Child>(std::move(watchdog_))] {
      while (!watchdog->wait(freeze_limit)) {
      }
    }).detach();
  }

  void send_to_watchdog(std::string_view state) { (void)watchdog_->write(state); }

  Capturer& owner_;
  Hypervisor& hypervisor_;
  const InstanceName name_;
  const std::string directory_;
  TaskControl& control_;
  const std::string what_;  // "backup", "copy" or "snapshot"
  Marker marker_;           // The marker's UUID is empty for a stopped VM.
  ChangeTracking tracking_;
  std::map<std::string, std::unique_ptr<CapturedDiskReader>> readers_;  // By volume.
  std::vector<std::string> scratch_files_;
  std::unique_ptr<Child> watchdog_;
  std::unique_ptr<std::counting_semaphore<>, ReleaseSlot> freeze_slot_;
};

Capturer::Capturer(const LibvirtConfig& config, Hypervisor& hypervisor,
                   const StorageDrivers& storage, GuestChannel& guests)
    : config_(config),
      hypervisor_(hypervisor),
      storage_(storage),
      guests_(guests),
      markers_(config.state_directory + "/backup/captures") {
  hypervisor.block_jobs.set_unfinished_backup_check(
      [markers = markers_, &frozen = hypervisor.frozen_guests](const InstanceName& name) {
        if (std::ranges::count(frozen.list(), name) > 0) return true;
        const std::string path = markers + "/" + name.value;
        std::error_code error;
        const auto written = std::filesystem::last_write_time(path, error);
        if (error) return false;
        const Marker marker = Marker::read(path);
        const auto age = std::filesystem::file_time_type::clock::now() - written;
        return marker.thaw || (!marker.scripts.empty() && age < post_backup_wait_limit);
      });
}

std::string Capturer::marker_path(const InstanceName& name) const {
  return markers_ + "/" + name.value;
}

std::unique_ptr<DiskCapture> Capturer::capture(const Instance& instance, bool running,
                                               const BackupScripts& scripts,
                                               const ChangeTracking& tracking,
                                               const std::string& directory, TaskControl& control,
                                               const char* what) {
  make_qemu_directory(markers_);
  auto made = std::make_unique<Capture>(*this, instance.name, directory, control, what);
  made->begin(instance, running, scripts, tracking);
  return made;
}

bool Capturer::run_with_guest_frozen(const InstanceName& name, bool running,
                                     const BackupScripts& scripts, const std::string& directory,
                                     TaskControl& control,
                                     const std::function<void(const DomainFound*)>& work) {
  make_qemu_directory(markers_);
  Capture held(*this, name, directory, control, "snapshot");
  held.run_with_guest_frozen(running, scripts, work);
  return held.frozen;
}

void Capturer::undo(const InstanceName& name) {
  const std::string path = marker_path(name);
  if (!path_exists(path)) return;
  Marker marker = Marker::read(path);
  const auto domain = hypervisor_.find(name);
  if (domain && domain->name.uuid == marker.uuid && domain->name.id == marker.id) {
    // A thaw writes to the disks, which may need the space of the job, so neither waits for the
    // other.
    if (marker.thaw) (void)allow_remaining_freeze_time(name);
    const bool thawed = !marker.thaw || freezer_.try_thaw(*domain);
    const bool ended = BlockJobs::end_backup(domain->handle.get());
    const bool is_settled = thawed || thaw_or_record(*domain);
    if (is_settled) hypervisor_.frozen_guests.note_thaw(name);
    if (!is_settled || !ended)
      refuse("an earlier backup of " + name.value + " could not be ended yet");
    if (std::exchange(marker.thaw, false) && !marker.scripts.empty()) marker.write(path);
    for (const GuestCommand& script : marker.scripts) {
      if (hypervisor_.frozen_guests.find(domain->name))
        refuse(name.value + " has yet to run " + script.log + ", because its guest is frozen");
      const Outcome outcome = run_in_guest(guests_, name, script, [] {}).outcome;
      if (!outcome.ok()) refuse(name.value + " has yet to run " + script.log + ": " + outcome.text);
    }
  }
  hypervisor_.frozen_guests.note_thaw(name);
  remove_file(path);
}

Duration Capturer::allow_remaining_freeze_time(const InstanceName& name) {
  std::error_code error;
  const auto written = std::filesystem::last_write_time(marker_path(name), error);
  if (error) return Duration::zero();
  // The time in the file is in the future if the clock was set back.
  const auto age = std::chrono::abs(std::filesystem::file_time_type::clock::now() - written);
  const auto remaining = std::chrono::duration_cast<Duration>(freeze_limit - age);
  hypervisor_.frozen_guests.allow_freeze_for(name, remaining + freeze_verdict_time);
  return remaining;
}

// A guest is blamed only for the thaws that it misses while its VM runs and its storage works, and
// only once its agent has ended or has used up its time.
bool Capturer::thaw_or_record(const DomainFound& domain) {
  const InstanceName name{domain.name.domain};
  std::optional<std::chrono::steady_clock::time_point> until;
  std::uint64_t first_writes = 0;  // Any later write shows that the guest is not frozen.
  while (!hypervisor_.frozen_guests.has_rebooted_since_freeze(name) &&
         !hypervisor_.frozen_guests.find(domain.name)) {
    if (run_state(domain.handle) != RunState::running) return false;
    if (allow_remaining_freeze_time(name) > Duration::zero() && is_guest_agent_connected(domain))
      return false;
    const auto writes =
        read_guest_activity(hypervisor_, name).value_or(GuestActivity{}).disk_writes;
    if (!writes) return false;
    // The reading has waited for the end of a pause by the guard.
    if (!until) {
      until = std::chrono::steady_clock::now() + busy_guest_limit;
      first_writes = *writes;
    }
    if (std::chrono::steady_clock::now() > *until) {
      hypervisor_.frozen_guests.add(domain.name, first_writes);
      hypervisor_.events->emit(VmEvent::What::left_frozen_changed, name.value);
      break;
    }
    if (freezer_.try_thaw(domain)) break;
    std::this_thread::sleep_for(10 * guest_command_poll);  // A missing guest agent fails at once.
  }
  return true;
}

void Capturer::thaw_recorded_guest(const InstanceName& name) {
  const auto domain = hypervisor_.find(name);
  if (domain && hypervisor_.frozen_guests.find(domain->name) && !freezer_.try_thaw(*domain)) return;
  hypervisor_.frozen_guests.remove(name);
  hypervisor_.events->emit(VmEvent::What::left_frozen_changed, name.value);
}

void Capturer::recover() {
  for (const std::filesystem::path& marker : try_list_directory(markers_)) {
    if (marker.has_extension()) continue;
    TaskControl control;
    // The constructor refuses a capture that is in progress, and the destructor does the work.
    (void)guarded([&] {
      const Capture leftover(*this, {marker.filename().string()}, {}, control,
                             BlockJobs::backup_cleanup);
    });
  }
  for (const InstanceName& name : hypervisor_.frozen_guests.list())
    (void)guarded([&] { thaw_recorded_guest(name); });
}

}  // namespace cierzo::libvirt
