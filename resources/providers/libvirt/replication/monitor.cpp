#include "resources/providers/libvirt/replication/monitor.hpp"

#include <libvirt/libvirt-qemu.h>

#include <algorithm>
#include <string_view>

#include "resources/domain_xml/backup.hpp"
#include "resources/os/error.hpp"

namespace cierzo::libvirt {
namespace {

// Returns the qcow2 node of the file, followed by those of the external snapshots on it. The
// scratch file of a backup has the same backing file, but gets none of the guest's writes.
std::vector<Json> chain_of(const Json& nodes, std::string path) {
  std::vector<Json> chain;
  for (const char* key = "file"; chain.size() < nodes.size(); key = "backing_file") {
    const auto next = std::find_if(nodes.begin(), nodes.end(), [&](const Json& node) {
      // The name of a node may include that of its backing file.
      if (names_scratch_file(node.value("file", "")) && !names_scratch_file(path)) return false;
      return node.at("drv") == "qcow2" && names_file(node.value(key, ""), path);
    });
    if (next == nodes.end()) break;
    chain.push_back(*next);
    path = next->at("file");
  }
  return chain;
}

std::string without_our_prefix(const std::string& node) {
  for (const std::string_view prefix : {quorum_prefix, parking_prefix, catch_up_prefix}) {
    if (node.starts_with(prefix)) return node.substr(prefix.size());
  }
  return node;
}

// Returns the name of the node that a device uses, given its entry `inserted` in `query-block`. On
// a disk without a quorum, the job of a backup puts an unnamed filter in between, which is skipped.
std::string node_below_backup(const Json& nodes, const Json& inserted) {
  std::string name = inserted.at("node-name");
  if (inserted.at("drv") != "copy-before-write" || name.starts_with(catch_up_prefix)) return name;
  const std::string file = inserted.value(Json::json_pointer("/image/backing-image/filename"), "");
  for (const Json& node : nodes) {
    if (node.at("drv") == "qcow2" && node.at("file") == file) return node.at("node-name");
  }
  return name;
}

}  // namespace

// QEMU names a file with options of its own "json:{...}".
bool names_file(const std::string& name, const std::string& path) {
  return name == path || name.contains(Json(path).dump());
}

Json ask_monitor(virDomainPtr domain, const std::string& command, Json arguments) {
  const Json request = {{"execute", command}, {"arguments", std::move(arguments)}};
  char* text = nullptr;
  if (virDomainQemuMonitorCommand(domain, request.dump().c_str(), &text, 0) != 0) {
    refuse(last_error().text);
  }
  return Json::parse(Text(text).get());
}

Json call_monitor(virDomainPtr domain, const std::string& command, Json arguments) {
  Json reply = ask_monitor(domain, command, std::move(arguments));
  if (reply.contains("error")) refuse(reply["error"].value("desc", command + " failed"));
  return std::move(reply["return"]);
}

BlockNodes::BlockNodes(virDomainPtr of, const VolumePaths& paths) : domain(of) {
  std::map<std::string, Json> devices;  // By libvirt's node.
  const Json all = call("query-named-block-nodes", {{"flat", true}});
  for (Json device : call("query-block")) {
    if (!device.contains("inserted") || !device.contains("qdev")) continue;
    const std::string current = node_below_backup(all, device["inserted"]);
    device["inserted"]["node-name"] = current;
    devices[without_our_prefix(current)] = device;
  }
  for (const Json& node : all) names.insert(node.at("node-name").get<std::string>());
  for (const auto& [volume, path] : paths) {
    const std::vector<Json> chain = chain_of(all, path);
    const auto used = std::ranges::find_if(
        chain, [&](const Json& node) { return devices.contains(node.at("node-name")); });
    if (used == chain.end()) refuse("the VM does not use " + path);
    const std::string node = used->at("node-name");
    const std::string id = devices[node]["qdev"];
    const bool has_snapshot = chain.size() > 1;
    disks.push_back({volume, node, chain.back().at("node-name"),
                     has_snapshot ? chain.back().at("file").get<std::string>() : path,
                     id.starts_with('/') ? id : "/machine/peripheral/" + id,
                     devices[node]["inserted"]["node-name"],
                     chain.back().at("image").at("virtual-size"), has_snapshot});
    for (const Json& bitmap : chain.back().value("dirty-bitmaps", Json::array())) {
      const bool is_valid = bitmap.value("persistent", false) && bitmap.value("recording", false) &&
                            !bitmap.value("inconsistent", false);
      disks.back().bitmaps[bitmap.value("name", "")] = {is_valid, bitmap.at("count"),
                                                        bitmap.value("inconsistent", false)};
    }
  }
}

void BlockNodes::add(const std::string& name, Json options) {
  options["node-name"] = name;
  call("blockdev-add", std::move(options));
  names.insert(name);
}

void BlockNodes::remove(const std::string& name) {
  if (names.erase(name) > 0) call("blockdev-del", {{"node-name", name}});
}

// blockdev-reopen would reset all options that it is not given.
void BlockNodes::set_option(const std::string& node, const std::string& option) const {
  const std::string line = "qemu-io " + node + " \"reopen -o " + option + "\"";
  const std::string error = call("human-monitor-command", {{"command-line", line}});
  if (!error.empty()) refuse("cannot set " + option + " for the disk: " + error);
}

void BlockNodes::use(GraphDisk& disk, const std::string& node) const {
  if (disk.current == node) return;
  call("qom-set", {{"path", disk.device}, {"property", "drive"}, {"value", node}});
  disk.current = node;
}

}  // namespace cierzo::libvirt
