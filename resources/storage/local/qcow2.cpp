#include "resources/storage/local/qcow2.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <system_error>
#include <utility>

#include "manifests/yaml_tree.hpp"
#include "resources/common/digest.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/disk_lineage.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/disk_mover.hpp"
#include "resources/storage/local/external_disks.hpp"
#include "resources/storage/local/lost_files.hpp"
#include "resources/storage/local/nocloud_image.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/local/shared_restore.hpp"
#include "resources/storage/local/snapshots.hpp"
#include "resources/storage/local/space_use.hpp"
#include "resources/storage/local/standby/disks.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/reasons.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

constexpr std::uint64_t full_below = 1 << 20;  // Free bytes.
constexpr std::string_view overlay_suffix = ".qcow2";
constexpr std::string_view owner_suffix = ".owner";
constexpr std::string_view expected_suffix = ".expected";
constexpr std::string_view unfinished_suffix = ".new";

std::string resolved(const fs::path& directory, const std::string& path) {
  return path.empty() ? path : (directory / path).lexically_normal().string();
}

// Refuses when the image is not the one that the disk was created on.
void check_image(const InstanceName& name, const DiskOwner& owner, const std::string& image,
                 const std::string& sample) {
  const auto created_on = owner.samples.find(image);  // None: the owner file is incomplete.
  if (created_on == owner.samples.end() || created_on->second == sample) return;
  refuse(image + " has changed since the disk of " + name.value +
         " was created on it; restore the original image, and give the new one a new name");
}

// The blank image takes no space, so a full file system does not keep the agent from starting.
void provide_blank_image(const std::string& path) {
  std::error_code error;
  if (fs::file_size(path, error) == blank_image_bytes) return;
  std::ofstream(path).close();
  fs::resize_file(path, blank_image_bytes, error);
  fs::permissions(path, fs::perms(0644), error);
}

void note_sizes(const Instance& instance, DiskOwner& owner) {
  owner.sized = instance.disk_bytes != 0;
  owner.volumes.clear();
  owner.thin.clear();
  for (const auto& [name, volume] : instance.volumes) {
    owner.volumes.insert(name);
    if (volume.thin) owner.thin.insert(name);
  }
}

DiskSet describe_files(const DiskOwner& owner, const std::string& root, const VolumePaths& volumes,
                       const std::string& volumes_directory) {
  DiskSet disks{.image = owner.image,
                .volumes = volumes,
                .stateful = owner.stateful,
                .unused = owner.unused,
                .cause = owner.image_changed ? RetentionCause::image_changed
                         : owner.switched    ? RetentionCause::switched
                                             : RetentionCause::replaced,
                .last = owner.last};
  if (!owner.volumes_only) {
    disks.root = root;
    disks.base = backing_file(root);
  }
  for (const std::string& volume : owner.volumes) {
    if (!volumes.contains(volume))
      disks.missing[volume] = volumes_directory + "/" + volume + ".qcow2";
  }
  return disks;
}

// Lists the instances that have a file with this suffix.
std::vector<InstanceName> instances_in(const std::string& directory, std::string_view suffix) {
  std::vector<InstanceName> names;
  std::error_code error;
  for (const fs::path& file : try_list_directory(directory, &error)) {
    if (file.extension() == suffix) names.push_back({file.stem().string()});
  }
  check_error(error, directory);
  return names;
}

}  // namespace

std::string first_bytes(const std::string& path, std::size_t count) {
  std::ifstream in(path, std::ios::binary);
  std::string bytes(count, '\0');
  in.read(bytes.data(), static_cast<std::streamsize>(count));
  bytes.resize(static_cast<std::size_t>(in.gcount()));
  return bytes;
}

std::optional<DirectKernel> read_sidecar(const std::string& path) {
  std::error_code error;
  if (!fs::exists(path, error)) return std::nullopt;
  std::ifstream in(path, std::ios::binary);
  const std::string text{std::istreambuf_iterator<char>(in), {}};
  if (!in) refuse("cannot read " + path);
  auto tree = manifests::parse_yaml_tree(text, path);
  std::map<std::string, std::string> fields{{"kernel", ""}, {"initrd", ""}, {"cmdline", ""}};
  for (const auto& entry : tree.root.entries) {
    const auto field = fields.find(entry.key);
    if (field == fields.end()) {
      tree.diagnostics.push_back(manifests::unknown_name(
          entry.at, entry.key, entry.key, {"kernel", "initrd", "cmdline"}, "unknown key"));
    } else {
      field->second = entry.value.text;
    }
  }
  if (fields["kernel"].empty() && tree.ok()) {
    tree.diagnostics.push_back(
        manifests::error_at({path, 1, 1}, "kernel", "the path of a kernel is required"));
  }
  if (!tree.ok()) refuse(to_string(tree.diagnostics.front()));
  const auto directory = fs::path(path).parent_path();
  return DirectKernel{resolved(directory, fields["kernel"]), resolved(directory, fields["initrd"]),
                      fields["cmdline"]};
}

