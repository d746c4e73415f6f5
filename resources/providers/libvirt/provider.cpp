#include "resources/providers/libvirt/provider.hpp"

#include <chrono>
#include <stdexcept>
#include <thread>
#include <utility>

#include "resources/guest/nocloud_seed.hpp"
#include "resources/providers/libvirt/bridges.hpp"

namespace cierzo::libvirt {
namespace {

using namespace std::chrono_literals;
using std::chrono::steady_clock;

// libvirt shows a domain for 0.2 to 1.8 s after its process has died, and its name is taken.
constexpr auto name_limit = 4s;
constexpr auto look_again = 5ms;
// Mostly it needs 20 to 210 ms by itself; being told to destroy costs 200 ms, so only then.
constexpr auto nudge_after = 300ms;
// Long enough for a healthy QEMU to close its disks, far less than the 10 s that libvirt waits.
constexpr auto kill_delay = 3s;
constexpr auto destroy_limit = 10s;

}  // namespace

std::optional<DomainFound> LibvirtProvider::find(const Connection& connection,
                                                 const InstanceName& name) {
  auto found = find_domain(link_, connection, name.value);
  if (found && found->metadata) renewed_.apply(found->name, *found->metadata);
  return found;
}

DomainFound LibvirtProvider::must_find(const Connection& connection, const InstanceName& name,
                                       const Incarnation& incarnation) {
  auto found = find(connection, name);
  if (!found) throw Refused{{FailureKind::not_found, "there is no domain " + name.value}};
  if (!found->metadata || found->metadata->incarnation != incarnation) {
    throw Refused{{FailureKind::not_found,
                   found->metadata ? "the domain " + name.value + " has another incarnation"
                                   : "the domain " + name.value + " is not ours"}};
  }
  return std::move(*found);
}

// ---- Survey

HostPoll LibvirtProvider::survey() {
  HostPoll survey;
  survey.has_processes = !test_driver_;
  survey.outcome = guarded([&] {
    const auto connection = link_.get();
    domains_.undefine_ours(connection);
    auto rows = domains_.list(link_, connection);
    std::map<ProcessName, bool> shown;
    std::erase_if(rows, [&](DomainRow& row) {
      if (!row.metadata) return false;
      renewed_.apply(row.name, *row.metadata);
      shown[row.name] = true;
      processes_.follow(row.name, row.metadata->incarnation);
      // libvirt may show it for a while yet; the process is what ran, and it does not any more.
      return processes_.state(row.name) == ProcessState::dead;
    });
    for (const NetworkConfig& network : config_.networks) {
      if (!test_driver_ && !is_interface(network.bridge))
        survey.bridges_missing.insert(network.bridge);
    }
    survey.unarrived = disks_.expected();
    for (const auto& row : rows) {
      const bool arrives = std::erase(survey.unarrived, InstanceName{row.name.domain}) > 0;
      for (const Plug& plug : row.plugs) {
        if (!plug_in(plug)) continue;
        survey.mended.push_back(row.name.domain + " was on no network: its interface " +
                                plug.interface + " is on the bridge " + plug.bridge + " again");
      }
      if (row.metadata) {
        survey.domains.push_back({*row.metadata, row.run, row.memory_kib, row.vcpus,
                                  processes_.process(row.name),
                                  !arrives     ? Arrival::no
                                  : row.coming ? Arrival::coming
                                               : Arrival::whole,
                                  row.disk_fails});
      }
    }
    processes_.forget_dead_except(shown);
    survey.migration_problem =
        test_driver_ ? "libvirt's test driver cannot do it" : migration_problem(connection);
    survey.migrates = survey.migration_problem.empty();
    for (const auto& domain : survey.domains) {
      // The VM may run although its use of the disk was not recorded, for example because someone
      // resumed it with virsh. If the file system is full, the next poll tries again.
      if (domain.run != RunState::running) continue;
      (void)guarded(
          [&] { disks_.note_use(domain.metadata.instance, domain.metadata.incarnation); });
    }
    storage_.list_disks(survey);
    survey.images = disks_.images();
    survey.contents = image_files_.contents(survey.images, survey.images_unread);
    room_.fill(survey, link_, connection, rows);
  });
  if (survey.outcome.ok()) return survey;
  domains_.drop_handles();
  survey.disks_known = guarded([&] { storage_.list_disks(survey); }).ok();
  return survey;
}

bool LibvirtProvider::has_image(const std::string& path) {
  return !path.empty() && path.front() == '/' && guarded([&] { (void)disks_.find(path); }).ok();
}

// ---- Start

// Its disk is there.
std::string LibvirtProvider::xml_of(const StartVm& start, const Image& image) {
  DomainInput input;
  input.instance = start.instance;
  input.incarnation = start.incarnation;
  input.fresh_disk = start.fresh_disk;
  if (start.instance.disk == Disk::local) {
    input.fresh_disk = disks_.is_fresh(start.instance.name);
    input.disk_path = disks_.overlay_path(start.instance.name);
    input.disk_format = "qcow2";
  } else {
    input.disk_path = image.path;
    input.disk_format = image.format;
  }
  const auto* network = network_of(config_.networks, start.instance.address);
  if (network) input.bridge = network->bridge;
  if (start.instance.network == NetworkBy::cloud_init) {
    if (!network) throw Refused{{FailureKind::other, no_network(start.instance.address)}};
    const auto& name = start.instance.name;
    const auto& ssh = start.instance.ssh;
    const std::string key = ssh.user.empty() ? "" : ssh_.public_key(ssh);
    input.seed_path = disks_.make_seed(
        name, seed_files(start.instance, guest_network(*network), disks_.disk_id(name), key));
  }
  ssh_.prepare(start.instance, disks_.disk_id(start.instance.name));
  if (!start.instance.ssh.user.empty()) input.secret = ssh_.secret();
  input.nvram_path = disks_.nvram_path(start.instance.name);
  input.virtualization = virtualization_;
  input.console_log = disks_.console_path(start.instance.name);
  input.kernel = image.kernel;
  return domain_xml(input);
}

// Ours, and its process has died: it is only a name that libvirt has yet to free.
bool LibvirtProvider::name_is_dying(const DomainFound& domain) {
  processes_.follow(domain.name, domain.metadata->incarnation);
  return processes_.state(domain.name) == ProcessState::dead;
}

void LibvirtProvider::wait_for_name(const Connection& connection, const InstanceName& name,
                                    steady_clock::time_point until) {
  const auto nudge_from = steady_clock::now() + nudge_after;
  for (;;) {
    const auto found = find(connection, name);
    if (!found) return;
    // It has ended, and somebody had defined it meanwhile: see DomainList::undefine_ours().
    const bool is_left = found->metadata && virDomainIsActive(found->handle.get()) == 0;
    if (is_left && undefine(found->handle.get())) continue;
    const bool ours_and_dying = found->metadata && name_is_dying(*found);
    if (!ours_and_dying || steady_clock::now() > until) {
      throw Refused{{FailureKind::already_exists, "there is a domain " + name.value + " already"}};
    }
    // Makes libvirt look at the process. Whatever it answers, the next look decides.
    if (steady_clock::now() > nudge_from) virDomainDestroy(found->handle.get());
    // On the pool, until `until`.
    std::this_thread::sleep_for(look_again);  // libvirt sends no event when it frees a name.
  }
}

void LibvirtProvider::create_domain(const Connection& connection, const StartVm& start,
                                    const std::string& xml, steady_clock::time_point until) {
  const auto& name = start.instance.name;
  for (;;) {
    wait_for_name(connection, name, until);
    // Transient: neither libvirt nor a host that boots can start it by itself. (rule 13)
    // The test driver cannot create them paused; nothing runs there, so pausing after will do.
    const unsigned flags = test_driver_ ? 0 : VIR_DOMAIN_START_PAUSED;
    const Domain made(virDomainCreateXML(connection.get(), xml.c_str(), flags));
    if (made) {
      if (test_driver_) virDomainSuspend(made.get());
      return;
    }
    const auto refused = outcome_of(link_, connection, last_error(), "starting " + name.value);
    // What counts is what is there now, not what the error says: the name may still belong to the
    // one that died, or the domain may be there although the call failed.
    const auto found = find(connection, name);
    if (found && found->metadata && found->metadata->incarnation == start.incarnation) return;
    if (!found || !found->metadata || !name_is_dying(*found)) throw Refused{refused};
  }
}

Outcome LibvirtProvider::create(const StartVm& start) {
  return guarded([&] {
    const auto& name = start.instance.name;
    const auto until = steady_clock::now() + name_limit;
    if (!is_file_name(name.value)) {
      throw Refused{{FailureKind::other, "'" + name.value + "' cannot name a domain"}};
    }
    const auto connection = link_.get();
    wait_for_name(connection, name, until);  // Before the disk that it may still hold is touched.
    const auto image = disks_.find(start.instance.image);
    if (start.instance.disk == Disk::local) disks_.prepare(start, image);
    create_domain(connection, start, xml_of(start, image), until);
    const auto made = must_find(connection, name, start.incarnation);
    processes_.follow(made.name, start.incarnation);
  });
}

void LibvirtProvider::resume_cpus(const Connection& connection, const DomainFound& domain) {
  const auto before = run_state(domain.handle);
  if (before == RunState::running) return;
  const bool resumed = virDomainResume(domain.handle.get()) == 0;
  const auto error = resumed ? Error{} : last_error();
  if (resumed || run_state(domain.handle) == RunState::running) return;
  throw Refused{outcome_of(link_, connection, error, "resuming " + domain.name.domain)};
}

Outcome LibvirtProvider::find_process(const InstanceName& name, const Incarnation& incarnation,
                                      HypervisorProcess& found) {
  return guarded([&] {
    const auto connection = link_.get();
    const auto domain = must_find(connection, name, incarnation);
    processes_.follow(domain.name, incarnation);
    found = processes_.process(domain.name);
    if (found.pid != 0 || test_driver_) return;
    throw Refused{{FailureKind::other, "the process of " + name.value + " cannot be found: is " +
                                           config_.process_folder + " where libvirt keeps pids?"}};
  });
}

Outcome LibvirtProvider::run(const InstanceName& name, const Incarnation& incarnation) {
  return guarded([&] {
    const auto connection = link_.get();
    const auto found = must_find(connection, name, incarnation);
    disks_.note_use(name, incarnation);  // Before it can write.
    resume_cpus(connection, found);
  });
}

Outcome LibvirtProvider::renew(const InstanceName& name, const Resume& resume) {
  return guarded([&] {
    const auto connection = link_.get();
    const auto there = find(connection, name);
    // Asked again after an answer that was lost: the new incarnation is there already.
    const bool renewed =
        there && there->metadata && there->metadata->incarnation == resume.incarnation;
    const auto found = must_find(connection, name, renewed ? resume.incarnation : resume.paused);
    disks_.note_use(name, resume.incarnation);  // The guard lets it go on.
    if (disks_.is_expected(name)) disks_.arrived(name, id_of_arrived_disk(found));
    if (renewed) return;
    if (is_occupied(found.handle)) {
      renewed_.write(found.name, resume.incarnation);
      processes_.follow(found.name, resume.incarnation);
      return;
    }
    auto metadata = *found.metadata;
    metadata.incarnation = resume.incarnation;
    const auto xml = metadata_xml(metadata);
    if (virDomainSetMetadata(found.handle.get(), VIR_DOMAIN_METADATA_ELEMENT, xml.c_str(),
                             metadata_prefix, metadata_uri, VIR_DOMAIN_AFFECT_LIVE) != 0) {
      refuse_last(connection, "writing the incarnation of " + name.value);
    }
    domains_.forget(found.name);
    processes_.follow(found.name, resume.incarnation);
  });
}

// ---- Stop

Outcome LibvirtProvider::shutdown(const InstanceName& name, const Incarnation& incarnation) {
  return guarded([&] {
    const auto connection = link_.get();
    const auto found = must_find(connection, name, incarnation);
    const auto domain = found.handle.get();
    if (virDomainShutdownFlags(domain, VIR_DOMAIN_SHUTDOWN_ACPI_POWER_BTN) != 0) {
      throw Refused{outcome_of(link_, connection, last_error(), "shutting down " + name.value)};
    }
    // It may ignore the button and still have an agent.
    if (!ssh_.has(name)) return libvirt::ask_to_power_off(found);
    ssh_.ask_to_power_off(name, uuid_of(found));
  });
}

Outcome LibvirtProvider::destroy(const InstanceName& name, const Incarnation& incarnation) {
  return guarded([&] {
    const auto connection = link_.get();
    const auto until = steady_clock::now() + destroy_limit;
    for (bool first = true;; first = false) {
      const auto found = find(connection, name);
      // Another copy under this name, or somebody else's domain, is not the one that was meant.
      if (!found || !found->metadata || found->metadata->incarnation != incarnation) return;
      if (steady_clock::now() > until) {
        throw Refused{{FailureKind::timeout, name.value + " is not proven stopped"}};
      }
      if (first) {
        processes_.follow(found->name, incarnation);
        processes_.kill_after(found->name, kill_delay);
      } else {
        // On the pool, until the deadline above.
        std::this_thread::sleep_for(look_again);  // It is killed; libvirt has yet to see it.
      }
      virDomainDestroy(found->handle.get());  // Whatever it answers, the next look decides.
    }
  });
}

Outcome LibvirtProvider::reset(const InstanceName& name, const Incarnation& incarnation) {
  return guarded([&] {
    const auto connection = link_.get();
    const auto found = must_find(connection, name, incarnation);
    if (virDomainReset(found.handle.get(), 0) != 0) {
      refuse_last(connection, "resetting " + name.value);
    }
  });
}

void LibvirtProvider::require_no_domain(const InstanceName& name) {
  if (!is_file_name(name.value)) {
    throw Refused{{FailureKind::other, "'" + name.value + "' cannot name a disk"}};
  }
  if (find(link_.get(), name)) {
    throw Refused{{FailureKind::already_exists, "the domain " + name.value + " still exists"}};
  }
}

Outcome LibvirtProvider::remove_disk(const InstanceName& name, Disposal disposal,
                                     const std::string& reason) {
  return guarded([&] {
    require_no_domain(name);
    if (disposal == Disposal::erase) {
      disks_.remove(name);
    } else {
      disks_.retain(name, disposal == Disposal::retain_stateful, reason);
    }
    ssh_.forget(name);
    renewed_.forget(name.value);
  });
}

Outcome LibvirtProvider::restore_disk(const InstanceName& name, const RestoreDisk& restore) {
  return guarded([&] {
    require_no_domain(name);
    disks_.restore(name, restore);
  });
}

// ---- To another host

Outcome LibvirtProvider::expect(const StartVm& like, std::uint64_t disk_bytes, std::string& there) {
  return guarded([&] {
    const Instance& instance = like.instance;
    const auto connection = link_.get();
    if (!is_file_name(instance.name.value) || find(connection, instance.name)) {
      throw Refused{
          {FailureKind::already_exists, "there is a domain " + instance.name.value + " already"}};
    }
    if (!instance.ssh.user.empty()) {
      throw Refused{{FailureKind::other, "its guest lets only the host in that it was started on"}};
    }
    const auto image = disks_.find(instance.image);
    const bool local = instance.disk == Disk::local;
    disks_.expect(instance, image, local ? std::optional(disk_bytes) : std::nullopt);
    make_migration_directory(connection, config_.migration_folder);
    there = arrival_text(xml_of(like, image));
  });
}

Outcome LibvirtProvider::disk_size(const InstanceName& name, std::uint64_t& bytes) {
  return guarded([&] { bytes = disks_.size(name); });
}

Outcome LibvirtProvider::migrate(const InstanceName& name, const Incarnation& copy,
                                 const MigrationWay& way, const std::string& there) {
  return guarded([&] {
    const auto connection = link_.get();
    auto found = must_find(connection, name, copy);
    if (virDomainSnapshotNum(found.handle.get(), 0) > 0) {
      throw Refused{
          {FailureKind::other, "it has snapshots, which cannot move; forget each with: virsh " +
                                   ("snapshot-delete --metadata " + name.value) + " NAME"}};
    }
    const bool local = found.metadata->disk == Disk::local;
    migrations_.begin(connection, std::move(found), way, there,
                      {local ? disks_.overlay_path(name) : "", disks_.disk_id(name)});
  });
}

void LibvirtProvider::abort_migration(const InstanceName& name) {
  (void)guarded([&] {
    const auto connection = link_.get();
    const auto found = find(connection, name);
    if (found && found->metadata) virDomainAbortJob(found->handle.get());
  });
}

}  // namespace cierzo::libvirt

namespace cierzo {

std::unique_ptr<Provider> make_libvirt_provider(LibvirtConfig config) {
  return std::make_unique<libvirt::LibvirtProvider>(std::move(config));
}

}  // namespace cierzo
