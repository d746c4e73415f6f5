#include "resources/providers/libvirt/backup/bitmaps.hpp"

#include <algorithm>
#include <vector>

#include "resources/providers/libvirt/replication/block_graph.hpp"
#include "resources/providers/libvirt/replication/monitor.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/nbd/digests.hpp"

namespace cierzo::libvirt {
namespace {

constexpr std::size_t departed_ranges_max = 500'000;  // A guest decides how many there are.

Json list_block_nodes(virDomainPtr domain) {
  return call_monitor(domain, "query-named-block-nodes", {{"flat", true}});
}

// Returns the node that all writes of the guest pass, also below the quorum of a replicated disk.
// Later versions of libvirt give a raw disk no node for its format.
Json find_written_node(const Json& nodes, const BackupTarget& target) {
  for (const char* layer : {"-format", "-storage"}) {
    for (const Json& node : nodes) {
      if (node.at("node-name") == "libvirt-" + target.index + layer) return node;
    }
  }
  refuse("QEMU has no block node for the disk " + target.device);
}

// Returns the node that has the disk as it was when the job began.
std::string find_scratch_node(const Json& nodes, const BackupTarget& target) {
  for (const Json& node : nodes) {
    if (node.at("drv") == "qcow2" &&
        node.value("file", "").find(scratch_file_suffix(target)) != std::string::npos)
      return node.at("node-name").get<std::string>();
  }
  refuse("the backup job of the disk " + target.device + " has ended");
}

std::vector<Json> backup_bitmaps_of(const Json& node) {
  std::vector<Json> found;
  for (const Json& bitmap : node.value("dirty-bitmaps", Json::array())) {
    if (bitmap.value("name", "").starts_with(backup_bitmap_prefix)) found.push_back(bitmap);
  }
  return found;
}

BitmapState judge_bitmap(const Json& nodes, const Json& bitmap) {
  if (bitmap.value("inconsistent", false)) return BitmapState::inconsistent;
  if (!bitmap.value("recording", false)) return BitmapState::disabled;
  int copies = 0;
  for (const Json& node : nodes) {
    for (const Json& other : backup_bitmaps_of(node))
      copies += other.at("name") == bitmap.at("name") ? 1 : 0;
  }
  return copies > 1 ? BitmapState::split : BitmapState::recording;
}

// A failure leaves a bitmap that nobody reads.
void try_remove_bitmap(virDomainPtr domain, const Json& node, const Json& bitmap) {
  (void)guarded([&] {
    call_monitor(domain, "block-dirty-bitmap-remove",
                 {{"node", node.at("node-name")}, {"name", bitmap.at("name")}});
  });
}

void remove_marks_export(virDomainPtr domain) {
  (void)guarded([&] { call_monitor(domain, "nbd-server-stop"); });  // It may not have been started.
  call_monitor(domain, "blockdev-del", {{"node-name", marks_node}});
}

// Changes of bitmaps that take effect together or not at all. No write falls in between.
class BitmapChanges {
 public:
  BitmapChanges& add(const Json& node, const std::string& name, Json options = Json::object()) {
    options.update(Json{{"node", node}, {"name", name}, {"granularity", layer_cluster_bytes}});
    return append("add", options);
  }
  BitmapChanges& copy(const Json& original, const Json& node, const std::string& name,
                      Json options = Json::object()) {
    add(node, name, std::move(options));
    return append("merge",
                  {{"node", node}, {"target", name}, {"bitmaps", Json::array({original})}});
  }
  BitmapChanges& remove(const Json& node, const std::string& name) {
    return append("remove", {{"node", node}, {"name", name}});
  }
  void commit(virDomainPtr domain) const {
    call_monitor(domain, "transaction", {{"actions", actions_}});
  }

 private:
  BitmapChanges& append(const std::string& type, const Json& data) {
    actions_.push_back({{"type", "block-dirty-bitmap-" + type}, {"data", data}});
    return *this;
  }

