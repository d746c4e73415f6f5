#include "resources/providers/libvirt/replication/block_graph.hpp"

#include <libvirt/libvirt-qemu.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <nlohmann/json.hpp>
#include <set>
#include <sstream>
#include <thread>
#include <vector>

#include "resources/os/files.hpp"
#include "resources/providers/libvirt/replication/disk_errors.hpp"
#include "resources/storage/replica/nbd_server.hpp"

namespace cierzo::libvirt {
namespace {

using Json = nlohmann::json;

// Our nodes and jobs are named after libvirt's node of the disk. A node name has at most 31
// characters, and all prefixes have the same length.
const std::string peer_prefix = peer_node_prefix, quorum_prefix = "cz-pair-",
                  parking_prefix = "cz-park-", job_prefix = "cz-sync-";
// The TLS credentials are named "cierzo-replica-GENERATION-PORT". They are added first and removed
// last, so they mark a link.
const std::string credentials_prefix = "cierzo-replica-";

constexpr int connect_seconds = 2;  // QEMU's main loop waits meanwhile.
constexpr auto job_end_limit = std::chrono::seconds(30);
constexpr auto job_poll_interval = std::chrono::milliseconds(2);

struct GraphDisk {
  std::string volume;
  std::string node;     // libvirt's node when the link was made. It names our nodes.
  std::string top;      // libvirt's node now. An external snapshot puts a new one on top.
  std::string device;   // The path of the guest's device in QEMU's object tree.
  std::string current;  // The node that the device uses.
  std::uint64_t bytes = 0;
  bool has_snapshot = false;
};

// QEMU names a file with options of its own "json:{...}".
bool names_file(const std::string& name, const std::string& path) {
  return name == path || name.find(Json(path).dump()) != std::string::npos;
}

// Returns the qcow2 node of the file, followed by those of the external snapshots on it.
std::vector<Json> chain_of(const Json& nodes, std::string path) {
  std::vector<Json> chain;
  for (const char* key = "file"; chain.size() < nodes.size(); key = "backing_file") {
    const auto next = std::find_if(nodes.begin(), nodes.end(), [&](const Json& node) {
      return node.at("drv") == "qcow2" && names_file(node.value(key, ""), path);
    });
    if (next == nodes.end()) break;
    chain.push_back(*next);
    path = next->at("file");
  }
  return chain;
}

std::string without_our_prefix(const std::string& node) {
  const bool is_ours = node.starts_with(quorum_prefix) || node.starts_with(parking_prefix);
  return is_ours ? node.substr(quorum_prefix.size()) : node;
}

Json call_monitor(virDomainPtr domain, const std::string& command, Json arguments) {
  const Json request = {{"execute", command}, {"arguments", std::move(arguments)}};
  char* text = nullptr;
  if (virDomainQemuMonitorCommand(domain, request.dump().c_str(), &text, 0) != 0) {
    refuse(last_error().text);
  }
  Json reply = Json::parse(Text(text).get());
  if (reply.contains("error")) refuse(reply["error"].value("desc", command + " failed"));
  return std::move(reply["return"]);
}

}  // namespace

std::string private_directory(virDomainPtr domain) {
  const std::string master_key =
      call_monitor(domain, "qom-get", {{"path", "/objects/masterKey0"}, {"property", "file"}});
  return master_key.substr(0, master_key.rfind('/'));
}

struct BlockGraph::Impl {
  Json call(const std::string& command, Json arguments = Json::object()) const {
    return call_monitor(domain, command, std::move(arguments));
  }

  void read_disks(const VolumePaths& paths) {
    std::map<std::string, Json> devices;  // By libvirt's node.
    for (const Json& device : call("query-block")) {
      if (!device.contains("inserted") || !device.contains("qdev")) continue;
      devices[without_our_prefix(device["inserted"].at("node-name"))] = device;
    }
    const Json all = call("query-named-block-nodes", {{"flat", true}});
    for (const Json& node : all) nodes.insert(node.at("node-name").get<std::string>());
    for (const auto& [volume, path] : paths) {
      const std::vector<Json> chain = chain_of(all, path);
      const auto used = std::ranges::find_if(
          chain, [&](const Json& node) { return devices.contains(node.at("node-name")); });
      if (used == chain.end()) refuse("the VM does not use " + path);
      const std::string node = used->at("node-name");
      const std::string id = devices[node]["qdev"];
      disks.push_back({volume, node, chain.back().at("node-name"),
                       id.starts_with('/') ? id : "/machine/peripheral/" + id,
                       devices[node]["inserted"]["node-name"],
                       chain.back().at("image").at("virtual-size"), chain.size() > 1});
    }
  }

