#include "resources/storage/replica/replica_store.hpp"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <sstream>
#include <tuple>

#include "manifests/number.hpp"
#include "resources/common/digest.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/storage/local/disk_check.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/reasons.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

constexpr std::uint64_t allocation_step = 64 << 20;
constexpr std::size_t key_digits = 64;
constexpr const char* marker_file = "/replica";
constexpr const char* closed_file = "/closed";  // Has identity_of_replica() when the server ended.
constexpr auto replica_check_limit = std::chrono::seconds(30);  // Half of the time for a step.

// The stored format is one line with the fields in this order.
struct Marker {
  std::string resource;
  std::uint16_t port = 0;
  std::uint64_t reserved_bytes = 0;
  bool complete = false;
};

std::optional<Marker> read_marker(const std::string& directory) {
  std::istringstream in(file_text(directory + marker_file));
  Marker marker;
  in >> marker.resource >> marker.port >> marker.reserved_bytes >> marker.complete;
  return in ? std::optional(marker) : std::nullopt;
}

void write_marker(const std::string& directory, const Marker& marker) {
  std::ostringstream text;
  text << marker.resource << ' ' << marker.port << ' ' << marker.reserved_bytes << ' '
       << marker.complete << '\n';
  write_whole_file(directory + marker_file, text.str());
}

std::string replica_file(const std::string& directory, const std::string& volume) {
  return directory + (volume.empty() ? "/disk.qcow2" : "/volumes/" + volume + ".qcow2");
}

VolumePaths replica_files(const std::string& directory) {
  VolumePaths files = volumes_in(directory + "/volumes");
  files[""] = replica_file(directory, "");
  return files;
}

std::string identity_of_replica(const std::string& directory) {
  std::string identity;
  for (const auto& [volume, path] : replica_files(directory)) {
    // Without the inode, so that the state directory can move to another file system.
    const std::string file = file_identity(path);
    identity += file.substr(0, file.rfind('-')) + "\n";
  }
  return identity;
}

// Names come from the network, and must not lead out of the directory.
void check_replica_name(const std::string& name) {
  if (name.starts_with('.') || name.find_first_of(std::string("/ \n\0", 4)) != name.npos) {
    refuse("'" + name + "' is not a valid disk name");
  }
}

// Returns 0 for an entry that is not named INSTANCE.GENERATION.
std::uint64_t generation_in(const fs::path& directory) {
  const std::string text = directory.extension().string();
  return text.empty() ? 0 : manifests::parse_number<std::uint64_t>(text.substr(1)).value_or(0);
}

void remove_replica_directory(const std::string& directory) {
  stop_nbd_server(directory);
  remove_file(directory + marker_file);
  remove_tree(directory);
}

}  // namespace

std::uint64_t rounded_allocation(const VolumePaths& files) {
  std::uint64_t bytes = 0;
  for (const auto& [volume, path] : files) bytes += allocated_size(path);
  return (bytes + allocation_step - 1) / allocation_step * allocation_step;
}

ReplicaStore::ReplicaStore(const Disks& disks, const std::string& state_directory,
                           NbdListener listener)
    : disks_(disks), root_(state_directory + "/disks/replicas"), servers_(std::move(listener)) {}

std::string ReplicaStore::directory_of(const InstanceName& name, std::uint64_t generation) const {
  check_replica_name(name.value);
  return root_ + "/" + name.value + "." + std::to_string(generation);
}

std::vector<Replica> ReplicaStore::list(std::uint64_t& promised_bytes) const {
  std::vector<Replica> replicas;
  for (const fs::path& directory : list_directory(root_)) {
    const auto marker = read_marker(directory);
    if (!marker || generation_in(directory) == 0) continue;
    frozen_.check(directory, FrozenServers::Clock::now());
    const InstanceName name{directory.stem()};
    const bool serves = is_nbd_server_running(directory);
    replicas.push_back({name,
                        {marker->resource},
                        generation_in(directory),
                        name.value + "-" + read_owner(directory / "owner").id,
                        marker->complete,
                        rounded_allocation(replica_files(directory)),
                        serves ? marker->port : std::uint16_t{0},
                        serves && !marker->complete ? nbd_server_key(directory) : ""});
    if (serves) {
      promised_bytes +=
          marker->reserved_bytes - std::min(marker->reserved_bytes, replicas.back().bytes);
    }
    const std::lock_guard lock(samples_mutex_);
    const auto taken = samples_.find(directory);
    if (taken != samples_.end() && taken->second.first == identity_of_replica(directory)) {
      replicas.back().samples = taken->second.second;
    }
  }
  std::ranges::sort(replicas, {},
                    [](const Replica& one) { return std::tie(one.instance, one.generation); });
  return replicas;
}