  Json actions_ = Json::array();
};

void export_duplicate(virDomainPtr domain, const Json& original, const std::string& node,
                      const std::string& name) {
  BitmapChanges().copy(original, node, name, {{"disabled", true}}).commit(domain);
  call_monitor(domain, "block-export-add",
               {{"type", "nbd"},
                {"id", name},
                {"name", name},
                {"node-name", node},
                {"bitmaps", Json::array({name})}});
}

// Exporting the disk's own node would activate it, although it now belongs to the destination.
ChangedRanges read_departed_bitmap(virDomainPtr domain, const Json& node, const std::string& name,
                                   const TaskControl& control) {
  const std::string socket = private_directory(domain) + "/marks.sock";
  call_monitor(domain, "blockdev-add",
               {{"driver", "null-co"},
                {"node-name", marks_node},
                {"size", node.at("image").at("virtual-size")}});
  Extents dirty;
  const Outcome outcome = guarded([&] {
    call_monitor(domain, "nbd-server-start",
                 {{"addr", {{"type", "unix"}, {"data", {{"path", socket}}}}}});
    export_duplicate(domain, {{"node", node.at("node-name")}, {"name", name}}, marks_node,
                     marks_node);
    dirty = NbdClient(socket, marks_node, control, marks_node).dirty_extents();
  });
  remove_marks_export(domain);
  require_ok(outcome);
  ChangedRanges ranges;
  for (const Extent& one : coarsen(dirty, departed_ranges_max))
    ranges.emplace_back(one.offset, one.length);
  return ranges;
}

}  // namespace

BitmapState begin_tracking(virDomainPtr domain, const std::string& volume,
                           const BackupTarget& target, const ChangeTracking& tracking,
                           bool persistent) {
  const Json nodes = list_block_nodes(domain), node = find_written_node(nodes, target);
  for (const Json& one : nodes) {
    if (one.at("node-name") == marks_node) remove_marks_export(domain);
  }
  BitmapState previous = BitmapState::missing;
  for (const Json& bitmap : backup_bitmaps_of(node)) {
    const BitmapState state = judge_bitmap(nodes, bitmap);
    const auto has_mark = [&](const std::string& mark) {
      return bitmap.at("name") == backup_bitmap(mark, volume);
    };
    if (has_mark(tracking.since)) previous = state;
    if (state != BitmapState::recording || std::ranges::none_of(tracking.kept, has_mark))
      try_remove_bitmap(domain, node, bitmap);
  }
  const auto add = [&](bool is_stored) {
    call_monitor(domain, "block-dirty-bitmap-add",
                 {{"node", node.at("node-name")},
                  {"name", backup_bitmap(tracking.next, volume)},
                  {"granularity", layer_cluster_bytes},
                  {"persistent", is_stored}});
  };
  // A file of an old version of qcow2 cannot store one.
  if (!persistent || !guarded([&] { add(true); }).ok()) add(false);
  return previous;
}

// The transaction waits for the writes in flight, so the copy has all that took effect before it.
void export_bitmap(virDomainPtr domain, const BackupTarget& target, const std::string& bitmap,
                   const std::string& copy) {
  const Json nodes = list_block_nodes(domain);
  const std::string scratch = find_scratch_node(nodes, target);
  const Json original = {{"node", find_written_node(nodes, target).at("node-name")},
                         {"name", bitmap}};
  export_duplicate(domain, original, scratch, copy);
}

bool has_backup_bitmaps(virDomainPtr domain) {
  const Json nodes = list_block_nodes(domain);
  return std::ranges::any_of(nodes,
                             [](const Json& node) { return !backup_bitmaps_of(node).empty(); });
}

// QMP cannot rename a bitmap. The next capture removes a spare that a crash has left.
void make_backup_bitmaps_transient(virDomainPtr domain) {
  const Json nodes = list_block_nodes(domain);
  for (const Json& node : nodes) {
    for (const Json& bitmap : backup_bitmaps_of(node)) {
      if (!bitmap.value("persistent", false)) continue;
      const std::string on = node.at("node-name"), name = bitmap.at("name"), spare = name + "+";
      const auto copy = [&](const std::string& from, const std::string& to) {
        return guarded([&] { BitmapChanges().copy(from, on, to).commit(domain); }).ok();
      };
      const bool is_saved =
          judge_bitmap(nodes, bitmap) == BitmapState::recording && copy(name, spare);
      try_remove_bitmap(domain, node, bitmap);
      if (is_saved && copy(spare, name)) try_remove_bitmap(domain, node, {{"name", spare}});
    }
  }
}

std::map<std::string, DepartedDisks::Changes> read_backup_bitmaps(virDomainPtr domain,
                                                                  const BackupTargets& targets,
                                                                  const TaskControl& control) {
  const Json nodes = list_block_nodes(domain);
  std::map<std::string, DepartedDisks::Changes> disks;
  for (const auto& [volume, target] : targets) {
    const Json node = find_written_node(nodes, target);
    DepartedDisks::Changes& changes = disks[volume];
    changes.bytes = node.at("image").at("virtual-size").get<std::uint64_t>();
    for (const Json& bitmap : backup_bitmaps_of(node)) {
      const std::string name = bitmap.at("name");
      const std::size_t at = std::string_view(backup_bitmap_prefix).size();
      const std::string mark = name.substr(at, name.find_first_of("-+", at) - at);
      if (name != backup_bitmap(mark, volume) ||
          judge_bitmap(nodes, bitmap) != BitmapState::recording)
        continue;
      ChangedRanges& ranges = changes.since[mark];
      if (volume == firmware_volume) {
        // Its keeper starts before the destination's bitmap, and QEMU does not count its writes.
        ranges.emplace_back(0, changes.bytes);
      } else if (bitmap.at("count") != 0) {
        ranges = read_departed_bitmap(domain, node, name, control);
      }
    }
  }
  return disks;
}

// Somebody else can resume the VM at any time. So bitmaps of another name come first, and are
// renamed once it is certain that no write has preceded them. Otherwise the next capture removes
// them.
void track_arrived_disks(virDomainPtr domain, const BackupTargets& targets, const std::string& mark,
                         bool persistent, const std::function<bool()>& is_unwritten) {
  const Json nodes = list_block_nodes(domain);
  const std::string spare = backup_bitmap(mark, {}) + "+";
  BitmapChanges adding, renaming;
  for (const auto& [volume, target] : targets) {
    const std::string node = find_written_node(nodes, target).at("node-name");
    adding.add(node, spare);
    renaming.copy(spare, node, backup_bitmap(mark, volume), {{"persistent", persistent}})
        .remove(node, spare);
  }
  adding.commit(domain);
  if (is_unwritten()) renaming.commit(domain);
}

}  // namespace cierzo::libvirt