  void read_jobs() {
    jobs.clear();
    for (const Json& job : call("query-jobs")) {
      const std::string id = job.at("id");
      if (id.starts_with(job_prefix)) jobs[id] = job;
    }
  }

  void read_credentials() {
    for (const Json& object : call("qom-list", {{"path", "/objects"}})) {
      const std::string name = object.at("name");
      if (name.starts_with(credentials_prefix)) credentials = name;
    }
  }

  // QEMU reads the key from a file, once.
  void add_credentials(const Replicate& step) {
    const std::string directory = private_directory(domain);
    const std::string path = directory + nbd_key_file;
    const std::string id =
        credentials_prefix + std::to_string(step.generation) + "-" + std::to_string(step.port);
    write_whole_file(path, std::string(nbd_user) + ":" + step.key + "\n");
    const Outcome added = guarded([&] {
      struct stat owner {};
      if (::stat(directory.c_str(), &owner) != 0 ||
          ::lchown(path.c_str(), owner.st_uid, owner.st_gid) != 0) {
        refuse_errno(path);
      }
      call("object-add", {{"qom-type", "tls-creds-psk"},
                          {"id", id},
                          {"endpoint", "client"},
                          {"username", nbd_user},
                          {"dir", directory}});
      credentials = id;
    });
    remove_file(path);
    if (!added.ok()) throw Refused{added};
  }

  void add_node(const std::string& name, Json options) {
    options["node-name"] = name;
    call("blockdev-add", std::move(options));
    nodes.insert(name);
  }

  void remove_node(const std::string& name) {
    if (nodes.erase(name) > 0) call("blockdev-del", {{"node-name", name}});
  }

  void use(GraphDisk& disk, const std::string& node) const {
    if (disk.current == node) return;
    call("qom-set", {{"path", disk.device}, {"property", "drive"}, {"value", node}});
    disk.current = node;
  }

  // A quorum does not share its children with a device, so the device waits on a node that fails
  // all I/O. If anything resumes the VM meanwhile, it pauses again and writes nothing.
  void park(GraphDisk& disk) {
    const std::string parking = parking_prefix + disk.node;
    if (!nodes.contains(parking)) {
      add_node(parking, {{"driver", "blkdebug"},
                         {"image", {{"driver", "null-co"}, {"size", disk.bytes}}},
                         {"inject-error", {{{"event", "none"}, {"errno", EIO}}}}});
    }
    use(disk, parking);
  }

  // Returns the first error of a job. Without `force`, a job that has caught up copies the rest and
  // flushes the replica before it ends.
  std::string end_jobs(bool force) {
    for (const auto& [id, job] : jobs) {
      // A job that has just failed cannot be canceled. Its status decides.
      (void)guarded([&, &device = id] {
        call("block-job-cancel", {{"device", device}, {"force", force}});
      });
    }
    const auto until = std::chrono::steady_clock::now() + job_end_limit;
    const auto has_ended = [](const auto& job) { return job.second.at("status") == "concluded"; };
    for (read_jobs(); !std::ranges::all_of(jobs, has_ended); read_jobs()) {
      if (std::chrono::steady_clock::now() > until) {
        refuse(FailureKind::timeout, "the copy to the replica does not end");
      }
      std::this_thread::sleep_for(job_poll_interval);  // libvirt drops the events of our jobs.
    }
    std::string error;
    for (const auto& [id, job] : jobs) {
      if (error.empty()) error = job.value("error", "");
      call("job-dismiss", {{"id", id}});
    }
    jobs.clear();
    return error;
  }

