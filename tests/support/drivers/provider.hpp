// An in-memory host with all of its drivers, for tests. It is deterministic, and has no thread or
// clock of its own.
//
// Guests boot, respond, and remember their configuration until the next boot. No shell runs: the
// fake reads a script's purpose from its first line (scripts.hpp) and simulates its effect.
#pragma once
#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "resources/common/mutation.hpp"
#include "resources/guest/scripts.hpp"
#include "resources/providers/check_probe.hpp"
#include "resources/providers/disk_watch.hpp"
#include "resources/providers/drivers.hpp"
#include "resources/providers/space_watch.hpp"
#include "tests/support/drivers/disks.hpp"
#include "tests/support/drivers/images.hpp"
#include "tests/support/drivers/script_purpose.hpp"

namespace cierzo {

struct ScriptResult {
  int exit_code = 0;
  std::string output;
  Duration takes = std::chrono::milliseconds(100);  // Past the timeout it exits with 137.
  // Counters that it prints before `output`, and by how much each grows per second.
  std::map<std::string, double> counters{};
};

class FakeMigration;
class FakeProvider;
class FakeReplication;
class FakeSnapshots;

struct FakeConfig {
  std::map<std::string, std::string> images = {{"mini.qcow2", "1"}};  // Name or path -> digest.
  std::uint64_t image_bytes = 64ULL * 1024 * 1024;                    // The size of each image.
  std::uint64_t memory_total_kib = 16ULL * 1024 * 1024;
  int cpus_total = 16;
  Duration boot = std::chrono::seconds(3);      // From run() until the guest agent responds.
  Duration shutdown = std::chrono::seconds(1);  // From shutdown() until the VM is gone.
  Duration migration = std::chrono::seconds(4);
  // Resolves MigrationSockets::hypervisor to the destination, or to null if the tunnel is broken.
  // If empty, there is no live migration. If set, use one thread only, because hosts call each
  // other.
  std::function<FakeProvider*(const std::string& tunnel)> reach{};
  Duration replica_sync = std::chrono::seconds(2);  // The time that a copy to a replica takes.
  std::optional<Duration> catch_up{};  // The same for an earlier copy; by default a twentieth.
  // Resolves the address of a replica's host, or returns null if no packet gets through. If empty,
  // the host does not replicate. If set, use one thread only.
  std::function<FakeProvider*(const std::string& address)> reach_replica{};
  // Makes the driver for `disk_mode: rbd` at each boot. Without it, such disks hold no data.
  std::function<std::unique_ptr<StorageDriver>(StorageDriver& files)> make_pool_driver{};
  // Opens the disks of that driver as QEMU would. The VM keeps the result for as long as it exists.
  std::function<std::shared_ptr<void>(const RootDisk& disk)> open_pooled{};
  // The driver breaks these clauses of rule 25 (disk replication).
  Mutations mutations{};
  bool takes_snapshots = false;  // If set, use one thread only.
};

class FakeProvider : public ComputeDriver,
                     public GuestChannel,
                     private CheckProbe,
                     private Console,
                     private DiskWatch,
                     private SpaceWatch,
                     private HostStorage {
 public:
  FakeProvider(FakeConfig config, std::function<Time()> now);
  ~FakeProvider() override;

  [[nodiscard]] HostDrivers drivers();
  [[nodiscard]] FakeImageStore& image_store() { return images_; }
  // The next two bypass the mutex, so they are only for tests with one thread.
  [[nodiscard]] FakeDisks& disks() { return disks_; }
  [[nodiscard]] StorageDriver& driver_of(Disk kind);
  [[nodiscard]] FakeSnapshots& snapshots();
  [[nodiscard]] FakeReplication& replication() const { return *replication_; }

  // ---- The drivers. Each call first advances the host to the current time.
  [[nodiscard]] HostPoll poll() override;
  [[nodiscard]] Outcome create(const StartVm& start) override;
  [[nodiscard]] Outcome start_standby(const StartStandby& start) override;
  [[nodiscard]] Outcome stop_standby(const InstanceName& name,
                                     const Incarnation& incarnation) override;
  [[nodiscard]] Outcome find_process(const InstanceName& name, const Incarnation& incarnation,
                                     HypervisorProcess& found) override;
  [[nodiscard]] Outcome run(const InstanceName& name, const Incarnation& incarnation) override;
  [[nodiscard]] Outcome suspend(const InstanceName& name, const Incarnation& incarnation) override;
  [[nodiscard]] Outcome renew(const InstanceName& name, const Resume& resume) override;
  [[nodiscard]] Outcome set_clock(const InstanceName& name) override;
  [[nodiscard]] Outcome shutdown(const InstanceName& name, const Incarnation& incarnation) override;
  [[nodiscard]] Outcome destroy(const InstanceName& name, const Incarnation& incarnation) override;
  [[nodiscard]] Outcome reset(const InstanceName& name, const Incarnation& incarnation) override;
  [[nodiscard]] Outcome reboot(const InstanceName& name, const Incarnation& incarnation) override;
  [[nodiscard]] Outcome note_reset(const InstanceName& name, const ResetVm& reset) override;
  [[nodiscard]] Outcome resize(const InstanceName& name, const ResizeVm& sizes) override;
  [[nodiscard]] std::optional<GuestActivity> read_activity(const InstanceName& name) override;
  void check_disk_access(const InstanceName& /*name*/) override {}
  void press_wake_key(const InstanceName& /*name*/) override {}
  [[nodiscard]] Outcome mark_booted(const InstanceName& name, const Incarnation& incarnation,
                                    bool booted) override;
  // The fake has no originals of imported VMs, packet filter or requirements.
  [[nodiscard]] std::vector<OriginalVm> lock_originals_of_imported_vms(
      const std::vector<std::string>& uuids) override {
    std::vector<OriginalVm> absent;
    for (const std::string& uuid : uuids) absent.push_back({uuid});
    return absent;
  }
  std::optional<ClaimedAddresses> read_guest_addresses(const InstanceName&) override { return {}; }
  void set_protected_host_addresses(const ProtectedHosts&) override {}
  Outcome pin_address(const InstanceName& name, const Incarnation& incarnation,
                      const std::string& address) override;
  RequirementAnswer check_requirement(const Requirement&) override { return {}; }
  [[nodiscard]] Outcome remove_disk(const InstanceName& name, Disposal disposal,
                                    const RetentionReason& reason) override;
  [[nodiscard]] Outcome restore_disk(const InstanceName& name, const RestoreDisk& restore) override;
  [[nodiscard]] Outcome move_disk(const InstanceName& name, const MoveDisk& move) override;
  [[nodiscard]] Outcome ping(const InstanceName& name) override;
  [[nodiscard]] Outcome start_command(const InstanceName& name, const GuestCommand& command,
                                      GuestHandle& handle) override;
  [[nodiscard]] GuestProgress command_progress(const InstanceName& name,
                                               const GuestHandle& handle) override;
  [[nodiscard]] ConsoleText read_log(const InstanceName& name,
                                     std::optional<std::uint64_t> from) override;
  [[nodiscard]] Outcome open(const ConsoleName& console, bool take) override;
  // Echoes what is typed.
  [[nodiscard]] Outcome exchange(const ConsoleName& console, const std::string& input,
                                 std::string* output) override;
  void close(const ConsoleName& console) override;
  void listen(std::function<void(VmEvent)> listener) override;

  // ---- Fault injection, from any thread

  // Advances the host to the current time and delivers its events.
  void tick();

  // Makes the next `times` calls of that name ("create", "start_command", ...) fail without effect.
  // With "hand_over", a migration completes on the destination, but the source misses the
  // acknowledgment and keeps the VM running. With "take_over", a standby fails after its root
  // disk has become the instance's, and the VM is booted.
  void fail_next(const std::string& call, Outcome outcome, int times);
  void forget_failures();  // Cancels the pending failures of fail_next().

  void set_hypervisor_answers(bool answers);  // If false, every call is `unreachable`.
  void set_disk_full(bool is);                // If true, no disk can be created.
  void lose_disks();                          // Deletes all disks. Call lose_power() first.
  void lose_power();                          // Ends all VMs without events; disks stay.
  // While the disk hangs, no write completes, a fenced VM does not end, and calls fail. Polls fail
  // only `with_polls`.
  void set_disk_hangs(bool is, bool with_polls);
  // Sets the latency that the disk probe measures. From a second, the VMs that depend on the disk
  // report that their writes wait. No write is really delayed.
  void set_disk_latency(Duration latency) { disk_latency_ = latency; }
  // Sets the space that is free without retained disks.
  void set_free_space(std::uint64_t bytes);
  // Leaves this much space, while running VMs and served replicas grow beyond their reservations.
  // With 0 nothing can grow. None ends the shortage.
  void set_space_left(std::optional<std::uint64_t> bytes);
  // Sets the identity of the storage at an external disk's source. By default all hosts share it.
  void set_storage(const std::string& source, const std::string& identity);
  void set_ceph_answers(bool answers);
  void set_clock_error(std::int64_t seconds);  // For the dates of retained disks.
  void add_foreign_vm(std::uint64_t memory_kib, int vcpus);
  void set_name_taken(const InstanceName& name, bool is);  // By a foreign VM.
  void set_platform(HostPlatform platform);                // By default it is unknown.

  // The faults of a guest, crash() and pause() also strike a standby.
  void crash(const InstanceName& name);         // Kills the VM's process.
  void pause(const InstanceName& name);         // Pauses its CPUs, like `virsh suspend`.
  void reboot_guest(const InstanceName& name);  // From inside; the guest's state is lost.
  void set_guest_silent(const InstanceName& name, bool is);  // Its guest agent hangs.
  void set_lacks_shell(const InstanceName& name, bool is);   // Its guest agent refuses commands.
  void set_frozen(const InstanceName& name, bool is);        // As for a backup.
  // Until its next boot, its agent hangs in a freeze. With `writes`, a disk is still written to.
  void leave_frozen(const InstanceName& name, bool writes);
  // Sets the reply to the checks from the host of a guest that has booted. They pass by default.
  void set_check_reply(const InstanceName& name, CheckReply reply);
  void set_check_loss(const InstanceName& name, CheckLoss loss);
  // Sets what read_activity() finds. A busy disk has a further request at each call.
  void set_storage_stalled(const InstanceName& name, bool is);
  void set_disk_busy(const InstanceName& name, bool is);
  void hang_guest(const InstanceName& name);  // Nothing in it answers until its next boot.
  void set_ignores_shutdown(const InstanceName& name, bool is);
  void set_disk_fails(const InstanceName& name, bool is);  // It pauses again on each run().
  void roll_back_disk(const InstanceName& name);           // It loses the later half of its writes.

  // Send SIGSTOP or SIGCONT, and SIGKILL. They have no effect if the process has ended.
  void set_stopped(const InstanceName& name, const HypervisorProcess& process, bool is);
  void kill(const InstanceName& name, const HypervisorProcess& process);

  // Sets the result of a role's scripts in one instance or, with an empty name, in all. Scripts
  // succeed by default. A successful start prints its outputs as KEY=VALUE lines.
  void set_script(const InstanceName& name, ScriptPurpose::Kind kind, const RoleName& role,
                  ScriptResult result);

  // ---- For assertions: one line for each call that reached the host, such as "create
  // web-server-1"
  [[nodiscard]] std::vector<std::string> calls() const;

  // ---- The true state, for checkers. It is available even when the hypervisor does not respond.
  struct VmSnapshot {
    Incarnation incarnation;
    HypervisorProcess process;
    bool runs = false;       // Neither its CPUs are paused nor its process is stopped.
    bool new_disk = false;   // Its metadata says that it started on a new disk.
    std::uint64_t disk = 0;  // The number of its disk; 0 for a shared disk.
    Arrival arrival = Arrival::no;
    bool source_kept_running = false;     // It was migrated here, but also ran on at the source.
    bool on_replica = false;              // Its disk is a promoted replica.
    bool stalled = false;                 // A write waits for its replica.
    std::set<std::uint64_t> attached{};   // The generations of the replicas that it is attached to.
    std::shared_ptr<void> pool_client{};  // From FakeConfig::open_pooled.
  };
  [[nodiscard]] std::map<InstanceName, VmSnapshot> vms() const;
  // Returns the IP address and the MAC address of a VM in vms() that has the short form.
  [[nodiscard]] std::vector<std::string> addresses(const InstanceName& name) const;
  // vms() has no standby, because none has an address or a volume. One that runs is `booting`.
  [[nodiscard]] std::vector<Standby> standbys() const;
  // The number of each instance's disk, without the disks of incomplete migrations.
  [[nodiscard]] std::map<InstanceName, std::uint64_t> overlays() const;
  // The application's data on an instance's disk, as a list of writes. A write goes to the disk of
  // a VM whose CPUs run, and returns false if there is none. Data moves with a live migration.
  // It also returns false if it hangs or fails on the replica. A write survives a power cut once it
  // or a later write has been flushed.
  bool write_data(const InstanceName& name, std::uint64_t write, bool flush = true);
  [[nodiscard]] std::vector<std::uint64_t> data(const InstanceName& name) const;
  // Increases when a VM or disk appears or disappears, or a VM is paused or resumed. A VM that
  // powers off counts only at the next call.
  [[nodiscard]] std::uint64_t changes() const;

 private:
  struct Command {
    GuestCommand command;
    ScriptPurpose purpose;
    ScriptResult result;
    Time ends{};
    bool ended = false;
  };
  struct Guest {  // The state of one boot.
    std::string boot;
    std::string network_digest;
    Time booted{};
    bool hangs = false;
    bool is_left_frozen = false;
    std::uint64_t writes_since_freeze = 0;
    std::map<RoleName, std::string> facts;    // Role -> "start ROLE DIGEST", and the like.
    std::map<RoleName, std::string> outputs;  // The output of each role's last start.
    // "DIGEST NAME ROLE ADDRESS INDEX", by role, member name and member role. Unlike a real guest,
    // the fake forgets it at a reboot.
    std::map<std::tuple<RoleName, InstanceName, RoleName>, std::string> joined;
    std::map<std::int64_t, Command> commands;
    std::map<std::string, std::pair<double, Time>> counters;  // Each value, and when it was read.
  };
  struct Link {  // A VM's connection to its replica, as the hypervisor has it.
    ReplicaLink::State state = ReplicaLink::State::failed;
    std::string address{}, key{};
    Time began{};
    bool connected = false;
    bool holds_writes = false;            // A write fails unless it reaches the replica.
    std::optional<Time> waiting_since{};  // The guest's disk hangs.
    SyncMethod method = SyncMethod::full;
    bool has_failed_write = false;
    Time shrunk_at{};
  };
  struct Vm {
    VmMetadata metadata;
    std::uint64_t memory_kib = 0;
    int vcpus = 0;
    HypervisorProcess process;
    bool paused = true;
    bool stopped = false;              // By SIGSTOP, so libvirt's requests wait.
    bool connected = false;            // The guest agent is connected.
    std::optional<Time> answers_from;  // Set by the first run().
    std::optional<Time> gone_at;       // Set by shutdown().
    Guest guest;
    Arrival arrival = Arrival::no;
    Leases leases;                 // Those that this host knows.
    bool asks_for_leases = false;  // It has booted here, and has not just migrated here.
    bool source_kept_running = false;
    std::shared_ptr<bool> active;         // For an incoming VM: the source is still sending.
    std::map<std::uint64_t, Link> links;  // By generation.
    std::optional<PrimaryState> known;    // What the agent has last read.
    bool write_failed = false;            // It is paused because of its replica.
    std::shared_ptr<void> pool_client;

    [[nodiscard]] bool is_stalled() const {
      return std::ranges::any_of(links, [](const auto& link) {
        return link.second.holds_writes && link.second.waiting_since;
      });
    }
    VmPlatform platform{};
  };
  struct StandbyVm {
    Standby listed;
    std::optional<Vm> vm;  // None once it has ended.
  };
  struct Faults {
    bool silent = false, ignores_shutdown = false, disk_fails = false;
    bool lacks_shell = false, frozen = false;
    CheckReply check_reply{CheckReply::Kind::passed};
    CheckLoss check_loss = CheckLoss::none;
    bool storage_stalled = false, disk_busy = false;
    std::uint64_t disk_requests = 0;
  };
  class Call;
  friend class FakeMigration;
  friend class FakeReplication;

  // True for its own images, and for any file below /shared/, which all hosts have mounted.
  [[nodiscard]] bool has(const std::string& image) const;
  void advance();
  [[nodiscard]] ClassReadings take_readings() override;
  [[nodiscard]] std::optional<SpaceReadings> measure_space() override;
  [[nodiscard]] Outcome fence(const PolledVm& polled) override;
  void send(const CheckRequest& request, std::function<void(const CheckReply&)> done) override;
  [[nodiscard]] CheckLoss trace(const CheckRequest& request) override;
  [[nodiscard]] Outcome purge(const InstanceName& instance, const std::string& id) override;
  void store_retention_ages(const RetentionAges& ages) override;
  [[nodiscard]] std::string identify(const std::string& source, bool mark) override;
  [[nodiscard]] bool allows_late_writes(const std::string& source) override {
    return driver_of(Disk::shared).allows_late_writes(source);
  }
  void set_owner(const StorageOwner& owner) override;
  [[nodiscard]] Outcome remove_ceph_disk(const InstanceName& name, const RemoveDisk& removal,
                                         const RetentionReason& reason) override;
  [[nodiscard]] std::shared_ptr<void> open_disks(const StartVm& start);
  [[nodiscard]] Outcome claim_disks(const InstanceName& name, const Incarnation& incarnation,
                                    Claim claim);
  void boot(Vm& vm);
  [[nodiscard]] std::vector<ObservedInterface> learn_leases(Vm& vm) const;
  void end_command(Guest& guest, Command& command);
  void queue_event(VmEvent::What what, const InstanceName& name,
                   const Incarnation& incarnation = {});
  [[nodiscard]] Vm* find(const InstanceName& name);
  [[nodiscard]] Vm* find(const InstanceName& name, const Incarnation& incarnation,
                         Outcome& outcome);
  [[nodiscard]] Vm* find_guest(const InstanceName& name);  // It may be a standby.
  [[nodiscard]] std::vector<Standby> list_standbys() const;
  // Removes the standby, and returns its VM if that has taken over.
  [[nodiscard]] std::optional<Vm> take_over(const StartVm& start);
  void advance_guest(const InstanceName& name, Vm& vm);
  [[nodiscard]] bool answers(const InstanceName& name, const Vm& vm) const;
  [[nodiscard]] ScriptResult result_of(const InstanceName& name,
                                       const ScriptPurpose& purpose) const;

  using ScriptKey = std::tuple<InstanceName, ScriptPurpose::Kind, RoleName>;

  const FakeConfig config_;
  const std::function<Time()> now_;
  mutable std::mutex mutex_;
  std::function<void(VmEvent)> listener_;
  std::vector<VmEvent> events_;  // Delivered when the current call releases the mutex.
  std::vector<std::string> calls_;
  std::map<std::string, std::vector<Outcome>> failures_;
  FakeImageStore images_;
  std::map<InstanceName, Vm> vms_;
  std::map<InstanceName, StandbyVm> standbys_;
  const std::unique_ptr<FakeMigration> migration_;
  const std::unique_ptr<FakeReplication> replication_;
  std::unique_ptr<FakeSnapshots> snapshots_;
  std::map<InstanceName, Faults> faults_;
  std::map<ScriptKey, ScriptResult> scripts_;
  std::set<InstanceName> names_taken_;
  HostPlatform platform_;
  std::map<ConsoleName, std::string> consoles_;  // The open ones, with their unread echo.
  std::uint64_t foreign_memory_kib_ = 0;
  int foreign_vcpus_ = 0;
  std::optional<std::uint64_t> space_left_;
  std::map<SpaceUser, std::uint64_t> excess_;
  bool hypervisor_answers_ = true;
  bool disk_hangs_ = false, polls_hang_ = false;
  Duration disk_latency_{};
  std::map<InstanceName, HypervisorProcess> fenced_;  // They end when the disk wakes up.
  std::uint64_t boots_ = 0, changes_ = 0;
  FakeDisks disks_{now_, changes_, config_.image_bytes};
  std::unique_ptr<StorageDriver> pool_;
  std::int64_t next_pid_ = 100;  // For commands in guests.
  std::int64_t next_process_ = 1000;
};

}  // namespace cierzo
