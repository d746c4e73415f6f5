// The storage driver for files on the host: qcow2 overlays for `disk_mode: local`, and the image
// itself for `disk_mode: shared`.
#pragma once
#include <optional>
#include <utility>

#include "resources/os/error.hpp"
#include "resources/storage/driver.hpp"
#include "resources/storage/local/disk_check.hpp"
#include "resources/storage/local/disk_mover.hpp"
#include "resources/storage/local/identity.hpp"
#include "resources/storage/local/lost_files.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/local/shared_restore.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/space_judge.hpp"

namespace cierzo {

class LocalStorage : public StorageDriver {
 public:
  // `disks` must outlive this object.
  LocalStorage(const Disks& disks, IdentityConfig config)
      : disks_(disks), config_(std::move(config)) {}

  Outcome purge(const InstanceName& instance, const std::string& id) override {
    return guarded([&] {
      VolumePaths files = disks_.retention().volumes(instance, id);
      files[""] = disks_.retention().disk_path(instance, id);
      require_no_writer(files);
      discard_restored_shared_disk(disks_.retention(), instance, id);
      disks_.retention().purge(instance, id);
    });
  }
  void store_retention_ages(const RetentionAges& ages) override {
    (void)guarded([&] { disks_.retention().store_ages(ages); });
  }
  std::string identify(const std::string& source, bool mark) override {
    if (source == pool_source) return {};
    IdentityConfig config = config_;
    config.mark = mark;
    return identify_storage(source, config);
  }
  bool allows_late_writes(const std::string& source) override {
    return source != pool_source && cierzo::allows_late_writes(source, config_);
  }

  void list(DiskInventory& disks) const override {
    // The problems come first, because a class that is mounted meanwhile would look empty.
    disks_.classes().notice_mounts();
    const auto problems = disks_.classes().problems();
    disks.overlays.merge(disks_.overlays(&disks.unreadable_files));
    for (const auto& overlay : disks.overlays) {
      const InstanceName& name = overlay.first;
      DiskFacts& facts = disks.facts[name] = {.stateful = true};  // Until the owner file is read.
      (void)guarded([&] { facts = {disks_.size(name), disks_.owner_of(name).stateful}; });
    }
    const auto retained = disks_.retention().list(&disks.unreadable_files);
    disks.retained.insert(disks.retained.end(), retained.begin(), retained.end());
    for (const auto& [name, problem] : problems) {
      disks.classes[name] = problem.empty() ? ClassUsage{space_in(disks_.classes().directory(name)),
                                                         disks_.promised_bytes(name)}
                                            : ClassUsage{.problem = problem};
      if (problem.empty()) {
        const std::string directory = disks_.classes().directory(name);
        disks.classes[name].file_server = file_server_of(directory);
        std::ranges::move(list_unowned_disks(directory), std::back_inserter(disks.unknown_files));
      }
      disks.classes[name].promised_bytes += space_margin(disks.classes[name].space.total);
    }
    disks.wall_time = retention_clock();
    disks.retention_ages = disks_.retention().ages();
  }

