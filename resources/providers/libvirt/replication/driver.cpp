#include "resources/providers/libvirt/replication/driver.hpp"

#include <algorithm>
#include <cstdio>
#include <utility>

#include "resources/common/text.hpp"
#include "resources/os/files.hpp"
#include "resources/providers/libvirt/replication/link_sockets.hpp"

namespace cierzo::libvirt {
namespace {

using LinkIs = ReplicaLink::State;

// A link fails after a request has been open for this long without any reply. A copy gets longer,
// because it ends with the flush of all that it has written.
constexpr auto attached_timeout = std::chrono::seconds(10), copy_timeout = std::chrono::seconds(60);
constexpr std::size_t probe_bytes = 1 << 20;

bool is_connected(const ReplicaLink& link) {
  return link.state == LinkIs::copying || link.state == LinkIs::copied ||
         link.state == LinkIs::attached;
}

void fail_link(ReplicaLink& link, std::string error) {
  link.state = LinkIs::failed;
  link.error = std::move(error);
  link.bytes = link.done = 0;
}

// Finds a full file system, and a failing disk whose event came while the agent was not running.
// Root may use blocks that QEMU may not, so the free space counts too.
bool can_write_beside(const Disks& disks, const InstanceName& name) {
  const DiskSpace space = disks.retention().space();
  if (space.total > 0 && space.free < probe_bytes) return false;
  const std::string path = disks.overlay_path(name) + ".probe";
  const bool written = guarded([&] { write_whole_file(path, std::string(probe_bytes, 'x')); }).ok();
  (void)std::remove(path.c_str());
  return written;
}

// The hosts have an agent's address with an optional scheme and port.
std::string replica_host(std::string address) {
  if (address.starts_with("tcp://")) address.erase(0, 6);
  if (address.starts_with('[')) return address.substr(1, address.find(']') - 1);
  const std::size_t colon = address.find(':');
  return colon == address.rfind(':') ? address.substr(0, colon) : address;
}

}  // namespace

LibvirtReplication::LibvirtReplication(const LibvirtConfig& config, Hypervisor& hypervisor,
                                       const Disks& disks, Firewall& firewall)
    : config_(config),
      hypervisor_(hypervisor),
      disks_(disks),
      firewall_(firewall),
      replicas_(
          disks, config.state_directory,
          {config.replication.address, config.replication.first_port, config.replication.last_port,
           std::bind_front(&Firewall::admit_replica, &firewall)}) {}

VolumePaths LibvirtReplication::paths_of(const VmMetadata& vm) const {
  return disks_.files(vm.instance, &vm.volumes);
}

Outcome LibvirtReplication::perform(const InstanceName& name, const Replicate& step) {
  return guarded([&] {
    switch (step.step) {
      case Replicate::Step::copy:
      case Replicate::Step::attach:
      case Replicate::Step::detach:
        return change_link(name, step);
      case Replicate::Step::serve:
        return replicas_.serve(name, step);
      case Replicate::Step::confirm:
        return replicas_.confirm(name, step.generation);
      case Replicate::Step::stop:
        return replicas_.stop(name, step.generation);
      case Replicate::Step::erase:
        return replicas_.erase(name, step.generation);
      case Replicate::Step::retain:
        return replicas_.retain(name, step.generation, step.spare);
      case Replicate::Step::inspect:
        return replicas_.inspect(name, step.generation);
      case Replicate::Step::promote:
        if (hypervisor_.find(name)) {
          refuse(FailureKind::already_exists, "VM " + name.value + " still exists");
        }
        if (step.verify) replicas_.verify(name, step.generation);
        return replicas_.promote(name, step.generation, step.incarnation);
    }
  });
}

void LibvirtReplication::change_link(const InstanceName& name, const Replicate& step) {
  const auto domain = hypervisor_.find(name);
  if (!domain || !domain->metadata || !storage_traits(domain->metadata->disk).replicated) {
    refuse(FailureKind::not_found, "this host has no VM " + name.value + " with a replicated disk");
  }
  BlockJobs& jobs = hypervisor_.block_jobs;
  // A sync that cannot connect is retried forever, and must not cancel a backup each time.
  if (step.step == Replicate::Step::copy && jobs.has_backup(name)) {
    probe_replica_server(replica_host(step.address), step.port);
  }
  const VolumePaths paths = paths_of(*domain->metadata);
  BlockGraph graph = step.step == Replicate::Step::detach ? BlockGraph(domain->handle.get(), paths)
                                                          : jobs.graph_to_change(*domain, paths);
  const ReplicaLink before = graph.state().link;
  const bool is_linked = before.state != LinkIs::none;
  const Outcome outcome = guarded([&] {
    if (step.step == Replicate::Step::detach) {
      if (!is_linked || before.generation >= step.generation) return;  // rule 25.2
      jobs.cut_off_replica(*domain, graph);
      if (!graph.needs_pause_to_detach()) return graph.detach();
      return with_vm_paused(*domain, [&] { graph.detach(); });
    }
    if (is_linked && before.generation != step.generation) refuse("the VM has another replica");
    if (step.step == Replicate::Step::copy) {
      if (is_linked) return;
      hypervisor_.link.own_disk_errors().forget(name.value);
      graph.copy(step, replica_host(step.address), config_.replication.rate);
    } else if (before.state == LinkIs::copied) {
      with_vm_paused(*domain, [&] { graph.attach(); });
    } else if (before.state != LinkIs::attached) {
      refuse("the copy to the replica has not caught up");
    }
  });
  // After a failure only QEMU knows how far the step has come.
  GraphState after = outcome.ok() ? graph.state() : BlockGraph(domain->handle.get(), paths).state();
  if (!outcome.ok() && after.link.state == LinkIs::failed) after.link.error = outcome.text;
  remember(*domain, std::move(after));
  if (!outcome.ok()) throw Refused{outcome};
}

// The VM is resumed even after a failure. It then pauses at its next write, with a disk error,
// and the `detach` that follows resumes it.
void LibvirtReplication::with_vm_paused(const DomainFound& domain,
                                        const std::function<void()>& work) {
  const auto hide_until = [&](Clock::time_point until) {
    const std::lock_guard lock(mutex_);
    known_[domain.metadata->instance].paused_until = until;
  };
  int state = 0, reason = 0;
  if (virDomainGetState(domain.handle.get(), &state, &reason, 0) != 0) refuse(last_error().text);
  if (state == VIR_DOMAIN_PAUSED && reason != VIR_DOMAIN_PAUSED_IOERROR) return work();
  hide_until(Clock::time_point::max());
  Outcome outcome = guarded([&] {
    if (virDomainSuspend(domain.handle.get()) != 0) refuse(last_error().text);
    work();
  });
  if (virDomainResume(domain.handle.get()) != 0 && outcome.ok()) {
    outcome = {FailureKind::other, "cannot resume the VM: " + last_error().text};
  }
  hide_until(Clock::now());
  if (!outcome.ok()) throw Refused{outcome};
}

void LibvirtReplication::remember(const DomainFound& domain, GraphState graph) {
  const InstanceName& name = domain.metadata->instance;
  graph.link.layout.id = disks_.disk_id(name);
  graph.link.layout.image_sample = disks_.image_sample(name);
  const HypervisorProcess process = hypervisor_.processes.process(domain.name);
  const std::lock_guard lock(mutex_);
  Known& known = known_[name];
  // QEMU does not show that a link has failed for one of check_link()'s reasons.
  const ReplicaLink& before = known.graph.link;
  if (known.process == process && before.state == LinkIs::failed && is_connected(graph.link) &&
      before.generation == graph.link.generation) {
    return;
  }
  known.process = process;
  known.graph = std::move(graph);
}

void LibvirtReplication::refresh(const InstanceName& name) {
  (void)guarded([&] {
    const auto domain = hypervisor_.find(name);
    if (!domain || !domain->metadata || is_occupied(domain->handle)) return;
    remember(*domain, BlockGraph(domain->handle.get(), paths_of(*domain->metadata)).state());
  });
}

void LibvirtReplication::disconnect(const InstanceName& name, std::uint64_t generation) {
  const std::lock_guard lock(mutex_);
  const auto known = known_.find(name);
  if (known == known_.end() || known->second.graph.link.generation >= generation) return;
  const auto sockets = LinkSockets::of(known->second.process.pid, known->second.graph.port);
  if (sockets) sockets->shut_down();
}

void LibvirtReplication::check_link(const PolledVm& vm, Known& known) {
  ReplicaLink& link = known.graph.link;
  const bool is_linked = link.state == LinkIs::attached || link.state == LinkIs::failed;
  const std::string problem =
      hypervisor_.link.own_disk_errors().problem(vm.metadata.instance.value, Clock::now());
  if (is_linked && !problem.empty()) {
    fail_link(link, problem);
    link.own_disk_fails = true;
    return;
  }
  if (link.own_disk_fails) link.own_disk_fails = !can_write_beside(disks_, vm.metadata.instance);
  if (!is_connected(link)) return;
  const bool attached = link.state == LinkIs::attached;
  const auto sockets = LinkSockets::of(vm.process.pid, known.graph.port);
  const auto received = sockets ? sockets->received_while_waiting() : std::nullopt;
  if (!received || received != known.received) known.waiting_since = Clock::now();
  known.received = received;
  const auto timeout = link.state == LinkIs::copying ? copy_timeout : attached_timeout;
  if (attached && vm.disk_fails && !can_write_beside(disks_, vm.metadata.instance)) {
    fail_link(link, "the host cannot write to the disk; check its free space");
    link.own_disk_fails = true;
  } else if (sockets && sockets->established() < link.layout.sizes.size()) {
    fail_link(link, "the connection to the replica was lost");
  } else if (attached && vm.disk_fails) {
    fail_link(link, "a write to the replica failed; check the free space on its host");
  } else if (Clock::now() - known.waiting_since >= timeout) {
    fail_link(link, "the replica has not responded for " + format_duration(timeout));
    sockets->shut_down();
  }
}

void LibvirtReplication::fill(HostPoll& poll, Clock::time_point began) {
  poll.host.replicas = replicas_.list(poll.disks.promised_bytes);
  std::set<std::uint16_t> ports;
  for (const Replica& replica : poll.host.replicas) ports.insert(replica.port);
  firewall_.keep_replicas(ports);
  poll.host.capabilities[Capability::replication] =
      poll.has_processes ? nbd_server_problem() : "libvirt's test driver does not support it";
  const std::lock_guard lock(mutex_);
  // A VM that has started since the poll began is only asked about again.
  std::erase_if(known_, [&](const auto& entry) {
    const auto is_it = [&](const PolledVm& vm) { return vm.metadata.instance == entry.first; };
    return entry.second.paused_until < began && std::ranges::none_of(poll.vms, is_it);
  });
  for (PolledVm& vm : poll.vms) {
    if (!storage_traits(vm.metadata.disk).replicated || !poll.has_processes) continue;
    const auto found = known_.find(vm.metadata.instance);
    vm.link.state = LinkIs::unknown;
    if (found == known_.end() || found->second.process != vm.process) continue;
    Known& known = found->second;
    // The poll may have seen the VM in the middle of a step, or before the step resumed it.
    if (known.paused_until >= began && vm.run == RunState::paused) {
      vm.run = RunState::running;
      vm.disk_fails = false;
    }
    check_link(vm, known);
    vm.link = known.graph.link;
    if (is_connected(vm.link)) continue;
    vm.link.layout.used_bytes = rounded_allocation(paths_of(vm.metadata));
  }
}

}  // namespace cierzo::libvirt