std::string image_file_problem(const std::string& path) {
  std::error_code error;
  const fs::file_status status = fs::status(path, error);
  if (fs::is_regular_file(status)) {
    if (::access(path.c_str(), R_OK) != 0) return "the agent cannot read it. Check its permissions";
    std::string recorded;
    (void)guarded([&] { recorded = recorded_format(path); });
    if (recorded == "raw") return {};  // The disk's guest may have written anything.
    return format_problem(detect_image_format(first_bytes(path, image_header_bytes)), path);
  }
  if (fs::is_block_file(status))
    return "it is a block device, not a file. Name its path with disk_mode: shared, or copy it "
           "with: " +
           import_command(path);
  if (fs::exists(status)) return "it is not a regular file. Name the disk file itself";
  if (status.type() != fs::file_type::not_found)
    return "it cannot be examined: " + error.message() + ". Check its file system";
  const fs::path target = fs::read_symlink(path, error);
  if (error) return {};
  return "it is a symbolic link to the missing file " + target.string() + ". Restore that file";
}

std::string overlay_path_in(const std::string& state_directory, const InstanceName& name) {
  return state_directory + "/disks/" + name.value + std::string(overlay_suffix);
}

std::string fingerprint_image(const std::string& path) {
  constexpr std::uint64_t parts = 16, part_bytes = 64 * 1024, first_partition = 1024 * 1024;
  std::ifstream in(path, std::ios::binary | std::ios::ate);
  const auto size = static_cast<std::uint64_t>(std::max<std::streamoff>(in.tellg(), 0));
  Sha256 hash;
  hash.add(std::to_string(size));
  std::string bytes(part_bytes, '\0');
  for (std::uint64_t i = 0; i <= parts && in; ++i) {
    in.seekg(static_cast<std::streamoff>(i == parts ? first_partition : size / parts * i));
    in.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
    hash.add(std::string_view(bytes).substr(0, static_cast<std::size_t>(in.gcount())));
    if (in.eof()) in.clear();  // The image ends inside this sample.
  }
  if (!in) refuse("cannot read " + path);
  return hash.end().substr(0, 32);
}

bool is_image_name(const std::string& name) {
  const auto extension = fs::path(name).extension();
  return !name.empty() && name.front() != '.' && name.size() <= 200 && !name.contains('/') &&
         !name.contains('\0') &&
         (extension == ".qcow2" || extension == ".raw" || extension == ".img" ||
          extension == ".iso");
}

std::string file_identity(const std::string& path) {
  struct stat status {};
  if (stat(path.c_str(), &status) != 0 || !S_ISREG(status.st_mode)) return {};
  return std::to_string(status.st_size) + "-" + std::to_string(status.st_mtim.tv_sec) + "." +
         std::to_string(status.st_mtim.tv_nsec) + "-" + std::to_string(status.st_ino);
}

Disks::Disks(std::string images_directory, std::string state_directory,
             const ClassDirectories& classes, const std::string& host)
    : state_directory_(state_directory),
      images_directory_(std::move(images_directory)),
      console_directory_(state_directory + "/console"),
      seeds_directory_(state_directory + "/seeds"),
      nvram_directory_(state_directory + "/nvram"),
      classes_(state_directory, classes, host) {
  make_qemu_directory(console_directory_);
  make_qemu_directory(seeds_directory_);
  make_qemu_directory(nvram_directory_);
  provide_blank_image(image_path(blank_image));
  // After a failure, the polls try again and report it.
  (void)guarded([&] {
    classes_.notice_mounts();
    clear_unfinished();
  });
}

// Cleans up after an agent that was killed. An owner file without an overlay remains when the agent
// dies before it has created the overlay, or after it has removed or retained it.
// Whatever puts a disk in place calls this first, because a disk under construction looks the same.
void Disks::clear_unfinished() const {
  // available() may hang, so it is called before the lock is taken.
  const ClassDirectories available = classes_.available();
  const std::lock_guard lock(clearing_);
  for (const auto& [storage_class, directory] : available) {
    if (cleared_.contains(storage_class)) continue;
    std::error_code error;
    (void)guarded(std::bind_front(set_qemu_directory_mode, directory));
    DiskMover(*this).clear_unfinished(directory);
    for (const InstanceName& name : instances_in(directory, owner_suffix)) {
      const Outcome cleared = guarded([&, &wanted = storage_class] {
        if (classes_.locate(name) != wanted) return;
        const std::string path = overlay_path(name);
        // Even the removal of a missing file waits for a file system that hangs.
        // (rule 37.8: agent restart on hung disks)
        if (const std::string draft = path + std::string(unfinished_suffix);
            fs::exists(draft, error))
          fs::remove(draft, error);
        if (path_exists(path)) {
          retention_.unlink_volumes_in_use(name, volumes(name));
        } else if (!is_deleted_but_open(path) &&
                   (!is_disk_of_qemu_process(path) ||
                    path_exists(StandbyDisks(*this).disk_path(name))) &&
                   guarded([&] { require_no_writer(volumes(name)); }).ok()) {
          clear_volumes(name);
          remove(name);
        }
        update_note(name);
      });
      // overlays() reports a disk whose owner file cannot be read.
      if (!cleared.ok() && guarded([&] { (void)owner_of(name); }).ok()) throw Refused{cleared};
    }
    const StandbyDisks standbys(*this);
    for (const fs::path& standby : list_directory(directory + "/standbys")) {
      const InstanceName name{standby.filename()};
      if (!path_exists(standbys.disk_path(name))) standbys.remove(name);
    }
    RetentionArea::clear_unfinished(directory);
    classes_.mark_class_inventoried(storage_class);
    cleared_.insert(storage_class);
  }
}

