#include "resources/providers/fake/disks.hpp"

#include <algorithm>
#include <utility>

#include "resources/common/digest.hpp"
#include "resources/storage/reasons.hpp"

namespace cierzo {
namespace {

Outcome no_such_disk(const InstanceName& name, const std::string& id) {
  return {FailureKind::not_found, name.value + " has no retained disk " + id + " on this host"};
}

}  // namespace

DiskSample FakeDisks::Overlay::sample() const {
  return {data.size(), std::to_string(data.empty() ? 0 : data.back())};
}

std::int64_t FakeDisks::wall_time() const {
  constexpr std::int64_t new_year_2030 = 1'893'456'000;
  return new_year_2030 + clock_error +
         std::chrono::duration_cast<std::chrono::seconds>(now()).count();
}

DiskInventory FakeDisks::list() const {
  DiskInventory disks;
  for (const auto& [name, overlay] : overlays) {
    if (!expected.contains(name)) disks.overlays[name] = overlay.use;
  }
  for (const Retained& one : retained) disks.retained.push_back(one.listed);
  disks.space = {disk_space_bytes,
                 free_bytes - std::min(free_bytes, retained.size() * retained_bytes)};
  disks.wall_time = wall_time();
  disks.retention_ages = retention_ages;
  disks.pool.access = pool_access;
  return disks;
}

// Follows Disks::prepare().
Outcome FakeDisks::prepare(const StartVm& start) {
  const Instance& instance = start.instance;
  const auto found = overlays.find(instance.name);
  const bool present = found != overlays.end();
  if (!present && start.existing_disk) return {FailureKind::not_found, "its disk is missing"};
  if (present && start.replica.contains("") &&
      is_behind(found->second.sample(), start.replica.at(""))) {
    return {FailureKind::unfit, "the disk lacks writes that its replica has"};
  }
  const bool image_changed = present && !start.new_disk;
  if (image_changed && found->second.image == instance.image) {
    found->second.stateful = instance.stateful;
    return {};
  }
  Overlay next{instance.image, 0, start.new_disk || present, {{}, true}, instance.stateful};
  const auto earlier = std::find_if(retained.rbegin(), retained.rend(), [&](const Retained& one) {
    return image_changed && one.image_changed && one.listed.instance == instance.name &&
           one.overlay.image == instance.image;
  });
  if (earlier != retained.rend()) {
    next = earlier->overlay;
    next.fresh = false;
    retained.erase(std::next(earlier).base());
  } else {
    if (full) return {FailureKind::other, "no space is left for the disk"};
    next.number = ++made;
    next.id = instance.name.value + "-" + std::to_string(start.incarnation.term.counter) + "." +
              std::to_string(start.incarnation.sequence);
  }
  if (image_changed && !found->second.use.unused) next.use = found->second.use;
  set_aside(instance.name, instance.stateful,
            {image_changed ? "the image was changed to " + instance.image
                           : "the VM was restarted on a new disk"},
            image_changed);
  overlays[instance.name] = std::move(next);
  return {};
}

void FakeDisks::set_aside(const InstanceName& name, bool stateful, const RetentionReason& reason,
                          bool image_changed) {
  const bool incomplete = expected.erase(name) > 0;
  auto entry = overlays.extract(name);
  if (incomplete || entry) ++changes;
  if (incomplete || !entry || entry.mapped().use.unused) return;
  Overlay& overlay = entry.mapped();
  const Incarnation& last = overlay.use.last;
  // Repeatable, and different for any two disks of a cluster.
  const std::string id =
      sha256_of({name.value, std::to_string(overlay.number), std::to_string(last.term.counter),
                 std::to_string(last.sequence)});
  retained.push_back({{id.substr(0, 8), name, overlay.image, stateful || overlay.stateful, last,
                       retained_bytes, wall_time(), 0, reason.text, reason.switched},
                      std::move(overlay),
                      image_changed});
}

void FakeDisks::note_use(const InstanceName& name, const Incarnation& incarnation) {
  const auto overlay = overlays.find(name);
  if (overlay != overlays.end()) overlay->second.use = {incarnation, false};
}

void FakeDisks::remove(const InstanceName& name, Disposal disposal, const RetentionReason& reason) {
  if (disposal == Disposal::erase) changes += overlays.erase(name);
  set_aside(name, disposal == Disposal::retain_stateful, reason, false);
}

Outcome FakeDisks::restore(const InstanceName& name, const RestoreDisk& restore) {
  const auto found = std::find_if(retained.begin(), retained.end(), [&](const Retained& one) {
    return one.listed.instance == name && one.listed.id == restore.id;
  });
  if (found == retained.end()) return no_such_disk(name, restore.id);
  Overlay overlay = std::move(found->overlay);
  retained.erase(found);
  set_aside(name, overlay.stateful, {switched_to_disk(restore.id), true}, false);
  overlay.use = {restore.incarnation, false};
  overlay.fresh = false;
  overlays[name] = std::move(overlay);
  ++changes;
  return {};
}

Outcome FakeDisks::purge(const InstanceName& instance, const std::string& id) {
  const auto is_it = [&](const Retained& one) {
    return one.listed.instance == instance && one.listed.id == id;
  };
  return std::erase_if(retained, is_it) > 0 ? Outcome{} : no_such_disk(instance, id);
}

}  // namespace cierzo