  Image find_image(const std::string& name) const override { return disks_.find(name); }
  Image image_to_start(const Instance& instance) const override {
    return storage_traits(instance.disk).managed ? disks_.find(instance.image)
                                                 : disks_.find_shared(instance);
  }
  void prepare(const StartVm& start, const Image& image) override {
    const StorageTraits traits = storage_traits(start.instance.disk);
    if (traits.managed) repair_after_snapshot_change(disks_.files(start.instance.name));
    if (traits.replicated) check_disk(disks_, start);
    if (traits.managed) disks_.prepare(start, image);
    if (traits.replicated) stamp_disk(disks_, start);
    if (!traits.managed && start.instance.volumes.contains(firmware_volume))
      provide_shared_firmware(image.path);
  }
  RootDisk root_disk(const StartVm& start, const Image& image) const override {
    const InstanceName& name = start.instance.name;
    if (!storage_traits(start.instance.disk).managed) {
      RootDisk shared{image.path, image.format, disks_.nvram_path(name), start.new_disk};
      shared.backing = image.backing;
      if (start.instance.volumes.contains(firmware_volume))
        shared.volumes.push_back({firmware_volume, shared_firmware_path(image.path), "raw"});
      return shared;
    }
    RootDisk disk{disks_.overlay_path(name), "qcow2", disks_.nvram_path(name),
                  disks_.is_replacement_disk(name)};
    disk.backing = image.chain();
    for (const auto& [volume, path] : disks_.volumes(name)) {
      disk.volumes.push_back({volume, path, "qcow2"});
    }
    return disk;
  }
  std::string read_volume(const VolumeDisk& volume) const override {
    return read_small_disk(volume.path, volume.format);
  }
  std::string disk_id(const InstanceName& name) const override { return disks_.disk_id(name); }
  std::string make_seed(const InstanceName& name,
                        const std::map<std::string, std::string>& files) override {
    return disks_.make_seed(name, files);
  }
  void note_use(const InstanceName& name, const Incarnation& incarnation) override {
    disks_.note_use(name, incarnation);
    (void)guarded([&] { restamp_disk(disks_, name); });  // A file without a stamp is still usable.
  }
  void set_root_size_reserved(const InstanceName& name, bool is_promised) override {
    disks_.set_root_size_reserved(name, is_promised);
  }
  LostFiles find_lost_files(const VmMetadata& vm, int pid) const override {
    return storage_traits(vm.disk).managed ? lost_files_.find(vm, pid) : LostFiles{};
  }
  void note_stop(const InstanceName& name) override {
    (void)guarded([&] { seal_disk(disks_, name); });  // An unsealed disk is only checked further.
  }

  void remove(const InstanceName& name, Disposal disposal, const RetentionReason& reason) override {
    (void)disks_.classes().directory(disks_.classes().locate(name));  // Refuses a shared one.
    (void)disks_.owner_of(name);  // Refuses a disk that may be newer than the leader knows.
    require_no_writer(disks_.files(name));
    if (disposal == Disposal::erase) return disks_.remove(name);
    disks_.retain(name, disposal == Disposal::retain_stateful, reason);
  }
  void restore(const InstanceName& name, const RestoreDisk& restore) override {
    disks_.restore(name, restore);
  }

  void move(const InstanceName& name, const MoveDisk& move) override {
    DiskMover(disks_).advance(name, move);
  }
  std::optional<DiskSet> find_retained_files(const InstanceName& name,
                                             const std::string& id) const override {
    return disks_.describe_retained(name, id);
  }

  BackupSource backup_source(const Instance& instance) const override;
  VolumePaths files_of_stopped_vm(const Instance& instance) const override;
  void adopt(const Instance& instance, const std::string& id, const FetchedDisks& disks,
             const std::string& reason, const std::string& directory,
             TaskControl& control) override;

  std::uint64_t migrated_disk_size(const InstanceName& name) const override {
    return disks_.size(name);
  }
  std::string migrated_disk_path(const InstanceName& name) const override {
    std::string path;  // The path stays empty while the class is unavailable.
    (void)guarded([&] { path = disks_.overlay_path(name); });
    return path;
  }
  void prepare_incoming_migration(const Instance& instance, const Image& image,
                                  std::uint64_t bytes) override {
    const StorageTraits traits = storage_traits(instance.disk);
    const bool copied = traits.copied_on_migration && !traits.replicated;
    disks_.prepare_incoming_migration(instance, image,
                                      copied ? std::optional(bytes) : std::nullopt);
  }
  bool has_incoming_migration(const InstanceName& name) const override {
    return disks_.has_incoming_migration(name);
  }
  std::vector<InstanceName> list_incoming_migrations() const override {
    return disks_.list_incoming_migrations();
  }
  void finish_incoming_migration(const InstanceName& name, const std::string& disk_id) override {
    disks_.finish_incoming_migration(name, disk_id);
  }

 private:
  const Disks& disks_;
  const LostFileFinder lost_files_{disks_};
  const IdentityConfig config_;
};

}  // namespace cierzo