std::vector<InstanceName> Disks::list_incoming_migrations() const {
  std::vector<InstanceName> names;
  for (const auto& [storage_class, directory] : classes_.available())
    std::ranges::copy(instances_in(directory, expected_suffix), std::back_inserter(names));
  return names;
}

std::map<std::string, std::string> Disks::images() const {
  std::map<std::string, std::string> images;
  for (const fs::path& file : try_list_directory(images_directory_)) {
    const std::string name = file.filename();
    const std::string digest = is_image_name(name) ? file_identity(file) : std::string();
    if (digest.empty()) continue;
    images[name] = digest;
    images[fs::absolute(file).lexically_normal().string()] = digest;
  }
  return images;
}

Image Disks::find_shared(const Instance& instance) const {
  const std::string& name = instance.image;
  const std::string path = image_path(name);
  const std::string& declared = instance.disk_format;
  if (const auto device = find_block_device(name, declared)) {
    if (!instance.volumes.contains(firmware_volume)) return *device;
    refuse("the block device " + name +
           " has no place for UEFI variables or a TPM; use a file on shared storage");
  }
  if (declared == "raw" || declared == "qcow2") {
    const Image image = find(name, declared);  // find() needs the previous record.
    // The record only serves other uses of the file, so a read-only directory is no obstacle.
    (void)guarded([&] { record_format(path, declared); });
    return image;
  }
  const Image image = find(name);
  if (image.format == "qcow2" && path.ends_with(".raw") && recorded_format(path).empty())
    refuse(path + " is named like a raw disk, but has a qcow2 header; set disk_format");
  if (const Outcome stored = guarded([&] { record_format(path, image.format); }); !stored.ok())
    refuse("cannot record the format of the disk: " + stored.text + "; set disk_format");
  return image;
}

std::string Disks::image_path(const std::string& name) const {
  if (name.starts_with('/')) return name;
  if (name == blank_image) return state_directory_ + "/blank.img";
  if (name.empty() || name.contains('/'))
    refuse("image '" + name + "' must be a file name or an absolute path");
  return images_directory_ + "/" + name;
}

Image Disks::find(const std::string& name, const std::string& format) const {
  const std::string path = image_path(name);
  if (const std::string problem = image_file_problem(path); !problem.empty() && format != "raw")
    refuse("cannot use the image " + name + ": " + problem);
  std::error_code error;
  if (!fs::is_regular_file(path, error)) {
    refuse(FailureKind::not_found,
           "image " + name + " not found" + (path == name ? "" : " in " + images_directory_));
  }
  Image image;
  image.path = fs::absolute(path).lexically_normal().string();
  image.format = format.empty() ? format_of(path) : format;
  image.backing = backing_chain(image.path, image.format, images_directory_);
  image.kernel = read_sidecar(path + ".yaml");
  return image;
}

std::map<InstanceName, DiskUse> Disks::overlays(UnreadableFiles* unreadable) const {
  clear_unfinished();
  const ClassDirectories available = classes_.available();
  std::map<InstanceName, DiskUse> noted = classes_.notes(), found;
  for (const auto& [storage_class, directory] : available) {
    for (const InstanceName& name : instances_in(directory, owner_suffix)) noted[name];
  }
  for (const auto& [name, note] : noted) {
    bool is_available = false;
    std::optional<DiskUse> use;
    const bool is_readable = try_read_entry(name, unreadable, [&, &instance = name] {
      is_available = available.contains(classes_.locate(instance));
      if (is_available) use = use_of(instance);
    });
    if (!is_readable || !is_available) {
      found[name] = note;
      found[name].is_unreadable = !is_readable;
      continue;
    }
    if (use != note) update_note(name);
    if (!use || !path_exists(overlay_path(name))) continue;
    found[name] = *use;
    if (available.size() > 1) found[name].moved_percent = DiskMover(*this).percent(name);
  }
  return found;
}

