// The seam to the hypervisor of one host. Two implementations: providers/libvirt (real) and
// providers/simulated (scriptable, ships with the seam, used by tests).
//
// Every call blocks, for a bounded time where the hypervisor is well; the agent calls it on pools,
// one call at a time for an instance and one for its guest, with a deadline of its own: a call that
// overruns makes its subject unknown. Calls may come from several threads at once. Nothing is
// thrown: the world's refusals are values.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/common/outcome.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/guest/command.hpp"
#include "resources/model/action.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/storage/host_storage.hpp"
#include "resources/storage/image_store.hpp"

namespace cierzo {

// The process that runs a domain. A pid alone proves nothing, it may be another process by now:
// with its start (ticks since boot, as /proc/PID/stat has it) it names one for the boot.
struct HypervisorProcess {
  std::int64_t pid = 0;  // 0: there is none, as under libvirt's test driver, or it has ended.
  std::uint64_t started = 0;
  bool dma = false;  // It has devices that write to memory by themselves (vfio). (rule 14)
  bool operator==(const HypervisorProcess&) const = default;
};

// A domain that carries our metadata.
struct DomainSeen {
  DomainMetadata metadata;
  RunState run = RunState::running;  // As the hypervisor's daemon has it, whatever the guard does.
  std::uint64_t memory_kib = 0;
  int vcpus = 0;
  HypervisorProcess process{};
  Arrival arrival = Arrival::no;  // Until renew() has given it an incarnation of its own.
  // Its hypervisor has paused it: what it writes finds no room on the host, or the disk fails.
  bool disk_fails = false;
};

struct HostPoll {
  Outcome outcome;  // Not ok: nothing below is known, but for the overlays if disks_known.
  // The overlays are known: they are files, and need no hypervisor.
  bool disks_known = false;
  std::vector<DomainSeen> domains;
  // Every domain has a process, also where it could not be told. False: libvirt's test driver.
  bool has_processes = true;
  std::map<InstanceName, DiskUse> overlays;  // Of this host's instances, with or without a domain.
  // The retention area, known together with the overlays. `expires_at` is not filled in.
  std::vector<RetainedDisk> retained;
  DiskSpace disk_space;
  std::int64_t wall_time = 0;  // Seconds since 1970, on the clock of RetainedDisk::retained_at.
  // What expect() made or noted for a domain that is not here (any more), and never ran here. Their
  // disks are no overlays: less than all may be on them. remove_disk() clears it away.
  std::vector<InstanceName> unarrived;
  // Domains can leave this host and come to it while they run; if not, why, for people.
  bool migrates = false;
  std::string migration_problem;
  std::map<std::string, std::string> images;  // Name -> digest (size and time of change will do).
  // What those of the images' folder consist of, by name, as far as they have been read.
  std::map<std::string, ImageContent> contents;
  bool images_unread = false;  // ImageStore::learn() would find something to do.
  std::uint64_t memory_total_kib = 0,
                memory_used_kib = 0;  // Used: by every domain of the host, ours or not,
  std::uint64_t memory_kept_kib = 0;  // For the host itself: not in the total.
  // Free for VMs that come back to their disks: of what the host keeps for itself, too.
  std::uint64_t memory_returning_kib = 0;
  int cpus_total = 0, cpus_used = 0;      // but never more than what is really free is left.
  std::set<std::string> bridges_missing;  // Of those that networks are on.
  std::vector<std::string> mended;        // By looking, in a sentence each.
};

// Something happened to a domain: look again. Sent from any thread; copies nothing of libvirt.
struct DomainEvent {
  enum class What {
    started,
    stopped,
    // The hypervisor process of that incarnation has ended. Proof and not only a hint, since the
    // kernel says it: told within milliseconds, and also while the hypervisor's daemon hangs.
    died,
    paused,
    resumed,
    guest_connected,
    guest_gone,
    hypervisor_gone,
    hypervisor_back
  };
  What what;
  InstanceName instance;      // Empty for hypervisor_*.
  Incarnation incarnation{};  // Of `died` only.
};

// Where the other host's hypervisor is reached from here: sockets on this host, whose bytes come
// out there (agent/worker/migration_tunnel.hpp). Absolute paths.
struct MigrationWay {
  std::string hypervisor;  // Its daemon,
  std::string memory;      // its QEMU for the memory,
  std::string disks;       // and for the disk (NBD).
};

struct MigrationProgress {
  // Not ok: it has failed, and the domain is where it was and runs on.
  Outcome outcome;
  // The domain is gone here, and whole and paused on the other host. Said only where that is sure.
  bool finished = false;
  std::uint64_t bytes = 0, done = 0;  // Memory and disk; 0: it is not known yet.
};

// What a guest has written on its serial console since its domain was started.
struct ConsoleText {
  Outcome outcome;
  std::string text;        // Any bytes; at most console_part_max.
  std::uint64_t next = 0;  // Bytes up to its end.
};
inline constexpr std::size_t console_part_max = 64 * 1024;

// Was it ended by the guest, after its time limit or by the kernel for lack of memory?
[[nodiscard]] inline bool was_killed(const GuestProgress& progress) {
  return progress.exit_code == 124 || progress.exit_code == 137;
}

class Provider {
 public:
  Provider() = default;
  Provider(const Provider&) = delete;
  Provider& operator=(const Provider&) = delete;
  virtual ~Provider() = default;

  [[nodiscard]] virtual HostPoll survey() = 0;
  // Is there an image at this absolute path? The survey lists those of the images' folder only.
  [[nodiscard]] virtual bool has_image(const std::string& path) = 0;

  // The same images for other hosts, and what comes from them. Lives as long as the provider.
  [[nodiscard]] virtual ImageStore& image_store() = 0;

