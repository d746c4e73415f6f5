// Brings one instance's disks from a backup into the retention area, and installs the images that
// this host lacks. It changes nothing that is in use; the planner does that afterwards.
#include "agent/worker/backup/tasks.hpp"
#include "resources/backup/restore_plan.hpp"
#include "resources/os/error.hpp"
#include "resources/os/files.hpp"

namespace cierzo {

void restore_vm_disks(const TaskContext& context) {
  const backup::Part& part = context.task.part();
  const DesiredResource desired = read_desired(context.task.declaration());
  const Instance& instance = require_instance(desired, part.instance());
  const WorkDirectory directory(context.driver, context.task.id(), &instance);
  OpenBackup opened(context);
  int number = 0;
  for (const std::string& name : part.images()) {
    const Outcome found = guarded([&] { (void)context.driver.find_image(name); });
    if (found.kind != FailureKind::not_found) continue;
    // The shared disk of a copy has another name than in the backup.
    const bool is_renamed = name == instance.image && !part.volumes_only();
    const std::string source = is_renamed ? opened.image_of(part.source()) : name;
    const Outcome installed = guarded([&] {
      std::uint32_t mode = 0;
      const Image files =
          opened.fetch_image(source, directory.path + "/" + std::to_string(++number) + ".", mode);
      context.driver.install_image(name, files, mode, context.control);
    });
    if (installed.ok()) continue;
    // Another role's image may have come into the manifest after the backup.
    if (name == instance.image || installed.kind != FailureKind::not_found)
      throw Refused{installed};
    context.control.warn(installed.text);
  }
  FetchedDisks disks =
      opened.fetch_disks(part.source(), directory.path + "/disk", part.volumes_only());
  const DesiredResource saved = read_saved_desired(opened.declaration());
  const Instance* source = find_instance(saved, part.source());
  const Volumes& saved_volumes = (source ? *source : instance).volumes;
  for (const auto& [name, volume] : declared_volumes(instance.volumes)) {
    if (disks.files.contains(name)) continue;
    // A volume may have been declared before the backup, but created after it. Its data was then on
    // the root disk.
    if (part.volumes_only() && saved_volumes.contains(name)) {
      refuse("backup " + opened.stored().id + " lacks the volume " + name + " of " + part.source() +
             ", so its volumes cannot be restored without its root disk");
    }
    if (!hides_restored_files(volume, saved_volumes, !part.volumes_only())) continue;
    // An empty volume displaces the current one, and the guest fills it from its mount point.
    const std::string& empty = disks.files[name] = directory.path + "/empty." + name;
    write_whole_file(empty, "");
    std::filesystem::resize_file(empty, volume.bytes);
  }
  // cloud-init applies new network settings only to a guest with a new ID.
  if (!source || interfaces_of(*source) != interfaces_of(instance)) disks.disk_id.clear();
  context.control.begin_step("converting the disks of " + part.instance());
  context.driver.retain(instance, part.disk_id(), disks,
                        "fetched from backup " + opened.stored().id, directory.path,
                        context.control);
}

}  // namespace cierzo