std::optional<DiskUse> Disks::use_of(const InstanceName& name) const {
  if (!path_exists(owner_path(name)) || has_incoming_migration(name)) return std::nullopt;
  const DiskOwner owner = owner_of(name);
  return DiskUse{owner.unused ? Incarnation{} : owner.last, owner.unused, classes_.locate(name)};
}

NamedLock Disks::lock_owner(const InstanceName& name) const {
  return NamedLock(state_directory_ + "/owners/" + name.value);
}

void Disks::update_note(const InstanceName& name) const {
  if (!classes_.keeps_disk_notes()) return;
  const NamedLock lock = lock_owner(name);
  classes_.note(name, use_of(name));
}

bool is_managed_disk(const std::string& path) {
  std::error_code error;
  std::filesystem::path real = std::filesystem::canonical(path, error);
  if (error || !real.string().ends_with(overlay_suffix)) return false;
  if (real.parent_path().extension() == ".volumes") real = real.parent_path();
  return std::filesystem::exists(real.replace_extension(std::string(owner_suffix)), error);
}

std::string Disks::owner_path(const InstanceName& name) const {
  return directory_of(name) + "/" + name.value + std::string(owner_suffix);
}

std::string Disks::overlay_path(const InstanceName& name) const {
  return directory_of(name) + "/" + name.value + std::string(overlay_suffix);
}

std::map<std::string, std::string> Disks::volumes(const InstanceName& name) const {
  return volumes_in(volumes_path(name));
}

VolumePaths Disks::files(const InstanceName& name, const Volumes* attached) const {
  VolumePaths paths = volumes(name);
  if (attached)
    std::erase_if(paths, [&](const auto& entry) { return !attached->contains(entry.first); });
  paths[""] = overlay_path(name);
  return paths;
}

std::string Disks::volumes_path(const InstanceName& name) const {
  return directory_of(name) + "/" + name.value + ".volumes";
}

DiskFiles Disks::files_of(const InstanceName& name) const {
  return {overlay_path(name), volumes_path(name)};
}

std::string Disks::stamp_path(const InstanceName& name) const {
  return directory_of(name) + "/" + name.value + ".stamp";
}

std::string Disks::migration_marker_path(const InstanceName& name) const {
  return directory_of(name) + "/" + name.value + std::string(expected_suffix);
}

std::string Disks::console_path(const InstanceName& name) const {
  return console_directory_ + "/" + name.value + ".log";
}

std::string Disks::nvram_path(const InstanceName& name) const {
  return nvram_directory_ + "/" + name.value + ".fd";
}

std::string Disks::seed_path(const InstanceName& name) const {
  return seeds_directory_ + "/" + name.value + ".img";
}

void Disks::change_owner(const InstanceName& name,
                         const std::function<void(DiskOwner&)>& change) const {
  const NamedLock lock = lock_owner(name);
  const DiskOwner before = owner_of(name);
  DiskOwner owner = before;
  change(owner);
  if (owner != before) write_owner(owner_path(name), name, owner);
  if (classes_.keeps_disk_notes()) classes_.note(name, use_of(name));
}

void Disks::note_use(const InstanceName& name, const Incarnation& incarnation) const {
  if (!path_exists(owner_path(name))) return;
  // Each poll comes here, and must not wait for a change that hangs. The note is written last.
  const std::optional<DiskUse> noted = classes_.note_of(name);
  if (noted && !noted->unused && noted->last == incarnation && noted == use_of(name)) return;
  change_owner(name, [&](DiskOwner& owner) {
    // The disk may have been removed since the first check.
    if (incarnation < owner.last || !path_exists(owner_path(name))) return;
    owner.last = incarnation;
    owner.unused = false;
  });
}

void Disks::note_rollback(const InstanceName& name,
                          const std::optional<std::string>& finished) const {
  change_owner(name, [&](DiskOwner& owner) {
    owner.is_rolling_back = !finished;
    owner.rolled_back = finished.value_or("");
  });
}

void Disks::require_complete(const InstanceName& name) const {
  if (owner_of(name).is_rolling_back) refuse(describe_interrupted_rollback(name));
}

// Rebases the overlay after the image directory has moved, if the image has the same name and
// content.
void Disks::rebase_onto_moved_image(const InstanceName& name, const Image& image,
                                    const std::string& sample) const {
  const std::string path = overlay_path(name), before = backing_file(path);
  const auto images = owner_of(name).samples;
  const auto created_on = images.find(before);
  if (before == image.path || created_on == images.end() || created_on->second != sample ||
      fs::path(before).filename() != fs::path(image.path).filename()) {
    return;
  }
  run_checked(
      {"qemu-img", "rebase", "-u", "-f", "qcow2", "-F", image.format, "-b", image.path, path},
      qemu_img_limit, "qemu-img failed to rebase the disk onto " + image.path);
}