  virDomainPtr domain = nullptr;
  std::vector<GraphDisk> disks{};
  std::set<std::string> nodes{};
  std::map<std::string, Json> jobs{};
  std::string credentials{};
};

BlockGraph::BlockGraph(virDomainPtr domain, const VolumePaths& paths) : impl_(new Impl{domain}) {
  impl_->read_disks(paths);
  impl_->read_credentials();
  impl_->read_jobs();
}

BlockGraph::~BlockGraph() = default;

GraphState BlockGraph::state() const {
  GraphState found;
  ReplicaLink& link = found.link;
  std::size_t attached = 0, copying = 0, copied = 0;
  for (const GraphDisk& disk : impl_->disks) {
    link.layout.sizes[disk.volume] = disk.bytes;
    if (disk.current == quorum_prefix + disk.node) ++attached;
    const auto job = impl_->jobs.find(job_prefix + disk.node);
    if (job == impl_->jobs.end() || disk.current != disk.node) continue;
    const std::string status = job->second.at("status");
    if (job->second.contains("error")) {
      link.error = "the copy to the replica failed: " + job->second.value("error", "");
    }
    if (status == "ready" || status == "standby") ++copied;
    if (status == "created" || status == "running" || status == "paused") ++copying;
    link.bytes += job->second.at("total-progress").get<std::uint64_t>();
    link.done += job->second.at("current-progress").get<std::uint64_t>();
  }
  if (impl_->credentials.empty()) return found;
  char dash = 0;
  std::istringstream(impl_->credentials.substr(credentials_prefix.size())) >> link.generation >>
      dash >> found.port;
  using Phase = ReplicaLink::State;
  const std::size_t all = impl_->disks.size();
  link.state = attached == all           ? Phase::attached
               : copied == all           ? Phase::copied
               : copied + copying == all ? Phase::copying
                                         : Phase::failed;
  if (link.state == Phase::failed && link.error.empty()) link.error = "the sync was interrupted";
  if (link.state != Phase::copying) link.bytes = link.done = 0;
  return found;
}

void BlockGraph::copy(const Replicate& step, const std::string& host, std::uint64_t rate) {
  impl_->add_credentials(step);
  for (const GraphDisk& disk : impl_->disks) {
    impl_->add_node(
        peer_prefix + disk.node,
        {{"driver", "nbd"},
         {"server", {{"type", "inet"}, {"host", host}, {"port", std::to_string(step.port)}}},
         {"export", nbd_export_name(disk.volume)},
         {"tls-creds", impl_->credentials},
         {"discard", "unmap"},
         {"open-timeout", connect_seconds}});
  }
  // A write-blocking mirror sends new writes at once, so it catches up with a busy guest too.
  for (const GraphDisk& disk : impl_->disks) {
    impl_->call("blockdev-mirror", {{"job-id", job_prefix + disk.node},
                                    {"device", disk.node},
                                    {"target", peer_prefix + disk.node},
                                    {"sync", step.with_image || disk.has_snapshot ? "full" : "top"},
                                    {"copy-mode", "write-blocking"},
                                    {"speed", rate},
                                    {"auto-dismiss", false}});
  }
  impl_->read_jobs();
}

void BlockGraph::attach() {
  // The devices are parked first, so that no write can fall between the mirror and the quorum.
  for (GraphDisk& disk : impl_->disks) impl_->park(disk);
  if (const std::string error = impl_->end_jobs(false); !error.empty()) {
    refuse("the copy to the replica failed: " + error);
  }
  for (GraphDisk& disk : impl_->disks) {
    impl_->add_node(quorum_prefix + disk.node,
                    {{"driver", "quorum"},
                     {"children", Json::array({disk.node, peer_prefix + disk.node})},
                     {"vote-threshold", 2},
                     {"read-pattern", "fifo"}});
    impl_->use(disk, quorum_prefix + disk.node);
    impl_->remove_node(parking_prefix + disk.node);
  }
}

bool BlockGraph::needs_pause_to_detach() const {
  return std::ranges::any_of(impl_->disks,
                             [](const GraphDisk& disk) { return disk.current != disk.top; });
}

void BlockGraph::yank() {
  for (const GraphDisk& disk : impl_->disks) {
    if (!impl_->nodes.contains(peer_prefix + disk.node)) continue;
    const Json instance = {{"type", "block-node"}, {"node-name", peer_prefix + disk.node}};
    impl_->call("yank", {{"instances", Json::array({instance})}});
  }
}

void BlockGraph::detach() {
  (void)impl_->end_jobs(true);
  for (GraphDisk& disk : impl_->disks) {
    if (disk.current != disk.top) impl_->park(disk);
    impl_->remove_node(quorum_prefix + disk.node);
    impl_->use(disk, disk.top);
    impl_->remove_node(parking_prefix + disk.node);
    impl_->remove_node(peer_prefix + disk.node);
  }
  if (!impl_->credentials.empty()) impl_->call("object-del", {{"id", impl_->credentials}});
  impl_->credentials.clear();
}

}  // namespace cierzo::libvirt