  // The retention area and the external disks. Lives as long as the provider.
  [[nodiscard]] virtual HostStorage& storage() = 0;

  // Creates the (transient) domain, paused: its CPUs do not run before run() (rule 17). Makes the
  // overlay where there is none, or anew with fresh_disk. Fails with already_exists where the name
  // is taken. A disk that the new one supersedes is retained.
  [[nodiscard]] virtual Outcome create(const StartVm& start) = 0;
  // The process of the domain with this incarnation; not ok where there must be one and it cannot
  // be told. The guard gets it before the CPUs run. (rule 17)
  [[nodiscard]] virtual Outcome find_process(const InstanceName& name,
                                             const Incarnation& incarnation,
                                             HypervisorProcess& found) = 0;
  // Lets the CPUs run, if the domain still has this incarnation.
  [[nodiscard]] virtual Outcome run(const InstanceName& name, const Incarnation& incarnation) = 0;
  // Writes the new incarnation of a copy that is about to be resumed; needs nothing of its process,
  // which may be stopped. Success where it has it already. (rule 16)
  [[nodiscard]] virtual Outcome renew(const InstanceName& name, const Resume& resume) = 0;
  // Tells the guest what time it is: its clock stood still while it was paused. Asks its agent.
  [[nodiscard]] virtual Outcome set_guest_clock(const InstanceName& name) = 0;
  // Asks the guest to power off (ACPI and guest agent). Returns at once.
  [[nodiscard]] virtual Outcome shutdown(const InstanceName& name,
                                         const Incarnation& incarnation) = 0;
  // Ends the domain with this incarnation and sees it gone. A domain that is not there is success.
  [[nodiscard]] virtual Outcome destroy(const InstanceName& name,
                                        const Incarnation& incarnation) = 0;
  [[nodiscard]] virtual Outcome reset(const InstanceName& name, const Incarnation& incarnation) = 0;
  // Retains or deletes the overlay; refuses while a domain of that name exists. An overlay on which
  // no VM has run is always deleted. `reason` is shown by `agentctl disk list`.
  [[nodiscard]] virtual Outcome remove_disk(const InstanceName& name, Disposal disposal,
                                            const std::string& reason) = 0;
  // Puts a retained disk in the overlay's place; refuses while a domain of that name exists.
  [[nodiscard]] virtual Outcome restore_disk(const InstanceName& name,
                                             const RestoreDisk& restore) = 0;

  // ---- To another host while it runs (rule 24). As with a guest's commands, none of these waits
  // for the end. A provider that cannot do it says so in HostPoll::migrates.

  // Destination: makes ready for a domain like this one, with its incarnation: an empty overlay of
  // that size on that image, or none for a shared disk, and a durable mark that it has yet to
  // arrive. The mark goes in renew(), before the copy can run, or with its disk. Refuses where
  // there is a domain of that name, or a disk of it that is not so marked. `there`: what the other
  // host's migrate() has to know, such as the domain's text as it has to be here.
  [[nodiscard]] virtual Outcome expect(const StartVm& /*like*/, std::uint64_t /*disk_bytes*/,
                                       std::string& /*there*/) {
    return {FailureKind::other, "this hypervisor takes no domains from others"};
  }
  // Source: the size of its disk, as the guest sees it; 0 where the disk is shared.
  [[nodiscard]] virtual Outcome disk_size(const InstanceName& /*name*/, std::uint64_t& /*bytes*/) {
    return {FailureKind::other, "this hypervisor gives no domains to others"};
  }
  // Begins, and returns at once. `there`: what expect() said.
  [[nodiscard]] virtual Outcome migrate(const InstanceName& /*name*/, const Incarnation& /*copy*/,
                                        const MigrationWay& /*way*/, const std::string& /*there*/) {
    return {FailureKind::other, "this hypervisor gives no domains to others"};
  }
  // Of the last one of that name that was begun by this process. Asked ten times a second.
  [[nodiscard]] virtual MigrationProgress migration(const InstanceName& /*name*/) {
    return {{FailureKind::not_found, "no migration of it was begun"}, false, 0, 0};
  }
  // Also of one that an earlier process began. migration() says how it ended: it may be too late.
  virtual void abort_migration(const InstanceName& /*name*/) {}

  // Does the guest take commands? At most about a second. Of another kind than `unreachable` is
  // what waiting does not help, with a text for people: it lets nobody in, or is not who it should
  // be.
  [[nodiscard]] virtual Outcome guest_answers(const InstanceName& name) = 0;
  // Starts a command in the guest; it goes on by itself. Daemons that it leaves cannot hold it up:
  // its output goes to a file in the guest.
  [[nodiscard]] virtual Outcome guest_start(const InstanceName& name, const GuestCommand& command,
                                            GuestHandle& handle) = 0;
  [[nodiscard]] virtual GuestProgress guest_progress(const InstanceName& name,
                                                     const GuestHandle& handle) = 0;

  // From that byte on, or from the beginning where there are fewer; none: the end of it.
  [[nodiscard]] virtual ConsoleText console_text(const InstanceName& name,
                                                 std::optional<std::uint64_t> from) = 0;
  // The console itself, for one person at a time. `take`: whoever has it loses it.
  [[nodiscard]] virtual Outcome console_open(const InstanceName& name, bool take) = 0;
  // Types `input` and says what was written meanwhile; returns at once. Not ok: it is closed.
  [[nodiscard]] virtual Outcome console_talk(const InstanceName& name, const std::string& input,
                                             std::string& output) = 0;
  virtual void console_close(const InstanceName& name) = 0;

  // One listener; called from any thread, until another takes its place or the provider is
  // destroyed. An empty one ends the listening: when this has returned nobody is called any more.
  virtual void listen(std::function<void(DomainEvent)> listener) = 0;
};

}  // namespace cierzo