InstanceDisks Disks::describe(const InstanceName& name) const {
  InstanceDisks disks;
  if (const std::string root = overlay_path(name);
      path_exists(root) && !has_incoming_migration(name))
    disks.current = describe_files(owner_of(name), root, volumes(name), volumes_path(name));
  for (const RetainedDisk& disk : retention_.list()) {
    if (disk.instance == name) disks.retained.push_back(describe_retained(name, disk.id));
  }
  return disks;
}

DiskSet Disks::describe_retained(const InstanceName& name, const std::string& id) const {
  DiskSet disks = describe_files(retention_.owner(name, id), retention_.disk_path(name, id),
                                 retention_.volumes(name, id), volumes_path(name));
  disks.id = id;
  return disks;
}

bool Disks::prepare(const StartVm& start, const Image& image) const {
  const Instance& instance = start.instance;
  const InstanceName& name = instance.name;
  clear_unfinished();
  DiskMover(*this).clear(name);
  if (path_exists(migration_marker_path(name))) remove(name);
  classes_.choose(name, instance.storage_class);
  if (start.new_disk && classes_.locate(name) != instance.storage_class)
    retain(name, instance.stateful, {"the VM got a new disk in another storage class"});
  const std::string path = overlay_path(name);
  if (path_exists(path) && !path_exists(owner_path(name))) {
    refuse(FailureKind::already_exists,
           path + " was not created by Cierzo; move it away or rename the resource");
  }
  const std::string sample = fingerprint_image(image.path);
  if (path_exists(path) && !start.new_disk) {
    require_complete(name);
    if (start.standby == Incarnation{}) {  // A takeover follows a promotion, which leaves none.
      for (const auto& file : files(name)) remove_invalid_backup_bitmaps(file.second);
    }
    commit_snapshots(path);
    rebase_onto_moved_image(name, image, sample);
  }
  const StartPlan plan = plan_start(describe(name), start, image.path);
  require_ok(plan.refusal);
  // A retained disk that the plan has not seen may be the one to continue on.
  if (plan.root != StartPlan::Root::keep || !plan.resumed.empty())
    retention_.require_readable(name);
  if (plan.root == StartPlan::Root::create) {
    make_root_disk(start, plan, image, sample);
  } else if (plan.root == StartPlan::Root::keep) {
    check_image(name, owner_of(name), image.path, sample);
  } else {
    check_image(name, retention_.owner(name, plan.earlier), image.path, sample);
    if (const std::string own = classes_.locate(name); classes_.keeps_disk_notes()) {
      DiskMover(*this).advance(name, {own, plan.earlier});
      if (classes_.class_of(retention_.disk_path(name, plan.earlier)) != own)
        refuse("its disk for this image is in another storage class; run: agentctl disk restore " +
               name.value + " --id " + plan.earlier);
    }
    const Incarnation last = owner_of(name).last;
    if (!plan.retains_firmware && volumes(name).contains(firmware_volume)) {
      retain_volumes(name,
                     select_volumes(retention_.volumes(name, plan.earlier), {firmware_volume}),
                     "the VM has kept the TPM of its volumes");
    }
    set_aside(name, instance.stateful, *plan.superseded);
    bring_back(name, plan.earlier, last);
  }
  change_owner(name, [&](DiskOwner& owner) {
    owner.samples[image.path] = sample;
    owner.image = instance.image;
    owner.stateful = instance.stateful;
  });
  grow_disk(path, instance.disk_bytes);

  const VolumePaths present = volumes(name);
  retention_.unlink_volumes_in_use(name, present);
  for (const auto& [volume, file] : present) commit_snapshots(file);
  retain_volumes(name, select_volumes(present, plan.removed_volumes), removed_volume_reason);
  provide_volumes(volumes_path(name), instance.volumes);
  change_owner(name, [&](DiskOwner& owner) { note_sizes(instance, owner); });
  return plan.root == StartPlan::Root::create;
}

