// The disks of a simulated host: overlays, the retention area and external storage.
#include <algorithm>
#include <utility>

#include "resources/common/digest.hpp"
#include "resources/providers/fake/call.hpp"
#include "resources/providers/fake/provider.hpp"
#include "resources/storage/reasons.hpp"

namespace cierzo {
namespace {

Outcome no_such_disk(const InstanceName& name, const std::string& id) {
  return {FailureKind::not_found, name.value + " has no retained disk " + id + " here"};
}

}  // namespace

std::int64_t FakeProvider::wall_time() const {
  constexpr std::int64_t new_year_2030 = 1'893'456'000;
  return new_year_2030 + std::chrono::duration_cast<std::chrono::seconds>(now_()).count();
}

void FakeProvider::list_disks(HostPoll& survey) const {
  for (const auto& [name, overlay] : overlays_) {
    if (!expected_.contains(name)) survey.overlays[name] = overlay.use;
  }
  for (const Retained& retained : retained_) survey.retained.push_back(retained.listed);
  survey.disk_space = {disk_space_bytes,
                       free_bytes_ - std::min(free_bytes_, retained_.size() * retained_bytes)};
  survey.wall_time = wall_time();
  survey.disks_known = true;
}

// Follows Disks::prepare().
Outcome FakeProvider::prepare_disk(const StartVm& start) {
  const Instance& instance = start.instance;
  const auto found = overlays_.find(instance.name);
  const bool present = found != overlays_.end();
  if (!present && start.existing_disk) return {FailureKind::not_found, "its disk is missing"};
  const bool image_changed = present && !start.fresh_disk;
  if (image_changed && found->second.image == instance.image) {
    found->second.stateful = instance.stateful;
    return {};
  }
  Overlay next{instance.image, 0, start.fresh_disk || present, {{}, true}, instance.stateful};
  const auto earlier = std::find_if(retained_.rbegin(), retained_.rend(), [&](const Retained& one) {
    return image_changed && one.image_changed && one.listed.instance == instance.name &&
           one.overlay.image == instance.image;
  });
  if (earlier != retained_.rend()) {
    next = earlier->overlay;
    next.fresh = false;
    retained_.erase(std::next(earlier).base());
  } else {
    if (disk_full_) return {FailureKind::other, "no space is left for the disk"};
    next.number = ++disks_made_;
  }
  if (image_changed && !found->second.use.unused) next.use = found->second.use;
  set_aside(instance.name, instance.stateful,
            image_changed ? "the image was changed to " + instance.image
                          : "the VM was restarted on a new disk",
            image_changed);
  overlays_[instance.name] = std::move(next);
  return {};
}

void FakeProvider::set_aside(const InstanceName& name, bool stateful, const std::string& reason,
                             bool image_changed) {
  const bool incomplete = expected_.erase(name) > 0;
  auto entry = overlays_.extract(name);
  if (incomplete || entry) ++changes_;
  if (incomplete || !entry || entry.mapped().use.unused) return;
  Overlay& overlay = entry.mapped();
  const Incarnation& last = overlay.use.last;
  // Repeatable, and different for any two disks of a cluster.
  const std::string id =
      sha256_of({name.value, std::to_string(overlay.number), std::to_string(last.term.counter),
                 std::to_string(last.sequence)});
  retained_.push_back({{id.substr(0, 8), name, overlay.image, stateful || overlay.stateful, last,
                        retained_bytes, wall_time(), 0, reason},
                       std::move(overlay),
                       image_changed});
}

Outcome FakeProvider::remove_disk(const InstanceName& name, Disposal disposal,
                                  const std::string& reason) {
  const Call call(*this, "remove_disk", name.value);
  if (call.failed()) return call.failure();
  if (find(name) != nullptr) {
    return {FailureKind::already_exists, "the domain " + name.value + " still exists"};
  }
  if (disposal == Disposal::erase) changes_ += overlays_.erase(name);
  set_aside(name, disposal == Disposal::retain_stateful, reason, false);
  return {};
}

Outcome FakeProvider::restore_disk(const InstanceName& name, const RestoreDisk& restore) {
  const Call call(*this, "restore_disk", name.value);
  if (call.failed()) return call.failure();
  if (find(name) != nullptr) {
    return {FailureKind::already_exists, "the domain " + name.value + " still exists"};
  }
  const auto found = std::find_if(retained_.begin(), retained_.end(), [&](const Retained& one) {
    return one.listed.instance == name && one.listed.id == restore.id;
  });
  if (found == retained_.end()) return no_such_disk(name, restore.id);
  Overlay overlay = std::move(found->overlay);
  retained_.erase(found);
  set_aside(name, overlay.stateful, switched_to_disk(restore.id), false);
  overlay.use = {restore.incarnation, false};
  overlay.fresh = false;
  overlays_[name] = std::move(overlay);
  ++changes_;
  return {};
}

Outcome FakeProvider::purge(const InstanceName& instance, const std::string& id) {
  const Call call(*this, "purge", instance.value);
  if (call.failed()) return call.failure();
  const auto is_it = [&](const Retained& one) {
    return one.listed.instance == instance && one.listed.id == id;
  };
  return std::erase_if(retained_, is_it) > 0 ? Outcome{} : no_such_disk(instance, id);
}

std::string FakeProvider::identify(const std::string& source, bool /*mark*/) {
  const Call call(*this, "", {});
  const auto found = storage_.find(source);
  return found == storage_.end() ? "shared:" + source : found->second;
}

void FakeProvider::set_free_space(std::uint64_t bytes) {
  const Call call(*this, "", {});
  free_bytes_ = bytes;
}

void FakeProvider::set_storage(const std::string& source, const std::string& identity) {
  const Call call(*this, "", {});
  storage_[source] = identity;
}

bool FakeProvider::write_data(const InstanceName& name, std::uint64_t write) {
  const std::lock_guard lock(mutex_);
  const Domain* const domain = find(name);
  const auto disk = overlays_.find(name);
  if (domain == nullptr || domain->paused || domain->stopped || disk == overlays_.end())
    return false;
  disk->second.data.push_back(write);
  return true;
}

std::vector<std::uint64_t> FakeProvider::data(const InstanceName& name) const {
  const std::lock_guard lock(mutex_);
  const auto disk = overlays_.find(name);
  return disk == overlays_.end() ? std::vector<std::uint64_t>{} : disk->second.data;
}

}  // namespace cierzo
