#include "resources/providers/libvirt/replication/driver.hpp"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <thread>
#include <utility>
#include <vector>

#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/model/storage/metadata_cache.hpp"
#include "resources/os/files.hpp"
#include "resources/providers/libvirt/replication/auditor.hpp"
#include "resources/providers/libvirt/replication/dirty_bitmaps.hpp"
#include "resources/providers/libvirt/replication/link_sockets.hpp"
#include "resources/storage/local/disk_check.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/nbd/digests.hpp"
#include "resources/storage/replica/saved_blocks.hpp"

namespace cierzo::libvirt {
namespace {

using LinkIs = ReplicaLink::State;

// A link fails after a request has been open for this long without any reply. A full copy gets
// longer, because it ends with the flush of all that it has written.
constexpr auto attached_timeout = std::chrono::seconds(10), copy_timeout = std::chrono::seconds(60);
// A server answers nothing while it creates or deletes a snapshot, so large disks get a second more
// for each of these.
constexpr std::uint64_t bytes_per_timeout_second = 100ULL << 30;
constexpr const char* replica_write_error =
    "a write to the replica failed; check the free space on its host";
constexpr std::size_t probe_bytes = 1 << 20;
constexpr std::uint64_t unwritable_below_bytes =
    4 << 20;  // More than release_reserved_space() frees.
constexpr auto step_wait_limit = std::chrono::seconds(2);
// A catch-up that ends within this time is attached by the same step.
constexpr auto quick_catch_up = std::chrono::milliseconds(700);
constexpr auto catch_up_poll_interval = std::chrono::milliseconds(10);
// A bitmap is shrunk when it marks this much or has stopped growing, and otherwise at this
// interval. The flush after the last write tells the replica that the disk is idle.
constexpr std::uint64_t shrink_above_bytes = 4 << 20;
constexpr auto idle_shrink_interval = std::chrono::seconds(60);
// In the directory of a link. It has Replicate::address, and need not outlast the VM.
constexpr const char* receiver_file = "/receiver";

// Root may use blocks that QEMU may not, so a write of the agent does not tell.
bool has_space_beside(const Disks& disks, const InstanceName& name) {
  DiskSpace space;
  if (!guarded([&] { space = space_in(disks.directory_of(name)); }).ok()) return false;
  return space.total == 0 || space.free >= unwritable_below_bytes;
}

// Finds a full file system, and a failing disk whose event came while the agent was not running.
bool can_write_beside(const Disks& disks, const InstanceName& name) {
  if (!has_space_beside(disks, name)) return false;
  const std::string path = disks.overlay_path(name) + ".probe";
  const bool written = guarded([&] { write_whole_file(path, std::string(probe_bytes, 'x')); }).ok();
  (void)std::remove(path.c_str());
  return written;
}

FlushCounts flush_counts_of(const Disks& disks, const InstanceName& name) {
  return {disks.overlay_path(name) + flush_counts_suffix, disks.disk_id(name)};
}

// The hosts have an agent's address with an optional scheme and port.
std::string replica_host(std::string address) {
  if (address.starts_with("tcp://")) address.erase(0, 6);
  if (address.starts_with('[')) return address.substr(1, address.find(']') - 1);
  const std::size_t colon = address.find(':');
  return colon == address.rfind(':') ? address.substr(0, colon) : address;
}

WriteTotals read_write_totals(const BlockNodes& nodes) {
  WriteTotals totals;
  for (const Json& device : nodes.call("query-blockstats")) {
    const auto add = [&stats = device.at("stats")](WriteTotals::Requests& requests,
                                                   const std::string& kind) {
      requests.count += stats.value(kind + "_operations", std::uint64_t{0});
      requests.nanoseconds += stats.value(kind + "_total_time_ns", std::uint64_t{0});
    };
    add(totals.writes, "wr");
    add(totals.flushes, "flush");
  }
  return totals;
}

// Flushes an attached replica, and clears the bits of the writes that it has. The flush comes from
// a connection of the agent, so the guest does not wait for it.
void shrink_bitmap(BlockGraph& graph, std::uint64_t generation, const ReplicaConnection& connection,
                   const FlushCounts& counts) {
  clear_replicated_dirty_bits(graph.nodes(), generation, [&] {
    connection.flush(graph.state().primary.layout.sizes);
    if (!graph.has_every_write(generation)) refuse("a write has not reached the replica");
    counts.store(generation, connection.count_flush());
  });
}

void measure_files(const VolumePaths& files, DiskLayout& layout) {
  layout.used_bytes = rounded_allocation(files);
  for (const auto& file : files) layout.allocated[file.first] = rounded_allocation({file});
}

}  // namespace

LibvirtReplication::LibvirtReplication(const LibvirtConfig& config, Hypervisor& hypervisor,
                                       const Disks& disks, Firewall& firewall)
    : config_(config),
      hypervisor_(hypervisor),
      disks_(disks),
      firewall_(firewall),
      replicas_(
          disks,
          {config.replication.address, config.replication.first_port, config.replication.last_port,
           std::bind_front(&Firewall::admit_replica, &firewall)},
          config.replication.hash_rate) {}

std::string LibvirtReplication::links_directory(const InstanceName& name) const {
  return config_.state_directory + "/links/" + name.value;
}

VolumePaths LibvirtReplication::paths_of(const VmMetadata& vm) const {
  return disks_.files(vm.instance, &vm.volumes);
}

// The audit files are in the first available class, so that they outlast a change of the disk's
// class.
AuditFiles LibvirtReplication::audits_of(const InstanceName& name) const {
  return {saved_blocks_root(disks_.classes().first_directory()), name, disks_.disk_id(name)};
}

void LibvirtReplication::note_start(const DomainFound& domain) const {
  if (!storage_traits(domain.metadata->disk).replicated) return;
  (void)guarded([&] {
    BlockNodes nodes(domain.handle.get(), paths_of(*domain.metadata));
    track_writes_since_start(nodes);
  });
}

NamedLock LibvirtReplication::lock_replication_steps(const InstanceName& name) {
  NamedLock lock(links_directory(name), step_wait_limit);
  if (!lock.is_held())
    refuse(FailureKind::timeout, "a replica of " + name.value + " is changing; try again");
  return lock;
}

void LibvirtReplication::run_without_quorum_nodes(const DomainFound& domain,
                                                  const std::set<std::uint64_t>& replicas,
                                                  const std::function<void(BlockNodes&)>& work) {
  const auto no_step = lock_replication_steps(domain.metadata->instance);
  const VolumePaths paths = paths_of(*domain.metadata);
  BlockGraph graph(domain.handle.get(), paths);
  const PrimaryState state = graph.state().primary;
  const auto is_gone = [&](std::uint64_t generation) { return !state.link(generation); };
  if (!state.is_settled() || std::ranges::any_of(replicas, is_gone))
    refuse("the replicas of " + domain.name.domain + " have changed; try again");
  if (state.links.empty()) return work(graph.nodes());
  const Outcome outcome = guarded([&] {
    with_vm_paused(domain, [&] { graph.run_without_quorum_nodes([&] { work(graph.nodes()); }); });
  });
  // After a failure only QEMU knows whether the quorums are back.
  if (!outcome.ok()) cache_graph_state(domain, BlockGraph(domain.handle.get(), paths).state());
  require_ok(outcome);
}

void LibvirtReplication::resize_files(const DomainFound& domain,
                                      const std::function<void()>& work) {
  const auto no_step = lock_replication_steps(domain.metadata->instance);
  const VolumePaths paths = paths_of(*domain.metadata);
  BlockGraph graph(domain.handle.get(), paths);
  if (!graph.state().primary.links.empty())
    refuse("a replica is still attached to " + domain.name.domain);
  remove_inconsistent_bitmaps(graph.nodes());
  const Outcome outcome = guarded(work);
  (void)guarded([&] {  // With its old cache, a disk is only slower until the next start.
    const BlockNodes grown(domain.handle.get(), paths);
    for (std::size_t i = 0; i < grown.disks.size(); ++i) {
      const std::uint64_t cache = metadata_cache_bytes(grown.disks[i].bytes);
      if (cache > metadata_cache_bytes(graph.nodes().disks[i].bytes))
        grown.set_option(grown.disks[i].top, "cache-size=" + std::to_string(cache));
    }
  });
  if (storage_traits(domain.metadata->disk).replicated)
    cache_graph_state(domain, BlockGraph(domain.handle.get(), paths).state());
  require_ok(outcome);
}

Outcome LibvirtReplication::perform(const InstanceName& name, const Replicate& step) {
  const NamedLock no_snapshot(links_directory(name));
  return guarded([&] {
    switch (step.step) {
      case Replicate::Step::hash:
      case Replicate::Step::copy:
      case Replicate::Step::attach:
      case Replicate::Step::detach:
        return change_link(name, step);
      case Replicate::Step::serve:
        if (step.reuses_disk && hypervisor_.find(name))
          refuse(FailureKind::already_exists, "VM " + name.value + " still exists");
        return replicas_.serve(name, step);
      case Replicate::Step::revert:
        return replicas_.revert(name, step.generation);
      case Replicate::Step::confirm:
        return replicas_.confirm(name, step.generation);
      case Replicate::Step::stop:
        return replicas_.stop(name, step.generation);
      case Replicate::Step::erase:
        return replicas_.erase(name, step.generation);
      case Replicate::Step::retain:
        return replicas_.retain(name, step.generation, step.spare);
      case Replicate::Step::digest:
        return replicas_.digest(name, step.generation, step.audit);
      case Replicate::Step::inspect:
        return replicas_.inspect(name, step.generation);
      case Replicate::Step::promote:
        if (hypervisor_.find(name)) {
          refuse(FailureKind::already_exists, "VM " + name.value + " still exists");
        }
        // A damaged replica must not replace a disk, even one whose host is down.
        // (rule 25.10: damaged or outdated disks)
        const bool is_checked = replicas_.verify(name, step.generation, step.hurries);
        replicas_.promote(name, step.generation, step.incarnation);
        if (is_checked) skip_next_structure_check(disks_, name);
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
  const bool adds_nodes =
      step.step == Replicate::Step::copy || step.step == Replicate::Step::attach;
  BlockGraph graph = adds_nodes ? jobs.abort_backup_and_read_graph(*domain, paths)
                                : BlockGraph(domain->handle.get(), paths);
  const PrimaryState before = graph.state().primary;
  const ReplicaLink* link = before.link(step.generation);
  const Outcome outcome = guarded([&] {
    if (step.step == Replicate::Step::detach) return detach(*domain, graph, step);
    if (step.step == Replicate::Step::attach) {
      if (link && link->state == LinkIs::copied) return attach(*domain, graph, step);
      if (link && link->state == LinkIs::attached) return;
      refuse("the copy to the replica has not caught up");
    }
    if (link) return;
    const bool mirrors = step.step == Replicate::Step::copy && step.method == SyncMethod::full;
    if (mirrors ? !before.links.empty() : !before.is_settled())
      refuse("the VM has another replica");
    if (step.step == Replicate::Step::hash) return hash(*domain, graph, step.generation);
    if (before.links.empty()) hypervisor_.link.own_disk_errors().forget(name.value);
    copy(*domain, graph, step);
  });
  // After a failure only QEMU knows how far the step has come.
  GraphState after = outcome.ok() ? graph.state() : BlockGraph(domain->handle.get(), paths).state();
  for (ReplicaLink& replica_link : after.primary.links) {
    if (!outcome.ok() && replica_link.state == LinkIs::failed) replica_link.error = outcome.text;
  }
  cache_graph_state(*domain, std::move(after));
  require_ok(outcome);
}

// A second process reads the files. The pause flushes them, and the bitmap covers all later writes.
void LibvirtReplication::hash(const DomainFound& domain, BlockGraph& graph,
                              std::uint64_t generation) {
  const auto connection = connection_to(domain, generation);
  std::map<std::string, std::string> files;
  for (const GraphDisk& disk : graph.nodes().disks)
    files[disk.top_path] = connection->own_digests(disk.volume);
  std::unique_lock lock(mutex_);
  if (peer_of(domain, generation).hashing) return;
  lock.unlock();
  wake_if_suspended(domain.handle);
  // QEMU ignores a flush that fails in a pause, and an earlier pause may have been for lack of
  // space. Writes that only its cached tables know would be in neither the digests nor the bitmap.
  if (run_state(domain.handle) == RunState::paused)
    refuse("the disk cannot be compared while its VM is paused");
  with_vm_paused(domain, [&] {
    if (!has_space_beside(disks_, domain.metadata->instance))
      refuse("the disk cannot be compared while its file system is full");
    track_writes(graph.nodes());
  });
  lock.lock();
  peer_of(domain, generation).hashing = std::make_shared<BackgroundTask>(
      std::bind_front(hash_disks, files, config_.replication.hash_rate));
}

void LibvirtReplication::copy(const DomainFound& domain, BlockGraph& graph, const Replicate& step) {
  const std::uint64_t generation = step.generation;
  const auto connection = connection_to(domain, generation);
  const bool compares = step.method == SyncMethod::comparison;
  if (const std::lock_guard lock(mutex_); compares) {
    const auto& hashing = peer_of(domain, generation).hashing;
    const auto hashed = hashing ? hashing->outcome() : std::nullopt;
    if (!hashed || !hashed->ok()) refuse("the disk has not been hashed");
  }
  std::ofstream(connection->directory() + receiver_file) << replica_host(step.address);
  const auto rate = [&] { return update_transfer_progress(domain, {LinkIs::copying, generation}); };
  (void)rate();  // The replica's host grants a rate while QEMU connects.
  graph.add_link(generation, step.key.reveal());
  connection->store(probe_replica_server(replica_host(step.address), step.port), step.port,
                    step.key.reveal());
  const NbdAddress server = connection->address().value();
  // Without the bitmap, the next attempt is a comparison.
  if (step.method == SyncMethod::bitmap &&
      connection->flush_count() <
          flush_counts_of(disks_, domain.metadata->instance).of(step.base)) {
    remove_bitmap(graph.nodes(), step.base);
    refuse("the replica lacks writes that it has confirmed, so it must be compared with the disk");
  }
  // A copy would fill the queues of a slow link before the next poll.
  const auto tune_sockets = [&] {
    const auto pid = hypervisor_.processes.process(domain.name).pid;
    if (const auto sockets = LinkSockets::of(pid, server)) sockets->tune(true);
  };
  graph.connect(generation, server);
  tune_sockets();
  if (step.method == SyncMethod::full) return graph.mirror(generation, step.with_image, rate());
  // The VM is about to depend on the link, so polls must watch it even if this step hangs.
  GraphState joining = graph.state();
  *find_by(joining.primary.links, &ReplicaLink::generation, generation) = {LinkIs::copying,
                                                                           generation};
  joining.in_quorum.insert(generation);
  cache_graph_state(domain, std::move(joining));
  if (!compares && step.base == 0) refuse("no bitmap covers the replica");
  const InstanceName& name = domain.metadata->instance;
  ResyncAuditor auditor(graph.nodes(), step, audits_of(name), was_changed_at_rest(disks_, name));
  for (GraphDisk& disk : graph.nodes().disks) {
    // A replica that a bitmap covers has digests only for the blocks that it has changed itself.
    if (!compares) clear_digests(connection->own_digests(disk.volume), disk.bytes);
    const Extents differences = connection->find_differences(disk.volume, disk.bytes);
    auditor.audit_target(disk, *connection, differences);
    for (const std::uint64_t other : step.generations)
      auditor.audit_attached(disk, other, *connection_to(domain, other),
                             connection->own_digests(disk.volume));
    begin_bitmap(graph.nodes(), disk, generation, compares ? 0 : step.base, differences,
                 connection->control());
    remove_file(connection->own_digests(disk.volume));
  }
  stop_tracking_writes(graph.nodes());
  hypervisor_.block_jobs.abort_backup_for_replica(domain);
  with_vm_paused(domain, [&] { graph.join(generation, server); });
  tune_sockets();
  graph.catch_up(generation, rate());
  const auto state = [&] { return graph.state().primary.link(generation)->state; };
  for (const auto until = Clock::now() + quick_catch_up;
       state() == LinkIs::copying && Clock::now() < until; graph.read_jobs()) {
    graph.set_rate(rate());
    std::this_thread::sleep_for(catch_up_poll_interval);  // libvirt drops the events of our jobs.
  }
  if (state() == LinkIs::copied) attach(domain, graph, step);
}

void LibvirtReplication::attach(const DomainFound& domain, BlockGraph& graph,
                                const Replicate& step) {
  const auto connection = connection_to(domain, step.generation);
  const auto sizes = graph.state().primary.layout.sizes;
  connection->flush(sizes);  // The guest need not wait for most of it.
  // The bitmap must not be used for files that are put back to a time before the sync has ended.
  const FlushCounts counts = flush_counts_of(disks_, domain.metadata->instance);
  const std::uint64_t next_count = connection->flush_count() + 1;
  (void)guarded([&] { counts.store(step.generation, next_count); });  // The disk may be full.
  hypervisor_.block_jobs.abort_backup_for_replica(domain);
  with_vm_paused(domain, [&] {
    graph.attach(step.generation, [&] { connection->flush(sizes, attached_timeout); });
  });
  remove_bitmap(graph.nodes(), step.base);
  // After a catch-up the bitmap still marks all that was sent, which may be the whole disk. The
  // link is reported as attached only after this, and is sound even if this fails.
  (void)guarded([&] { shrink_bitmap(graph, step.generation, *connection, counts); });
}

void LibvirtReplication::detach(const DomainFound& domain, BlockGraph& graph,
                                const Replicate& step) {
  std::set<std::uint64_t> leaving;
  for (const ReplicaLink& link : graph.state().primary.links) {
    if (is_detached_by(step, link.generation)) leaving.insert(link.generation);
  }
  std::vector<std::shared_ptr<BackgroundTask>> hashing;
  {
    const std::lock_guard lock(mutex_);
    for (auto& [generation, peer] : cached_state_of(domain).peers) {
      if (peer.hashing && is_detached_by(step, generation))
        hashing.push_back(std::move(peer.hashing));
    }
  }
  if (!hashing.empty()) stop_tracking_writes(graph.nodes());
  if (leaving.empty()) return;
  graph.yank(leaving);
  hypervisor_.block_jobs.abort_jobs_for_replica_detach(domain);
  const auto detach_all = [&] { graph.detach(leaving, starting_rate); };  // Until refresh().
  if (!graph.needs_pause_to_detach()) return detach_all();
  with_vm_paused(domain, detach_all);
}

// The VM is resumed even after a failure. It then pauses at its next write, with a disk error,
// and the `detach` that follows resumes it.
void LibvirtReplication::with_vm_paused(const DomainFound& domain,
                                        const std::function<void()>& work) {
  const auto hide_until = [&](Clock::time_point until) {
    const std::lock_guard lock(mutex_);
    cached_state_of(domain).paused_until = until;
  };
  wake_if_suspended(domain.handle);
  int state = 0, reason = 0;
  if (virDomainGetState(domain.handle.get(), &state, &reason, 0) != 0) refuse(last_error().text);
  if (state == VIR_DOMAIN_PAUSED && reason != VIR_DOMAIN_PAUSED_IOERROR) return work();
  hide_until(Clock::time_point::max());
  Outcome outcome = guarded([&] {
    if (virDomainSuspend(domain.handle.get()) != 0) refuse(last_error().text);
    work();
  });
  if (virDomainResume(domain.handle.get()) != 0 && outcome.ok()) {
    const std::string error = last_error().text;
    // libvirt resumes the VM itself when its migration fails.
    if (run_state(domain.handle) != RunState::running)
      outcome = {FailureKind::other, "cannot resume the VM: " + error};
  }
  hide_until(Clock::now());
  if (!outcome.ok()) throw Refused{outcome};
}

LibvirtReplication::Known& LibvirtReplication::cached_state_of(const DomainFound& domain) {
  const HypervisorProcess process = hypervisor_.processes.process(domain.name);
  Known& known = known_[domain.metadata->instance];
  if (known.process != process) known = {process, {{.unknown = true}}, {}};
  known.changed_at = Clock::now();
  return known;
}

LibvirtReplication::Peer& LibvirtReplication::peer_of(const DomainFound& domain,
                                                      std::uint64_t generation) {
  Peer& peer = cached_state_of(domain).peers[generation];
  if (peer.connection) return peer;
  const std::string directory = links_directory(domain.metadata->instance);
  peer.connection =
      std::make_shared<ReplicaConnection>(directory + "/" + std::to_string(generation));
  peer.shrunk_at = Clock::now();
  return peer;
}

std::shared_ptr<ReplicaConnection> LibvirtReplication::connection_to(const DomainFound& domain,
                                                                     std::uint64_t generation) {
  const std::lock_guard lock(mutex_);
  const auto connection = peer_of(domain, generation).connection;
  make_private_directory(config_.state_directory + "/links");
  make_private_directory(links_directory(domain.metadata->instance));
  make_private_directory(connection->directory());
  return connection;
}

std::uint64_t LibvirtReplication::update_transfer_progress(const DomainFound& domain,
                                                           const ReplicaLink& link) {
  const std::string receiver =
      file_text(connection_to(domain, link.generation)->directory() + receiver_file);
  const std::lock_guard lock(mutex_);
  Peer& peer = peer_of(domain, link.generation);
  if (!peer.transfer) peer.transfer = hypervisor_.transfers.open({.address = receiver});
  peer.transfer->moved += link.done - std::min(link.done, peer.counted);
  peer.counted = link.done;
  return peer.transfer->rate;
}

void LibvirtReplication::cache_graph_state(const DomainFound& domain, GraphState graph) {
  const InstanceName& name = domain.metadata->instance;
  graph.primary.layout.id = disks_.disk_id(name);
  graph.primary.layout.image_sample = disks_.image_sample(name);
  graph.primary.findings = audits_of(name).newest();
  const std::lock_guard lock(mutex_);
  Known& known = cached_state_of(domain);
  for (const ReplicaLink& link : graph.primary.links) {
    Peer& peer = peer_of(domain, link.generation);
    peer.hashing.reset();
    if (link.state != LinkIs::copying) peer.transfer.reset();
  }
  std::erase_if(known.peers, [&](const auto& entry) {
    return !entry.second.hashing && !graph.primary.link(entry.first);
  });
  for (const std::filesystem::path& directory : try_list_directory(links_directory(name))) {
    const auto is_its = [&](const auto& entry) {
      return entry.second.connection->directory() == directory;
    };
    if (std::ranges::none_of(known.peers, is_its)) (void)guarded([&] { remove_tree(directory); });
  }
  known.own_disk_fails = known.own_disk_fails && !graph.primary.links.empty();
  if (!std::ranges::includes(graph.in_quorum, known.graph.in_quorum)) known.waits = {};
  known.graph = std::move(graph);
}

void LibvirtReplication::refresh(const InstanceName& name) {
  const NamedLock no_snapshot(links_directory(name));
  (void)guarded([&] {
    const auto domain = hypervisor_.find(name);
    if (!domain || !domain->metadata || is_domain_busy(domain->handle)) return;
    BlockGraph graph(domain->handle.get(), paths_of(*domain->metadata));
    const GraphState state = graph.state();
    cache_graph_state(*domain, state);
    for (const ReplicaLink& link : state.primary.links) {
      if (link.state == LinkIs::copying) graph.set_rate(update_transfer_progress(*domain, link));
    }
  });
}

void LibvirtReplication::clear_replicated_bits_of_disks(const InstanceName& name) {
  (void)guarded([&] {
    const auto domain = hypervisor_.find(name);
    if (!domain || !domain->metadata || is_domain_busy(domain->handle)) return;
    if (run_state(domain->handle) != RunState::running) return;
    BlockGraph graph(domain->handle.get(), paths_of(*domain->metadata));
    const PrimaryState state = graph.state().primary;
    {
      const WriteTotals totals = read_write_totals(graph.nodes());
      const std::lock_guard lock(mutex_);
      cached_state_of(*domain).waits.note_totals(totals, Clock::now().time_since_epoch());
    }
    for (const auto& entry : find_valid_bitmaps(graph.nodes())) {
      const std::uint64_t generation = entry.first, dirty = entry.second;
      const ReplicaLink* link = state.link(generation);
      if (dirty == 0 || !link || link->state != LinkIs::attached) continue;
      std::unique_lock lock(mutex_);
      Known& known = cached_state_of(*domain);
      Peer* peer = find_value(known.peers, generation);
      // Until the cache shows the link as attached, attach() may be shrinking its bitmap.
      const ReplicaLink* cached = known.graph.primary.link(generation);
      if (!peer || !peer->error.empty() || !cached || cached->state != LinkIs::attached) continue;
      const bool grows = std::exchange(peer->dirty_bytes, dirty) != dirty;
      if (grows && dirty < shrink_above_bytes &&
          Clock::now() - peer->shrunk_at < idle_shrink_interval)
        continue;
      peer->dirty_bytes = 0;
      peer->shrunk_at = Clock::now();
      const auto connection = peer->connection;
      lock.unlock();
      shrink_bitmap(graph, generation, *connection, flush_counts_of(disks_, name));
    }
  });
}

void LibvirtReplication::disconnect(const InstanceName& name, const Replicate& detach) {
  hypervisor_.block_jobs.cancel_scrub(name, "a change of the replica");
  const std::lock_guard lock(mutex_);
  const Known* known = find_value(known_, name);
  if (!known) return;
  for (const auto& [generation, peer] : known->peers) {
    if (!is_detached_by(detach, generation)) continue;
    peer.connection->cancel();
    const auto server = peer.connection->address();
    const auto sockets = server ? LinkSockets::of(known->process.pid, *server) : std::nullopt;
    if (sockets) sockets->shut_down();
  }
}

// Returns the VMs with a disk error for which this host's disk is to blame. It writes without the
// mutex, which disconnect() and `detach` need.
std::set<InstanceName> LibvirtReplication::probe_own_disks(const HostPoll& poll) {
  std::set<InstanceName> unwritable;
  for (const PolledVm& vm : poll.vms) {
    const InstanceName& name = vm.metadata.instance;
    std::unique_lock lock(mutex_);
    const Known* known = find_value(known_, name);
    if (!known || !(known->own_disk_fails || (vm.disk_fails && !known->graph.in_quorum.empty())))
      continue;
    lock.unlock();
    // A disk that QEMU has blamed already might only hold up the poll.
    const bool is_blamed =
        !hypervisor_.link.own_disk_errors().problem(name.value, Clock::now()).empty();
    if (is_blamed || !can_write_beside(disks_, name)) unwritable.insert(name);
  }
  return unwritable;
}

void LibvirtReplication::check_links(const PolledVm& vm, Known& known, const PolledFiles& files) {
  const InstanceName& name = vm.metadata.instance;
  const OwnDiskErrors& errors = hypervisor_.link.own_disk_errors();
  const PrimaryState& graph = known.graph.primary;
  const std::set<std::uint64_t>& in_quorum = known.graph.in_quorum;
  std::string own = in_quorum.empty() ? "" : errors.problem(name.value, Clock::now());
  const bool is_paused = vm.disk_fails && !in_quorum.empty();
  if (own.empty() && (is_paused || known.own_disk_fails) && files.unwritable.contains(name))
    own = "the host cannot write to the disk; check its free space";
  known.own_disk_fails = !own.empty();
  // A failed write of the firmware keeper does not pause the VM.
  const bool has_keeper = vm.metadata.volumes.contains(firmware_volume);
  const std::uint64_t length = value_or(files.lengths, name);
  bool is_explained = false;
  Duration silence{};
  for (const ReplicaLink& link : graph.links) {
    Peer& peer = known.peers.at(link.generation);
    if (!own.empty()) peer.error = own;
    const auto server = peer.connection->address();
    const bool is_up = peer.error.empty() && link.state != LinkIs::failed;
    const auto sockets = is_up && server ? LinkSockets::of(vm.process.pid, *server) : std::nullopt;
    if (sockets) sockets->tune(link.state != LinkIs::attached);
    const auto received = sockets ? sockets->received_while_waiting() : std::nullopt;
    if (!received || received != peer.received) peer.waiting_since = Clock::now();
    peer.received = received;
    if (received && link.state == LinkIs::attached) silence = std::max(silence, sockets->silence());
    const bool mirrors = link.state == LinkIs::copying && !in_quorum.contains(link.generation);
    const auto timeout = (mirrors ? copy_timeout : attached_timeout) +
                         std::chrono::seconds(length / bytes_per_timeout_second);
    if (sockets && sockets->established() < graph.layout.sizes.size()) {
      peer.error = "the connection to the replica was lost";
    } else if (is_up && (is_paused || has_keeper) && errors.blames(name.value, link.generation)) {
      peer.error = replica_write_error;
    } else if (sockets && Clock::now() - peer.waiting_since >= timeout) {
      peer.error = "the replica has not responded for " + format_duration(timeout);
      peer.connection->cancel();
      sockets->shut_down();
    } else if (const std::string receiver = file_text(peer.connection->directory() + receiver_file);
               is_up && !receiver.empty() && firewall_.is_unlisted_address(receiver)) {
      // The link still works, so it is replaced before the loss of that address stalls the guest.
      peer.error = "the host of the replica no longer has the address " + receiver;
    }
    is_explained = is_explained || !peer.error.empty() || link.state == LinkIs::failed;
  }
  known.waits.note_silence(silence, Clock::now().time_since_epoch());
  // Without an event, the newest replica is the most likely cause. If it is not, the VM pauses
  // again.
  if (is_paused && !is_explained) known.peers.at(*in_quorum.rbegin()).error = replica_write_error;
}

PrimaryState LibvirtReplication::describe(const Known& known) {
  PrimaryState state = known.graph.primary;
  state.own_disk_fails = known.own_disk_fails;
  state.writes_wait =
      state.has_link(LinkIs::attached) && known.waits.keep_waiting(Clock::now().time_since_epoch());
  for (ReplicaLink& link : state.links) {
    const std::string& error = known.peers.at(link.generation).error;
    if (!error.empty()) link = {LinkIs::failed, link.generation, 0, 0, error};
  }
  for (const auto& [generation, peer] : known.peers) {
    if (!peer.hashing) continue;
    const TaskControl::Progress progress = peer.hashing->progress();
    const std::optional<Outcome> outcome = peer.hashing->outcome();
    ReplicaLink& link = state.links.emplace_back(
        ReplicaLink{LinkIs::hashing, generation, progress.bytes, progress.done});
    if (outcome)
      link = {outcome->ok() ? LinkIs::hashed : LinkIs::failed, generation, 0, 0, outcome->text};
  }
  return state;
}

LibvirtReplication::PolledFiles LibvirtReplication::read_files(HostPoll& poll) {
  poll.host.replicas = replicas_.list(poll.disks.classes, &poll.disks.unreadable_files);
  (void)guarded([&] {
    for (const auto& [name, directory] : disks_.classes().available())
      expire_saved_blocks(directory, std::filesystem::file_time_type::clock::now());
  });
  PolledFiles files{probe_own_disks(poll), {}};
  for (PolledVm& vm : poll.vms) {
    if (!storage_traits(vm.metadata.disk).copied_on_migration) continue;
    (void)guarded([&] {  // A VM keeps its open files when its storage class is unmounted.
      const VolumePaths paths = paths_of(vm.metadata);
      measure_files(paths, vm.primary.layout);
      files.lengths[vm.metadata.instance] = total_length(paths);
    });
  }
  return files;
}

void LibvirtReplication::fill(HostPoll& poll, const PolledFiles& files, Clock::time_point began) {
  std::set<std::uint16_t> ports;
  for (const Replica& replica : poll.host.replicas) ports.insert(replica.port);
  // The server of a replica that cannot be listed still needs the rule that protects its port.
  if (poll.disks.unreadable_files.empty()) firewall_.set_live_replica_ports(ports, began);
  poll.host.capabilities[Capability::replication] =
      poll.has_processes ? nbd_server_problem() : "libvirt's test driver does not support it";
  const std::lock_guard lock(mutex_);
  // A VM that has started since the poll began is only asked about again.
  std::erase_if(known_, [&](const auto& entry) {
    const auto is_it = [&](const PolledVm& vm) { return vm.metadata.instance == entry.first; };
    const Known& known = entry.second;
    if (known.changed_at >= began || known.paused_until >= began ||
        std::ranges::any_of(poll.vms, is_it))
      return false;
    for (const auto& [generation, peer] : known.peers) peer.connection->cancel();
    (void)guarded([&] { remove_tree(links_directory(entry.first)); });
    hypervisor_.link.own_disk_errors().forget(entry.first.value);
    return true;
  });
  for (PolledVm& vm : poll.vms) {
    if (!storage_traits(vm.metadata.disk).replicated || !poll.has_processes) continue;
    Known* known = find_value(known_, vm.metadata.instance);
    vm.primary.unknown = true;
    if (!known || known->process != vm.process || known->graph.primary.unknown) continue;
    // The poll may have seen the VM in the middle of a step, or before the step resumed it.
    if (known->paused_until >= began && vm.run == RunState::paused) {
      vm.run = RunState::running;
      vm.disk_fails = false;
    }
    known->graph.primary.layout.used_bytes = vm.primary.layout.used_bytes;
    known->graph.primary.layout.allocated = vm.primary.layout.allocated;
    check_links(vm, *known, files);
    vm.primary = describe(*known);
  }
}

}  // namespace cierzo::libvirt