// Gives the instance a new overlay, and retains the one that it has.
void Disks::make_root_disk(const StartVm& start, const StartPlan& plan, const Image& image,
                           const std::string& sample) const {
  const Instance& instance = start.instance;
  const InstanceName& name = instance.name;
  const std::string path = overlay_path(name);
  const StandbyDisks standbys(*this);
  const bool takes_over = start.standby != Incarnation{};
  const std::string made =
      takes_over ? standbys.disk_path(name) : path + std::string(unfinished_suffix);
  if (takes_over && (!path_exists(made) || standbys.owner_of(name).samples[image.path] != sample))
    refuse("the disk of the standby is missing, or its image has changed");
  // The copies of the lineage that its ID names would count as outdated ones of the new data.
  if (takes_over && instance.stateful && !plan.keeps_volumes)
    refuse("the standby was made for a disk that is no longer in use");
  if (!plan.superseded) clear_volumes(name);
  DiskOwner owner;
  owner.id = takes_over ? standbys.owner_of(name).id : new_disk_id();
  owner.image = instance.image;
  owner.samples[image.path] = sample;
  owner.fresh = plan.fresh;
  owner.stateful = instance.stateful;
  // The disk of another image takes the old one's place in the catalog's record, even if its first
  // start fails.
  const DiskOwner before = owner_of(name);
  if (takes_over && plan.keeps_volumes) owner.id = continue_lineage(before.id, owner.id);
  owner.unused = !plan.keeps_volumes || before.unused;
  owner.last = owner.unused ? start.incarnation : before.last;
  if (plan.keeps_volumes) owner.volumes = before.volumes;
  if (plan.retains_firmware) owner.volumes.erase(firmware_volume);
  const auto write = [&] { change_owner(name, [&](DiskOwner& stored) { stored = owner; }); };
  // The old disk stays in place until the new one exists. No disk is ever without an owner file.
  if (!plan.superseded) write();
  if (!takes_over) {
    (void)std::remove(made.c_str());
    create_qcow2(made, &image, {}, "the disk");
    if (Outcome size = check_root_size(instance, plan, virtual_size(made)); !size.ok()) {
      remove(name);
      throw Refused{std::move(size)};
    }
  }
  if (plan.superseded) {
    set_aside(name, instance.stateful, *plan.superseded);
    if (!plan.keeps_volumes) remove_volumes(volumes_path(name));
    if (plan.retains_firmware) remove_file(volumes_path(name) + "/" + firmware_volume + ".qcow2");
    write();
  }
  drop_snapshots(path);
  rename_file(made, path);
  sync_directory(directory_of(name));
}

// Moves these volumes into the retention area, without the root disk.
void Disks::retain_volumes(const InstanceName& name, const VolumePaths& paths,
                           const std::string& reason) const {
  if (paths.empty()) return;
  DiskOwner owner = owner_of(name);
  require_no_writer(paths);
  if (!owner.unused && !has_incoming_migration(name)) {
    // Neither the planner nor `disk restore` without an id may take it for the instance's disk.
    owner.last = {};
    owner.switched = true;
    owner.reason = only_volumes(paths, reason);
    for (const auto& [volume, path] : paths) commit_snapshots(path);
    retention_.add_volumes(name, paths, owner);
  }
  for (const auto& [volume, path] : paths) remove_file(path);
  sync_directory(volumes_path(name));
}

// Removes the volumes of an instance that has no overlay. Usually they have gone to the retention
// area with it. If the overlay was lost instead, they are retained now.
void Disks::clear_volumes(const InstanceName& name) const {
  VolumePaths only_copies = volumes(name);
  std::erase_if(only_copies, [](const auto& volume) {
    struct stat status {};
    return ::stat(volume.second.c_str(), &status) == 0 && status.st_nlink > 1;
  });
  retain_volumes(name, only_copies, "the root disk was missing");
  remove_volumes(volumes_path(name));
}

// Moves the overlay into the retention area, or deletes it if it has no data. The owner file and
// the volumes stay.
void Disks::set_aside(const InstanceName& name, bool stateful, const Supersession& why) const {
  const std::string path = overlay_path(name);
  if (!path_exists(path) || !path_exists(owner_path(name))) return;
  DiskOwner owner = owner_of(name);
  require_no_writer({{"", path}});
  if (owner.unused || path_exists(migration_marker_path(name))) return remove_file(path);
  // A disk with snapshots may have their last copy, so it is not evicted either.
  owner.stateful = owner.stateful || stateful || has_internal_snapshots(path);
  owner.reason = why.reason;
  owner.switched = why.cause == RetentionCause::switched;
  owner.image_changed = why.cause == RetentionCause::image_changed;
  for (const auto& [volume, file] : volumes(name)) commit_snapshots(file);
  try {
    retention_.add(name, files_of(name), owner);
  } catch (const Refused&) {
    // Retaining takes a few blocks. If there are none, and no other stateless disk can be evicted,
    // this disk is deleted to keep the other VMs running.
    std::vector<RetainedDisk> retained = retention_.list();
    std::erase_if(retained,
                  [&](const auto& entry) { return entry.storage_class != classes_.locate(name); });
    const DiskSpace space = space_in(directory_of(name));
    const bool is_next = std::all_of(retained.begin(), retained.end(),
                                     [](const RetainedDisk& disk) { return disk.stateful; });
    const bool is_full = space.total > 0 && space.free < full_below;
    if (owner.stateful || !is_next || !is_full || std::remove(path.c_str()) != 0) throw;
    remove_volumes(volumes_path(name));
    refuse(directory_of(name) + " is full, so the stateless disk of " + name.value +
           " was deleted instead of retained");
  }
}

