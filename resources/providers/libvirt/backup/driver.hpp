// The BackupDriver for libvirt and QEMU.
#pragma once
#include <mutex>
#include <set>
#include <string>

#include "resources/providers/libvirt/backup/capture.hpp"
#include "resources/storage/local/external_disks.hpp"
#include "resources/storage/local/storage_classes.hpp"

namespace cierzo::libvirt {

class LibvirtBackup final : public BackupDriver {
 public:
  // All arguments must outlive this object.
  LibvirtBackup(const LibvirtConfig& config, Hypervisor& hypervisor, const StorageDrivers& storage,
                const StorageClasses& classes, GuestChannel& guests);

  void recover() override;
  std::string make_work_directory(const std::string& name,
                                  const std::optional<std::string>& storage_class) override;
  std::unique_ptr<DiskCapture> capture(const Instance& instance, bool running,
                                       const BackupScripts& scripts, const ChangeTracking& tracking,
                                       const std::string& directory, TaskControl& control,
                                       const char* what) override {
    return capturer_.capture(instance, running, scripts, tracking, directory, control, what);
  }
  std::map<std::string, std::string> identify_disks(const InstanceName& name,
                                                    const std::string& disk_id) override;
  Image find_image(const std::string& name) const override {
    const auto device = find_block_device(name);
    return device ? *device : storage_.of(Disk::local).find_image(name);
  }
  void install_image(const std::string& name, const Image& files, std::uint32_t mode,
                     TaskControl& control) override;
  void retain(const Instance& instance, const std::string& id, const FetchedDisks& disks,
              const std::string& reason, const std::string& directory,
              TaskControl& control) override {
    storage_.of(instance.disk).adopt(instance, id, disks, reason, directory, control);
  }
  std::unique_ptr<Sandbox> make_sandbox(const std::string& directory,
                                        TaskControl& control) override;

  [[nodiscard]] Capturer& capturer() { return capturer_; }

 private:
  // Returns the available classes.
  ClassDirectories clear_work_directories();
  [[nodiscard]] std::string image_path(const std::string& name) const;

  const LibvirtConfig& config_;
  Hypervisor& hypervisor_;
  const StorageDrivers& storage_;
  Capturer capturer_;
  const StorageClasses& classes_;
  std::mutex clearing_;
  std::set<std::string> cleared_;  // Storage classes.
  std::mutex installing_;
};

}  // namespace cierzo::libvirt
