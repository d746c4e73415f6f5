#include "resources/providers/libvirt/replication/disk_access.hpp"

#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/os/error.hpp"
#include "resources/providers/libvirt/replication/monitor.hpp"

namespace cierzo::libvirt {
namespace {

Json ask_for_block_nodes(const DomainFound& domain) {
  return ask_monitor(domain.handle.get(), "query-named-block-nodes", {{"flat", true}});
}

// QEMU fails the listing at a node that has lost its driver, and has no error class for that.
DiskAccess judge_block_nodes(const Json& reply) {
  const bool is_closed =
      reply.contains("error") && reply["error"].value("desc", "").ends_with(" is ejected");
  return is_closed ? DiskAccess::closed : DiskAccess::open;
}

// libvirt 11 activates the disks of a VM that arrives paused. Another process's lock, such as that
// of the replica's server, stops that halfway. The file's node is then active, and reads zeros
// beyond the length that the file had at that time. Once it is inactive again, the resume reads the
// present length. Before QEMU 10, nodes have no member `active`.
void undo_partial_activation(const DomainFound& domain, const Json& nodes) {
  for (const Json& disk : nodes) {
    if (disk.value("active", true) || !disk.contains("file")) continue;
    for (const Json& file : nodes) {
      if (file.at("drv") != "file" || file.at("ro") == true || !file.value("active", false) ||
          !names_file(disk.at("file"), file.at("file")))
        continue;
      call_monitor(domain.handle.get(), "blockdev-set-active",
                   {{"node-name", file.at("node-name")}, {"active", false}});
    }
  }
}

}  // namespace

void DiskAccessChecker::update(const std::vector<DomainRow>& rows) {
  const auto failing = link_.own_disk_errors().take_domains_with_errors();
  const unsigned connections = link_.connection_count();
  const std::lock_guard lock(mutex_);
  const bool has_missed_events = std::exchange(connection_count_, connections) != connections;
  const auto has_ended = [&](const ProcessName& name) {
    return !find_by(rows, &DomainRow::name, name);
  };
  std::erase_if(states_, [&](const auto& entry) { return has_ended(entry.first); });
  std::erase_if(with_io_errors_, has_ended);
  for (const DomainRow& row : rows) {
    if (failing.io.contains(row.name.domain)) with_io_errors_.insert(row.name);
    if (!row.metadata || states_[row.name] != DiskAccess::open) continue;
    // A file server that hangs would freeze a running guest, so mere doubt is no reason to ask.
    const bool is_local = storage_traits(row.metadata->disk).copied_on_migration;
    if (failing.any.contains(row.name.domain) ||
        (has_missed_events && (is_local || row.run == RunState::paused)))
      states_[row.name] = DiskAccess::suspect;
  }
}

DiskAccess DiskAccessChecker::state(const ProcessName& name) const {
  const std::lock_guard lock(mutex_);
  return value_or(states_, name);
}

bool DiskAccessChecker::had_io_error(const ProcessName& name) const {
  const std::lock_guard lock(mutex_);
  return with_io_errors_.contains(name);
}

void DiskAccessChecker::set_state(const ProcessName& name, DiskAccess access) {
  const std::lock_guard lock(mutex_);
  if (states_[name] != DiskAccess::closed) states_[name] = access;
}

// An error that arrives during the call makes the VM suspect again.
void DiskAccessChecker::check(const DomainFound& domain) {
  set_state(domain.name, DiskAccess::open);
  DiskAccess found = DiskAccess::suspect;
  const Outcome asked = guarded([&] { found = judge_block_nodes(ask_for_block_nodes(domain)); });
  if (found != DiskAccess::open) set_state(domain.name, found);
  require_ok(asked);
}

void DiskAccessChecker::prepare_resume(const DomainFound& domain) {
  if (storage_traits(domain.metadata->disk).pooled) return;  // RBD disks are not qcow2.
  const Json reply = ask_for_block_nodes(domain);
  if (judge_block_nodes(reply) == DiskAccess::closed) {
    set_state(domain.name, DiskAccess::closed);
    refuse("QEMU can no longer use a disk of " + domain.name.domain);
  }
  undo_partial_activation(domain, reply.value("return", Json::array()));
}

}  // namespace cierzo::libvirt