void ReplicaStore::create_disks(const InstanceName& name, const Replicate& step,
                                const std::string& directory) const {
  const Image image = disks_.find(step.image);
  DiskOwner owner;
  owner.samples[image.path] = sample_of(image.path);
  const std::string& sample = step.layout.image_sample;
  if (!sample.empty() && owner.samples[image.path] != sample) {
    refuse(image.path + " differs from the image on which the disk of " + name.value +
           " was created; put the same file on both hosts");
  }
  // The replica keeps the disk's identity, so that cloud-init does not set the guest up again.
  owner.id = step.layout.id.substr(std::min(step.layout.id.size(), name.value.size() + 1));
  check_replica_name(owner.id);
  owner.image = step.image;
  owner.stateful = true;
  for (const auto& [volume, bytes] : step.layout.sizes) {
    check_replica_name(volume);
    if (!volume.empty()) owner.volumes.insert(volume);
  }
  write_owner(directory + "/owner", name, owner);
  for (const auto& [volume, bytes] : step.layout.sizes) {
    const std::string path = replica_file(directory, volume);
    if (!volume.empty()) make_private_directory(directory + "/volumes");
    create_qcow2(path, volume.empty() ? &image : nullptr, bytes, "the replica");
    sync_directory(fs::path(path).parent_path());
  }
}

void ReplicaStore::serve(const InstanceName& name, const Replicate& step) {
  const std::string directory = directory_of(name, step.generation);
  if (read_marker(directory)) return;
  check_replica_name(step.resource.value);
  if (!step.layout.sizes.contains("") || step.resource.value.empty()) {
    refuse("the description of the disk is incomplete");
  }
  for (const fs::path& other : list_directory(root_)) {
    const bool is_ours = other.stem() == name.value && generation_in(other) != 0;
    if (is_ours && !path_exists(other.string() + marker_file)) remove_replica_directory(other);
  }
  make_private_directory(root_);
  make_private_directory(directory);
  try {
    create_disks(name, step, directory);
    std::map<std::string, std::string> exports;
    for (const auto& [volume, bytes] : step.layout.sizes) {
      exports[nbd_export_name(volume)] = replica_file(directory, volume);
    }
    const std::uint16_t port =
        servers_.start(directory, exports, random_hex(key_digits), step.address);
    write_marker(directory, {step.resource.value, port, step.layout.used_bytes, false});
    sync_directory(root_);
    sync_directory(fs::path(root_).parent_path());
  } catch (const Refused&) {
    remove_replica_directory(directory);
    throw;
  }
}

void ReplicaStore::confirm(const InstanceName& name, std::uint64_t generation) {
  const std::string directory = directory_of(name, generation);
  auto marker = read_marker(directory);
  if (!marker) refuse(FailureKind::not_found, directory + " is missing");
  marker->complete = true;
  write_marker(directory, *marker);
}

void ReplicaStore::stop(const InstanceName& name, std::uint64_t generation) {
  const std::string directory = directory_of(name, generation);
  stop_nbd_server(directory);
  if (!read_marker(directory) || path_exists(directory + closed_file)) return;
  // A full file system must not fail the step.
  (void)guarded([&] { write_whole_file(directory + closed_file, identity_of_replica(directory)); });
}

bool ReplicaStore::verify(const InstanceName& name, std::uint64_t generation) {
  const std::string directory = directory_of(name, generation);
  if (!read_marker(directory)) return false;  // An interrupted promotion has moved it.
  stop(name, generation);
  const std::string closed = file_text(directory + closed_file);
  if (!closed.empty() && closed != identity_of_replica(directory)) {
    refuse(FailureKind::unfit,
           "the replica was changed while it was closed; to use it anyway, remove " + directory +
               closed_file);
  }
  return check_structure(replica_files(directory), replica_check_limit);
}

void ReplicaStore::inspect(const InstanceName& name, std::uint64_t generation) {
  const std::string directory = directory_of(name, generation);
  if (!read_marker(directory)) refuse(FailureKind::not_found, directory + " is missing");
  const bool is_quick = verify(name, generation);
  const std::string identity = identity_of_replica(directory);
  DiskSamples samples;
  for (const auto& [volume, path] : replica_files(directory)) {
    samples[volume] = is_quick ? sample_disk(path) : DiskSample{};
  }
  const std::lock_guard lock(samples_mutex_);
  std::erase_if(samples_, [](const auto& entry) { return !path_exists(entry.first); });
  samples_[directory] = {identity, std::move(samples)};
}

void ReplicaStore::erase(const InstanceName& name, std::uint64_t generation) {
  remove_replica_directory(directory_of(name, generation));
}

void ReplicaStore::retain(const InstanceName& name, std::uint64_t generation, bool spare) {
  const std::string directory = directory_of(name, generation);
  if (!read_marker(directory)) return;
  // The move needs a little space, and a spare copy would be evicted at once anyway.
  std::error_code error;
  if (spare && fs::space(directory, error).available < allocation_step)
    return remove_replica_directory(directory);
  stop_nbd_server(directory);
  DiskOwner owner = read_owner(directory + "/owner");
  owner.spare = spare;
  owner.outdated_replica = true;
  write_owner(directory + "/owner", name, owner);
  disks_.retention().adopt(name, random_hex(8), directory, outdated_replica_reason);
}

void ReplicaStore::promote(const InstanceName& name, std::uint64_t generation,
                           const Incarnation& incarnation) {
  const std::string directory = directory_of(name, generation);
  // The ID follows from the generation, so that an interrupted promotion can be continued.
  const std::string id = sha256("replica " + std::to_string(generation)).substr(0, 8);
  if (read_marker(directory)) {
    stop_nbd_server(directory);
    disks_.retention().adopt(name, id, directory, "a replica that was being promoted");
  }
  disks_.restore(name, {id, incarnation});
}

}  // namespace cierzo
