// The storage drivers of one host, by the kind of disk. A call that knows only an instance's name
// goes to all of them. Threads and errors are as for StorageDriver.
#pragma once
#include <algorithm>
#include <map>
#include <mutex>
#include <utility>
#include <vector>

#include "resources/os/error.hpp"
#include "resources/storage/driver.hpp"

namespace cierzo {

class StorageDrivers : public HostStorage {
 public:
  // Every kind needs a driver that outlives this object. One driver may serve several kinds.
  explicit StorageDrivers(std::map<Disk, StorageDriver*> by_kind) : by_kind_(std::move(by_kind)) {
    for (const auto& [kind, driver] : by_kind_) {
      if (std::ranges::count(all_, driver) == 0) all_.push_back(driver);
    }
  }

  [[nodiscard]] StorageDriver& of(Disk kind) const { return *by_kind_.at(kind); }
  [[nodiscard]] const std::vector<StorageDriver*>& all() const { return all_; }

  [[nodiscard]] DiskInventory list() const {
    DiskInventory disks;
    for (const StorageDriver* driver : all_) driver->list(disks);
    return disks;
  }
  [[nodiscard]] std::vector<InstanceName> list_incoming_migrations() const {
    std::vector<InstanceName> names;
    for (const StorageDriver* driver : all_) {
      for (InstanceName& name : driver->list_incoming_migrations())
        names.push_back(std::move(name));
    }
    return names;
  }
  [[nodiscard]] Outcome restore(const InstanceName& name, const RestoreDisk& disk) {
    if (disk.into_pool) return guarded([&] { of(Disk::rbd).restore(name, disk); });
    return try_drivers_until_found(
        [&](StorageDriver& driver) { return guarded([&] { driver.restore(name, disk); }); });
  }
  Outcome purge(const InstanceName& instance, const std::string& id) override {
    return try_drivers_until_found(
        [&](StorageDriver& driver) { return driver.purge(instance, id); });
  }
  void store_retention_ages(const RetentionAges& ages) override {
    for (StorageDriver* driver : all_) driver->store_retention_ages(ages);
  }
  std::string identify(const std::string& source, bool mark) override {
    for (StorageDriver* driver : all_) {
      if (std::string found = driver->identify(source, mark); !found.empty()) return found;
    }
    return {};
  }
  bool allows_late_writes(const std::string& source) override {
    return std::ranges::any_of(
        all_, [&](StorageDriver* driver) { return driver->allows_late_writes(source); });
  }
  void set_owner(const StorageOwner& owner) override {
    for (StorageDriver* driver : all_) driver->set_owner(owner);
    const std::lock_guard lock(mutex_);
    cluster_id_ = owner.cluster;
  }
  [[nodiscard]] std::string cluster_id() const {
    const std::lock_guard lock(mutex_);
    return cluster_id_;
  }
  Outcome remove_ceph_disk(const InstanceName& name, const RemoveDisk& removal,
                           const RetentionReason& reason) override {
    for (StorageDriver* driver : all_) {
      if (Outcome done = driver->remove_ceph_disk(name, removal, reason); !done.ok()) return done;
    }
    return {};
  }

 private:
  template <class Call>
  Outcome try_drivers_until_found(Call call) {
    Outcome outcome;
    for (StorageDriver* driver : all_) {
      outcome = call(*driver);
      if (outcome.kind != FailureKind::not_found) break;
    }
    return outcome;
  }

  const std::map<Disk, StorageDriver*> by_kind_;
  std::vector<StorageDriver*> all_;
  mutable std::mutex mutex_;
  std::string cluster_id_;
};

}  // namespace cierzo