// Precondition: the instance has no overlay.
void Disks::bring_back(const InstanceName& name, const std::string& id,
                       const Incarnation& last) const {
  DiskOwner owner = retention_.owner(name, id);
  owner.last = std::max(owner.last, last);
  owner.fresh = owner.image_changed = owner.switched = owner.spare = owner.outdated_replica = false;
  owner.retained_at = 0;
  change_owner(name, [&](DiskOwner& stored) { stored = owner; });
  remove_file(stamp_path(name));
  // A bitmap is named after a replica or a backup of the disk that this one replaces.
  remove_bitmaps(retention_.disk_path(name, id));
  for (const auto& [volume, path] : retention_.volumes(name, id)) remove_bitmaps(path);
  retention_.take(name, id, files_of(name));
  retention_.unlink_volumes_in_use(name, volumes(name));
}

void Disks::retain(const InstanceName& name, bool stateful, const RetentionReason& reason) const {
  set_aside(name, stateful,
            {reason.switched ? RetentionCause::switched : RetentionCause::replaced, reason.text});
  clear_volumes(name);
  remove(name);
}

void Disks::give_up_volumes(const InstanceName& name, const std::set<std::string>& names,
                            const std::string& reason) const {
  retention_.unlink_volumes_in_use(name,
                                   volumes(name));  // An earlier call may have been cut short.
  change_owner(name, [&](DiskOwner& owner) {
    for (const std::string& volume : names) owner.volumes.erase(volume);
  });
  retain_volumes(name, select_volumes(volumes(name), names), reason);
}

void Disks::restore(const InstanceName& name, const RestoreDisk& restore) const {
  if (restore_shared_disk(retention_, name, restore.id)) return;
  clear_unfinished();
  const DiskSet wanted = describe_retained(name, restore.id);
  // Volumes alone may get an empty root disk, but not while the real one may be retained here.
  if (wanted.root.empty()) retention_.require_readable(name);
  if (path_exists(wanted.base))
    check_image(name, retention_.owner(name, restore.id), wanted.base,
                fingerprint_image(wanted.base));
  if (path_exists(overlay_path(name)) && !path_exists(owner_path(name))) {
    refuse(FailureKind::already_exists,
           overlay_path(name) + " was not created by Cierzo; move it away");
  }
  const std::string storage_class = classes_.class_of(retention_.disk_path(name, restore.id));
  classes_.choose(name, storage_class);
  if (classes_.locate(name) != storage_class) {
    if (wanted.root.empty() || !wanted.missing.empty())
      refuse("disk " + restore.id + " needs files of " + name.value +
             " from another storage class");
    retain(name, wanted.stateful, {switched_to_disk(restore.id), true});
  }
  const InstanceDisks disks = describe(name);
  const DiskRestorePlan plan = plan_restore(name, disks, wanted);
  require_ok(plan.refusal);
  if (!disks.current || disks.current->unused)
    retain(name, wanted.stateful, {plan.superseded.reason, true});
  if (plan.root != StartPlan::Root::bring_back) return restore_volumes(name, restore, plan);
  set_aside(name, wanted.stateful, plan.superseded);
  remove_root_disk(name);
  bring_back(name, restore.id, restore.incarnation);
}

// Restores a retained directory that has no root disk. An interrupted call can be repeated.
void Disks::restore_volumes(const InstanceName& name, const RestoreDisk& restore,
                            const DiskRestorePlan& plan) const {
  if (plan.root == StartPlan::Root::create) {
    const DiskOwner retained = retention_.owner(name, restore.id);
    StartVm start;
    start.instance.name = name;
    start.instance.image = retained.image;
    start.instance.stateful = retained.stateful;
    start.incarnation = restore.incarnation;
    const Image image = find(retained.image);
    make_root_disk(start, plan_start({}, start, image.path), image, fingerprint_image(image.path));
    change_owner(name, [&](DiskOwner& owner) { owner.volumes = retained.volumes; });
  }
  const VolumePaths restored = retention_.volumes(name, restore.id);
  retain_volumes(name, select_volumes(volumes(name), plan.displaced), plan.superseded.reason);
  remove_file(stamp_path(name));
  for (const auto& [volume, path] : restored) remove_bitmaps(path);
  link_volumes(restored, volumes_path(name));
  note_use(name, std::max(restore.incarnation, owner_of(name).last));
  retention_.purge(name, restore.id);
}

void Disks::prepare_incoming_migration(const Instance& instance, const Image& image,
                                       std::optional<std::uint64_t> bytes) const {
  const InstanceName& name = instance.name;
  clear_unfinished();
  if (has_incoming_migration(name)) {
    require_no_writer({{"", overlay_path(name)}});
    remove(name);
  }
  if (storage_traits(instance.disk).copied_on_migration)
    classes_.choose(name, instance.storage_class);
  const std::string marker = migration_marker_path(name), path = overlay_path(name);
  if (path_exists(path))
    refuse(FailureKind::already_exists, "a disk of " + name.value + " already exists");
  clear_volumes(name);
  // The marker is durable before the overlay exists, so that a partial disk never counts as
  // complete.
  write_whole_file(marker, name.value + " is being migrated to this host\n");
  if (!bytes) return;
  drop_snapshots(path);
  change_owner(name, [&](DiskOwner& owner) {
    owner.id = new_disk_id();
    owner.image = instance.image;
    owner.stateful = instance.stateful;
    note_sizes(instance, owner);
  });
  create_qcow2(path, &image, bytes, "the disk");
  provide_volumes(volumes_path(name), instance.volumes);
}

