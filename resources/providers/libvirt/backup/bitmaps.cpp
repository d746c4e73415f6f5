#include "resources/providers/libvirt/backup/bitmaps.hpp"

#include <algorithm>
#include <vector>

#include "resources/os/host_info.hpp"
#include "resources/providers/libvirt/replication/block_graph.hpp"
#include "resources/providers/libvirt/replication/monitor.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/nbd/digests.hpp"

namespace cierzo::libvirt {
namespace {

constexpr std::size_t departed_ranges_max = 500'000;  // A guest decides how many there are.
constexpr const char* departing_node_prefix = "cz-go-";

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
    if (node.at("drv") == "qcow2" && node.value("file", "").contains(scratch_file_suffix(target)))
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
  // The server may not have been started.
  (void)guarded([&] { call_monitor(domain, "nbd-server-stop"); });
  call_monitor(domain, "blockdev-del", {{"node-name", marks_node}});
}

// An agent that dies leaves these nodes behind.
void remove_left_marks(virDomainPtr domain, const Json& nodes) {
  for (const Json& node : nodes) {
    if (node.at("node-name") == marks_node) remove_marks_export(domain);
  }
  for (const Json& node : nodes) {
    const std::string name = node.at("node-name");
    if (name.starts_with(departing_node_prefix))
      (void)guarded([&] { call_monitor(domain, "blockdev-del", {{"node-name", name}}); });
  }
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
    return add(node, name, std::move(options)).merge(original, node, name);
  }
  BitmapChanges& merge(const Json& original, const Json& node, const std::string& name) {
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

void export_copy(virDomainPtr domain, const std::string& node, const std::string& name) {
  call_monitor(domain, "block-export-add",
               {{"type", "nbd"},
                {"id", name},
                {"name", name},
                {"node-name", node},
                {"bitmaps", Json::array({name})}});
}

}  // namespace

BitmapState begin_tracking(virDomainPtr domain, const std::string& volume,
                           const BackupTarget& target, const ChangeTracking& tracking,
                           bool persistent) {
  const Json nodes = list_block_nodes(domain), node = find_written_node(nodes, target);
  remove_left_marks(domain, nodes);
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
  BitmapChanges().copy(original, scratch, copy, {{"disabled", true}}).commit(domain);
  export_copy(domain, scratch, copy);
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

DepartingBitmaps::~DepartingBitmaps() {
  for (const Copy& copy : copies_)
    (void)guarded([&] { call_monitor(domain_, "blockdev-del", {{"node-name", copy.name}}); });
}

// Exporting the disk's own node would activate it, although it then belongs to the destination.
void DepartingBitmaps::prepare(const BackupTargets& targets) {
  if (!socket_.empty()) return;
  socket_ = private_directory(domain_) + "/marks.sock";
  const Json nodes = list_block_nodes(domain_);
  remove_left_marks(domain_, nodes);
  for (const auto& [volume, target] : targets) {
    const Json node = find_written_node(nodes, target);
    const std::uint64_t bytes = node.at("image").at("virtual-size");
    disks_[volume].bytes = bytes;
    for (const Json& bitmap : backup_bitmaps_of(node)) {
      const std::string name = bitmap.at("name");
      const std::size_t at = std::string_view(backup_bitmap_prefix).size();
      const std::string mark = name.substr(at, name.find_first_of("-+", at) - at);
      if (name != backup_bitmap(mark, volume) ||
          judge_bitmap(nodes, bitmap) != BitmapState::recording)
        continue;
      // The firmware volume's keeper starts before the destination's bitmap, and QEMU does not
      // count its writes.
      if (volume == firmware_volume) {
        disks_[volume].since[mark].emplace_back(0, bytes);
        continue;
      }
      const std::string copy = departing_node_prefix + random_hex(6);
      call_monitor(domain_, "blockdev-add",
                   {{"driver", "null-co"}, {"node-name", copy}, {"size", bytes}});
      copies_.push_back({volume, mark, node.at("node-name").get<std::string>(), copy});
      BitmapChanges().add(copy, copy, {{"disabled", true}}).commit(domain_);
    }
  }
}

void DepartingBitmaps::read(const TaskControl& control,
                            const std::function<void(ByVolume)>& take) const {
  BitmapChanges merging;
  for (const Copy& copy : copies_)
    merging.merge({{"node", copy.node}, {"name", backup_bitmap(copy.mark, copy.volume)}}, copy.name,
                  copy.name);
  merging.commit(domain_);
  call_monitor(domain_, "blockdev-add", {{"driver", "null-co"}, {"node-name", marks_node}});
  const Outcome outcome = guarded([&] {
    call_monitor(domain_, "nbd-server-start",
                 {{"addr", {{"type", "unix"}, {"data", {{"path", socket_}}}}}});
    ByVolume disks = disks_;
    for (const Copy& copy : copies_) {
      export_copy(domain_, copy.name, copy.name);
      const Extents dirty = NbdClient(socket_, copy.name, control, copy.name).dirty_extents();
      ChangedRanges& ranges = disks[copy.volume].since[copy.mark];
      for (const Extent& extent : coarsen(dirty, departed_ranges_max))
        ranges.emplace_back(extent.offset, extent.length);
    }
    take(std::move(disks));
  });
  remove_marks_export(domain_);
  require_ok(outcome);
}

// Somebody else can resume the VM at any time. So bitmaps of another name come first, and are
// renamed once it is certain that no write has preceded them. Otherwise the next capture removes
// them.
std::function<void()> track_arrived_disks(virDomainPtr domain, const BackupTargets& targets,
                                          const std::string& mark, bool persistent,
                                          const std::function<bool()>& is_unwritten) {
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
  if (!is_unwritten()) refuse("the VM has already run");
  return [domain, renaming] { (void)guarded([&] { renaming.commit(domain); }); };
}

}  // namespace cierzo::libvirt
