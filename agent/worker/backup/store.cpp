// Stores one part of a backup: the disks of an instance, and then the manifest with the images. The
// manifest's snapshot is the commit point.
#include <filesystem>
#include <optional>

#include "agent/proto/json.hpp"
#include "agent/worker/backup/directory_check.hpp"
#include "agent/worker/backup/disks.hpp"
#include "agent/worker/backup/tasks.hpp"
#include "resources/desired/script_input.hpp"
#include "resources/guest/scripts.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {
namespace {

class PartWriter {
 public:
  explicit PartWriter(const TaskContext& context)
      : context_(context),
        task_(context.task),
        desired_(read_desired(task_.declaration())),
        label_{task_.backup(),     task_.resource(),     task_.cluster(),  task_.time(),
               !task_.scheduled(), task_.lineage(),      task_.sequence(), task_.clock_epoch(),
               task_.origin(),     task_.only_instance()},
        part_{task_.part_index(), task_.part_count(), task_.part().instance()},
        // restic skips unchanged images only if a snapshot has the paths of an earlier one.
        directory_(context.driver, task_.resource() + "." + std::to_string(part_.index),
                   find_instance(desired_, task_.part().instance())) {}

  void write() {
    manifest_.set_format(backup_format);
    manifest_.set_instance(part_.instance);
    *manifest_.mutable_declaration() = task_.declaration();
    std::optional<ChainRecord> record;
    context_.repository.with_pack_check([&] {
      if (part_.instance.empty()) return;
      const Instance& instance = require_instance(desired_, part_.instance);
      store_disks(instance, record.emplace(context_.state_directory + chains_directory,
                                           part_.instance, task_.repository().url()));
    });
    for (const std::string& image : task_.part().images()) add_image(image);
    context_.control.begin_step("storing the declaration and the images");
    const std::string path = directory_.path + "/" + backup_manifest_name;
    write_whole_file(path, api::to_json(manifest_));
    files_.insert(path);
    part_.missing.assign_range(task_.missing());
    const Restic::Stored stored =
        context_.repository.store_files({files_.begin(), files_.end()}, part_tags(label_, part_));
    context_.result.set_added_bytes(context_.result.added_bytes() + stored.added_bytes);
    *context_.result.mutable_missing() = task_.missing();
    // The part is committed, so nothing may fail it. The earlier record stays correct.
    if (next_chain_) (void)guarded([&] { record->replace(*next_chain_); });
  }

 private:
  // restic would store a symbolic link and not its target.
  std::string add_file(const std::string& path) {
    return path.empty() ? path : *files_.insert(std::filesystem::canonical(path)).first;
  }

  void add_image(const std::string& name) {
    const Image image = context_.driver.find_image(name);
    backup::Manifest::Image& entry = *manifest_.add_images();
    entry.set_name(name);
    entry.set_mode(static_cast<std::uint32_t>(std::filesystem::status(image.path).permissions()));
    if (image.kernel) {
      entry.set_kernel(add_file(image.kernel->kernel));
      entry.set_initrd(add_file(image.kernel->initrd));
      entry.set_cmdline(image.kernel->cmdline);
    }
    const bool is_shared_disk =
        std::ranges::any_of(desired_.instances, [&](const Instance& instance) {
          return instance.image == name && !storage_traits(instance.disk).managed;
        });
    if (is_shared_disk) return;
    if (image.backing.empty()) return entry.set_path(add_file(image.path));
    const std::string flat = directory_.path + "/image" + std::to_string(manifest_.images_size());
    context_.control.begin_step("merging the image " + name + " with its backing files");
    require_free_space(directory_.path, virtual_size(image.path));
    write_whole_file(flat, "");
    run_to_end(
        {"qemu-img", "convert", "-f", "qcow2", "-O", "qcow2", chain_name(image.chain()), flat},
        context_.control, directory_.path);
    entry.set_path(add_file(flat));
  }

