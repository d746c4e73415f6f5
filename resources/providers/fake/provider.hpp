// A host that exists in memory only, with all of its drivers, for tests.
// Deterministic: it does what it was told, at the time it is told. No thread, no clock.
//
// Guests are simulated as far as anybody outside can tell: they boot, answer, know what was
// configured in this boot, and forget it with the next one. No shell is run: the scripts of
// scripts.hpp say in their first line what they are for, and that is done.
#pragma once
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

#include "resources/guest/scripts.hpp"
#include "resources/providers/drivers.hpp"
#include "resources/providers/fake/disks.hpp"
#include "resources/providers/fake/images.hpp"

namespace cierzo {

struct ScriptResult {
  int exit_code = 0;
  std::string output;
  Duration takes = std::chrono::milliseconds(100);  // At the command's timeout it is killed: 137.
};

class FakeMigration;
class FakeProvider;

struct FakeConfig {
  std::map<std::string, std::string> images = {{"mini.qcow2", "1"}};  // Name or path -> digest.
  std::uint64_t image_bytes = 64ULL * 1024 * 1024;                    // Of each of them.
  std::uint64_t memory_total_kib = 16ULL * 1024 * 1024;
  int cpus_total = 16;
  Duration boot = std::chrono::seconds(3);      // From run() until the guest agent answers.
  Duration shutdown = std::chrono::seconds(1);  // From shutdown() until the VM is gone.
  Duration migration = std::chrono::seconds(4);
  // Where MigrationSockets::hypervisor leads to; null: it is broken. Empty: no VM ever leaves. One
  // thread only, then: a call here may do something there.
  std::function<FakeProvider*(const std::string& way)> reach{};
};

class FakeProvider : public ComputeDriver,
                     public GuestChannel,
                     private Console,
                     private HostStorage {
 public:
  FakeProvider(FakeConfig config, std::function<Time()> now);
  ~FakeProvider() override;

  [[nodiscard]] HostDrivers drivers();
  [[nodiscard]] FakeImageStore& image_store() { return images_; }

  // ---- The drivers. Each call first carries out what is due by now.
  [[nodiscard]] HostPoll poll() override;
  [[nodiscard]] Outcome create(const StartVm& start) override;
  [[nodiscard]] Outcome find_process(const InstanceName& name, const Incarnation& incarnation,
                                     HypervisorProcess& found) override;
  [[nodiscard]] Outcome run(const InstanceName& name, const Incarnation& incarnation) override;
  [[nodiscard]] Outcome renew(const InstanceName& name, const Resume& resume) override;
  [[nodiscard]] Outcome set_clock(const InstanceName& name) override;
  [[nodiscard]] Outcome shutdown(const InstanceName& name, const Incarnation& incarnation) override;
  [[nodiscard]] Outcome destroy(const InstanceName& name, const Incarnation& incarnation) override;
  [[nodiscard]] Outcome reset(const InstanceName& name, const Incarnation& incarnation) override;
  [[nodiscard]] Outcome remove_disk(const InstanceName& name, Disposal disposal,
                                    const RetentionReason& reason) override;
  [[nodiscard]] Outcome restore_disk(const InstanceName& name, const RestoreDisk& restore) override;
  [[nodiscard]] Outcome ping(const InstanceName& name) override;
  [[nodiscard]] Outcome start_command(const InstanceName& name, const GuestCommand& command,
                                      GuestHandle& handle) override;
  [[nodiscard]] GuestProgress command_progress(const InstanceName& name,
                                               const GuestHandle& handle) override;
  [[nodiscard]] ConsoleText read_log(const InstanceName& name,
                                     std::optional<std::uint64_t> from) override;
  [[nodiscard]] Outcome open(const InstanceName& name, bool take) override;
  // Echoes what is typed.
  [[nodiscard]] Outcome exchange(const InstanceName& name, const std::string& input,
                                 std::string& output) override;
  void close(const InstanceName& name) override;
  void listen(std::function<void(VmEvent)> listener) override;

  // ---- What befalls the host. Any thread.

  // Lets what is due by now happen, events included.
  void tick();

  // The next `times` calls of that name ("create", "start_command", ...) end so and do nothing.
  // ping says no, poll and command_progress carry the outcome. "hand_over": a VM has
  // arrived whole at the other host, which this one does not hear: it runs on here.
  void fail_next(const std::string& call, Outcome outcome, int times);
  void forget_failures();  // That were ordered and have not come.

  void set_hypervisor_answers(bool answers);  // No: every call is `unreachable`.
  void set_disk_full(bool is);                // No disk of an instance can be made.
  void lose_disks();                          // With what is on them. After lose_power().
  void lose_power();                          // All VMs are gone, without a word; disks stay.
  // Sets the space that is free without retained disks.
  void set_free_space(std::uint64_t bytes);
  // What this host has at the source of an external disk. By default all hosts share it.
  void set_storage(const std::string& source, const std::string& identity);
  void add_foreign_vm(std::uint64_t memory_kib, int vcpus);
  void set_name_taken(const InstanceName& name, bool is);  // By a VM that is not ours.

  void crash(const InstanceName& name);                      // Its process dies.
  void pause(const InstanceName& name);                      // Its CPUs, as a person does it.
  void reboot_guest(const InstanceName& name);               // From inside: what it knew is gone.
  void set_guest_silent(const InstanceName& name, bool is);  // Its agent hangs.
  void set_ignores_shutdown(const InstanceName& name, bool is);
  void set_disk_fails(const InstanceName& name, bool is);  // It is paused, however often it is run.

  // Signals to a process: SIGSTOP and SIGCONT, and SIGKILL. Where it has ended: nothing.
  void set_stopped(const InstanceName& name, const HypervisorProcess& process, bool is);
  void kill(const InstanceName& name, const HypervisorProcess& process);

  // How a role's scripts end from now on, in one instance or (empty name) in all of them. A check
  // passes and a start works where nothing is said. What a start that works prints are its outputs,
  // KEY=VALUE, one a line.
  void set_script(const InstanceName& name, ScriptPurpose::Kind kind, const RoleName& role,
                  ScriptResult result);

  // ---- What happened, for assertions: one line a call that came through, "create web-server-1".
  [[nodiscard]] std::vector<std::string> calls() const;

  // ---- What is really there, for checkers: nobody asks the hypervisor, so it cannot hang.
  struct VmSnapshot {
    Incarnation incarnation;
    HypervisorProcess process;
    bool runs = false;       // Its CPUs do: neither they nor its process are stopped.
    bool new_disk = false;   // It was started on a disk that the start made, and says so.
    std::uint64_t disk = 0;  // Which one it has; 0: a shared one.
    Arrival arrival = Arrival::no;
    bool source_kept_running = false;  // It came from another host, where it ran on after that.
  };
  [[nodiscard]] std::map<InstanceName, VmSnapshot> vms() const;
  // Disks of instances, by their number; not those of what has yet to arrive.
  [[nodiscard]] std::map<InstanceName, std::uint64_t> overlays() const;
  // The application's data on an instance's disk, as a list of writes. A write goes to the disk of
  // a VM whose CPUs run, and returns false if there is none. Data moves with a live migration.
  bool write_data(const InstanceName& name, std::uint64_t write);
  [[nodiscard]] std::vector<std::uint64_t> data(const InstanceName& name) const;
  // Rises with every VM or disk that comes or goes, is paused or let run, but for those that
  // end by themselves: these go when the next call looks.
  [[nodiscard]] std::uint64_t changes() const;

 private:
  struct Command {
    GuestCommand command;
    ScriptPurpose purpose;
    ScriptResult result;
    Time ends{};
    bool ended = false;
  };
  struct Guest {  // One boot of it.
    std::string boot;
    std::string network_digest;
    Time booted{};
    std::map<RoleName, std::string> facts;    // Role -> "start ROLE DIGEST", and the like.
    std::map<RoleName, std::string> outputs;  // What its last start has printed.
    // By role, and the other's name and role: "DIGEST NAME ROLE ADDRESS INDEX". Forgotten with the
    // boot, as where no disk keeps it.
    std::map<std::tuple<RoleName, InstanceName, RoleName>, std::string> joined;
    std::map<std::int64_t, Command> commands;
  };
  struct Vm {
    VmMetadata metadata;
    std::uint64_t memory_kib = 0;
    int vcpus = 0;
    HypervisorProcess process;
    bool paused = true;
    bool stopped = false;              // The process: what libvirt asks of it waits.
    bool connected = false;            // The guest agent.
    std::optional<Time> answers_from;  // Set by the first run().
    std::optional<Time> gone_at;       // Set by shutdown().
    Guest guest;
    Arrival arrival = Arrival::no;
    bool source_kept_running = false;
    std::shared_ptr<bool> flows;  // Of one that is coming: its source still sends.
  };
  struct Faults {
    bool silent = false, ignores_shutdown = false, disk_fails = false;
  };
  class Call;
  friend class FakeMigration;

  // True for its own images, and for any file below /shared/, which all hosts have mounted.
  [[nodiscard]] bool has(const std::string& image) const;
  void settle();
  [[nodiscard]] Outcome purge(const InstanceName& instance, const std::string& id) override;
  [[nodiscard]] std::string identify(const std::string& source, bool mark) override;
  void boot(Vm& vm);
  void end_command(Guest& guest, Command& command);
  void remember(VmEvent::What what, const InstanceName& name, const Incarnation& incarnation = {});
  [[nodiscard]] Vm* find(const InstanceName& name);
  [[nodiscard]] Vm* find(const InstanceName& name, const Incarnation& incarnation,
                         Outcome& outcome);
  [[nodiscard]] bool answers(const InstanceName& name, const Vm& vm) const;
  [[nodiscard]] ScriptResult result_of(const InstanceName& name,
                                       const ScriptPurpose& purpose) const;

  using ScriptKey = std::tuple<InstanceName, ScriptPurpose::Kind, RoleName>;

  const FakeConfig config_;
  const std::function<Time()> now_;
  mutable std::mutex mutex_;
  std::function<void(VmEvent)> listener_;
  std::vector<VmEvent> events_;  // Sent when the call that found them lets go of the mutex.
  std::vector<std::string> calls_;
  std::map<std::string, std::vector<Outcome>> failures_;
  FakeImageStore images_;
  std::map<InstanceName, Vm> vms_;
  const std::unique_ptr<FakeMigration> migration_;
  std::map<InstanceName, Faults> faults_;
  std::map<ScriptKey, ScriptResult> scripts_;
  std::set<InstanceName> names_taken_, consoles_;
  std::uint64_t foreign_memory_kib_ = 0;
  int foreign_vcpus_ = 0;
  bool hypervisor_answers_ = true;
  std::uint64_t boots_ = 0, changes_ = 0;
  FakeDisks disks_{now_, changes_};
  std::int64_t next_pid_ = 100;  // Of commands in guests.
  std::int64_t next_process_ = 1000;
};

}  // namespace cierzo
