#include "resources/providers/libvirt/backup/bitmaps.hpp"

#include <algorithm>
#include <vector>

#include "resources/providers/libvirt/replication/monitor.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"

namespace cierzo::libvirt {
namespace {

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

}  // namespace

BitmapState begin_tracking(virDomainPtr domain, const std::string& volume,
                           const BackupTarget& target, const ChangeTracking& tracking,
                           bool persistent) {
  const Json nodes = list_block_nodes(domain), node = find_written_node(nodes, target);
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
  const Json add = {
      {"node", scratch}, {"name", copy}, {"granularity", layer_cluster_bytes}, {"disabled", true}};
  const Json merge = {{"node", scratch}, {"target", copy}, {"bitmaps", Json::array({original})}};
  Json actions = Json::array();
  actions.push_back({{"type", "block-dirty-bitmap-add"}, {"data", add}});
  actions.push_back({{"type", "block-dirty-bitmap-merge"}, {"data", merge}});
  call_monitor(domain, "transaction", {{"actions", actions}});
  call_monitor(domain, "block-export-add",
               {{"type", "nbd"},
                {"id", copy},
                {"name", copy},
                {"node-name", scratch},
                {"bitmaps", Json::array({copy})}});
}

void remove_persistent_backup_bitmaps(virDomainPtr domain) {
  for (const Json& node : list_block_nodes(domain)) {
    for (const Json& bitmap : backup_bitmaps_of(node)) {
      if (bitmap.value("persistent", false)) try_remove_bitmap(domain, node, bitmap);
    }
  }
}

}  // namespace cierzo::libvirt