  backup::Chain::Disk store_one_disk(DiskCapture& capture, const CapturedDisk& disk,
                                     const backup::Chain& last) {
    const std::string what = describe_disk(part_.instance, disk.volume);
    const std::string name = part_.instance + (disk.volume.empty() ? "" : "." + disk.volume);
    const StoredDisk stored =
        store_disk(context_.repository,
                   {capture, disk, name, "storing " + what, disk_tags(label_, name),
                    directory_.path + "/" + name + ".layers", task_.full_reason()},
                   last, context_.control);
    backup::Manifest::Disk& entry = *manifest_.add_disks();
    entry.set_volume(disk.volume);
    entry.set_bytes(disk.bytes);
    entry.set_snapshot(stored.chain.snapshot());
    for (const backup::Chain::Layer& layer : stored.chain.layers()) {
      entry.add_layers(layer_name(name, entry.layers_size()));
      entry.set_layer_bytes(entry.layer_bytes() + layer.bytes());
    }
    part_.disks.push_back(entry.snapshot());
    part_.bytes += disk.bytes;
    jobs::Status& result = context_.result;
    result.set_added_bytes(result.added_bytes() + stored.added_bytes);
    result.set_read_bytes(result.read_bytes() + stored.read_bytes);
    result.add_notes(what + ": read " + format_bytes(stored.read_bytes) +
                     (stored.full_reason.empty()
                          ? " for an incremental backup since " + last.backup()
                          : " for a full backup, because " + stored.full_reason));
    return stored.chain;
  }

  void store_disks(const Instance& instance, const ChainRecord& record) {
    context_.control.begin_step("capturing the disks of " + part_.instance);
    const auto capture = context_.driver.capture(
        instance, task_.part().running(), backup_scripts_of(desired_, instance, task_.part()),
        record.tracking(), directory_.path, context_.control, "backup");
    backup::Chain chain;
    chain.set_backup(label_.id);
    for (const CapturedDisk& disk : capture->disks)
      (*chain.mutable_disks())[disk.volume] = store_one_disk(*capture, disk, record.last());
    if (capture->is_marked) next_chain_ = std::move(chain);
    capture->check();
    part_.frozen = capture->frozen;
    context_.result.set_unfrozen(!capture->frozen);
    manifest_.set_disk_id(capture->disk_id);
    manifest_.set_shared_format(capture->shared_format);
  }

  const TaskContext& context_;
  const jobs::Task& task_;
  const DesiredResource desired_;
  const BackupLabel label_;
  PartLabel part_;
  const WorkDirectory directory_;
  backup::Manifest manifest_;
  std::set<std::string> files_;
  std::optional<backup::Chain> next_chain_;  // None unless the capture has a mark.
};

}  // namespace

// The roles are prepared in the order of the type, and released in the opposite order.
BackupScripts backup_scripts_of(const DesiredResource& desired, const Instance& instance,
                                const backup::Part& part) {
  BackupScripts scripts{{}, {}, instance.freeze, part.stayed_frozen()};
  for (const RoleName& name : instance.roles) {
    const RoleType& role = *desired.type->role(name);
    const auto command = [&](const Program& program, const std::string& kind) {
      return make_role_command(backup_script(name, kind, desired.type->scripts.at(program.script)),
                               script_input(desired, instance, name), name.value + "-" + kind,
                               program.timeout);
    };
    if (role.pre_backup) scripts.before.push_back(command(*role.pre_backup, "pre-backup"));
    if (role.post_backup)
      scripts.after.insert(scripts.after.begin(), command(*role.post_backup, "post-backup"));
  }
  return scripts;
}

void back_up_vm_disks(const TaskContext& context) {
  const Outcome outcome = guarded([&] { PartWriter(context).write(); });
  // A sync cancels the backup and then changes the disk's nodes. QEMU's error would hide that
  // cause, by which the leader knows to repeat the backup.
  if (!outcome.ok()) context.control.check();
  require_ok(outcome);
  // An unmounted NAS can uncover a repository that was once created below its mount point.
  const backup::Repository& repository = context.task.repository();
  if (context.task.part_index() == 0 && !repository.allow_local() &&
      is_on_own_disk(repository.url(), context.state_directory)) {
    context.control.warn("repository " + repository.name() +
                         " is on a host's own disk, and would be lost with it; mount the NAS or, "
                         "if that is meant, run: agentctl backup repo add " +
                         repository.name() + " " + repository.url() + " --allow-local");
  }
}

}  // namespace cierzo
