#include "resources/storage/import/imported_disks.hpp"

#include <filesystem>
#include <utility>

#include "resources/os/files.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {

ImportedDisks::ImportedDisks(const std::string& disks_directory, InstanceName instance,
                             const std::string& id)
    : instance_(std::move(instance)),
      disks_(disks_directory),
      entry_("retained/" + instance_.value + "." + id) {}

bool ImportedDisks::has(const std::string& origin) const {
  const std::string entry = disks_ + "/" + entry_;
  return path_exists(entry + "/disk.qcow2") && file_text(entry + "/origin") == origin;
}

void ImportedDisks::discard() const {
  const std::string entry = disks_ + "/" + entry_;
  if (!path_exists(entry)) return;
  remove_file(entry + "/disk.qcow2");  // The rest must never count as a complete disk.
  sync_directory(entry);
  remove_tree(entry);
}

// The directory has the form that RetentionArea describes, so the root disk comes last.
void ImportedDisks::store(const std::string& image_path,
                          const std::map<std::string, StagedFile>& volumes,
                          const std::string& origin) const {
  const std::string entry = disks_ + "/" + entry_;
  const Image image{std::filesystem::absolute(image_path).lexically_normal(), "qcow2", {}};
  DiskOwner owner;
  owner.id = new_disk_id();
  owner.image = std::filesystem::path(image_path).filename();
  owner.samples[image.path] = fingerprint_image(image.path);
  owner.stateful = true;
  owner.switched = true;  // `disk restore` takes it only by its ID.
  owner.retained_at = retention_clock();
  owner.reason = "imported, and not yet in use";
  for (const auto& [name, file] : volumes) {
    file.finish();
    owner.volumes.insert(name);
  }
  owner.thin = owner.volumes;  // Until the first start.
  discard();
  make_private_directory(disks_ + "/retained");
  make_private_directory(entry);
  make_private_directory(entry + "/volumes");
  for (const auto& [name, file] : volumes) file.link_as(entry_ + "/volumes/" + name + ".qcow2");
  sync_directory(entry + "/volumes");
  write_owner(entry + "/owner", instance_, owner);
  write_whole_file(entry + "/origin", origin);
  create_qcow2(entry + "/disk.new", &image, {}, "the disk");
  sync_with_mode(entry + "/disk.new", 0600);
  rename_file(entry + "/disk.new", entry + "/disk.qcow2");
  for (const std::string& directory : {entry, disks_ + "/retained", disks_})
    sync_directory(directory);
}

}  // namespace cierzo