void Disks::link_files_for_migration(const Instance& instance, VolumePaths files,
                                     DiskOwner owner) const {
  const InstanceName& name = instance.name;
  // The replica may have been made while another class was declared.
  Instance beside = instance;
  beside.storage_class = classes_.class_of(files.at(""));
  if (beside.storage_class != instance.storage_class)
    prepare_incoming_migration(beside, {}, std::nullopt);
  note_sizes(instance, owner);
  drop_snapshots(overlay_path(name));
  change_owner(name, [&](DiskOwner& stored) { stored = owner; });
  const std::string root = files.extract("").mapped();
  link_volumes(files, volumes_path(name));
  if (::link(root.c_str(), overlay_path(name).c_str()) != 0) refuse_errno(overlay_path(name));
  sync_directory(directory_of(name));
}

std::uint64_t Disks::size(const InstanceName& name) const {
  return virtual_size(overlay_path(name));
}

void Disks::set_root_size_reserved(const InstanceName& name, bool is_promised) const {
  change_owner(name, [&](DiskOwner& owner) { owner.sized = is_promised; });
}

std::uint64_t Disks::promised_bytes(const std::string& storage_class) const {
  std::uint64_t bytes = 0;
  for (const InstanceName& name : instances_in(classes_.directory(storage_class), owner_suffix)) {
    (void)guarded([&] {  // overlays() reports an unreadable owner file.
      if (classes_.locate(name) != storage_class) return;
      bytes += measure_space_use(owner_of(name), files(name)).promised;
    });
  }
  return bytes;
}

bool Disks::has_incoming_migration(const InstanceName& name) const {
  return path_exists(migration_marker_path(name));
}

void Disks::finish_incoming_migration(const InstanceName& name, const std::string& disk_id) const {
  if (path_exists(seed_path(name))) rename_in_seed(seed_path(name), this->disk_id(name), disk_id);
  if (path_exists(owner_path(name)) && disk_id.size() > name.value.size()) {
    change_owner(name, [&](DiskOwner& owner) { owner.id = disk_id.substr(name.value.size() + 1); });
  }
  const fs::path marker = migration_marker_path(name);
  remove_file(marker);
  sync_directory(marker.parent_path());
  update_note(name);
}

bool Disks::is_replacement_disk(const InstanceName& name) const { return owner_of(name).fresh; }

DiskOwner Disks::owner_of(const InstanceName& name) const { return read_owner(owner_path(name)); }

std::string Disks::disk_id(const InstanceName& name) const {
  const std::string id = owner_of(name).id;
  return id.empty() ? name.value : name.value + "-" + id;
}

std::string Disks::image_sample(const InstanceName& name) const {
  return owner_of(name).samples[backing_file(overlay_path(name))];
}

std::string Disks::make_seed(const InstanceName& name,
                             const std::map<std::string, std::string>& files) const {
  make_seed_image(seed_path(name), files);
  return seed_path(name);
}

void Disks::remove(const InstanceName& name) const {
  DiskMover(*this).clear(name);
  // The volumes go first, because those that outlast their overlay are retained.
  remove_volumes(volumes_path(name));
  remove_root_disk(name);
}

// Removes the files that each VM of the instance gets, whatever its disk is.
void Disks::remove_vm_files(const InstanceName& name) const {
  for (const auto& path : {console_path(name), seed_path(name), nvram_path(name)})
    remove_file(path);
  // virtlogd rotates the log after 2 MiB, to NAME.log.0 and so on.
  for (int i = 0; path_exists(console_path(name) + "." + std::to_string(i)); ++i)
    remove_file(console_path(name) + "." + std::to_string(i));
}

void Disks::remove_root_disk(const InstanceName& name) const {
  if (!path_exists(StandbyDisks(*this).directory(name))) remove_vm_files(name);
  const std::string overlay = overlay_path(name);
  // A shared disk has a console and perhaps a seed, but no overlay and no owner. The owner goes
  // last, so that an interrupted removal is continued.
  const std::string owner = owner_path(name), marker = migration_marker_path(name);
  const bool is_owned = path_exists(owner);
  if (is_owned) drop_snapshots(overlay);
  for (const auto& path :
       {stamp_path(name), overlay + snapshot_change_suffix, overlay + flush_counts_suffix})
    remove_file(path);
  if (is_owned) {
    remove_file(overlay + std::string(unfinished_suffix));
    remove_file(overlay);
    const NamedLock lock = lock_owner(name);  // Without it, a poll could write the file again.
    remove_file(owner + std::string(unfinished_suffix));
    remove_file(owner);
  }
  remove_file(marker);
  update_note(name);
}

}  // namespace cierzo
