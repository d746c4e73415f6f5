#include "tests/support/drivers/disks.hpp"

#include <algorithm>
#include <fstream>
#include <iterator>
#include <utility>

#include "resources/common/digest.hpp"
#include "resources/os/error.hpp"
#include "resources/storage/reasons.hpp"

namespace cierzo {
namespace {

Outcome no_such_disk(const InstanceName& name, const std::string& id) {
  return {FailureKind::not_found, name.value + " has no retained disk " + id + " on this host"};
}

DiskSet describe_overlay(const FakeDisks::Overlay& overlay) {
  DiskSet disks{.root = overlay.has_root ? "the root disk" : "",
                .image = overlay.image,
                .base = overlay.image,
                .stateful = overlay.stateful,
                .unused = overlay.use.unused,
                .last = overlay.use.last};
  for (const auto& [name, volume] : overlay.volumes) disks.volumes[name] = name;
  for (const std::string& name : overlay.attached) {
    if (!overlay.volumes.contains(name)) disks.missing[name] = name;
  }
  return disks;
}

}  // namespace

std::vector<std::uint64_t> read_fake_writes(const std::string& path) {
  std::ifstream in(path);
  return {std::istream_iterator<std::uint64_t>(in), {}};
}

DiskSample FakeDisks::Overlay::sample() const {
  return {data.size(), std::to_string(data.empty() ? 0 : data.back())};
}

std::int64_t FakeDisks::wall_time() const {
  constexpr std::int64_t new_year_2030 = 1'893'456'000;
  return new_year_2030 + clock_error +
         std::chrono::duration_cast<std::chrono::seconds>(now()).count();
}

void FakeDisks::list(DiskInventory& disks) const {
  for (const auto& [name, overlay] : overlays) {
    if (has_incoming_migration(name)) continue;
    disks.overlays[name] = overlay.use;
    disks.facts[name] = {image_bytes, overlay.stateful};
  }
  for (const Retained& disk : retained) {
    if (mounted.at(disk.listed.storage_class)) disks.retained.push_back(disk.listed);
  }
  const DiskSpace space{disk_space_bytes,
                        free_bytes - std::min(free_bytes, retained.size() * retained_bytes)};
  for (const auto& [name, is_mounted] : mounted)
    disks.classes[name] =
        is_mounted ? ClassUsage{space} : ClassUsage{.problem = "it is not mounted"};
  disks.wall_time = wall_time();
  disks.retention_ages = retention_ages;
  disks.pool.access = pool_access;
}

void FakeDisks::require_mounted(const std::string& storage_class) const {
  if (!mounted.at(storage_class)) refuse("the storage class is not mounted");
}

void FakeDisks::move(const InstanceName& name, const MoveDisk& move) {
  require_mounted(move.storage_class);
  ++changes;
  for (Retained& disk : retained) {
    if (disk.listed.id == move.retained)
      disk.listed.storage_class = disk.overlay.use.storage_class = move.storage_class;
  }
  if (!move.retained.empty()) return;
  DiskUse& use = overlays.at(name).use;
  require_mounted(use.storage_class);
  use.moved_percent = (use.moved_percent + 50) % 100;
  if (use.moved_percent == 0) use.storage_class = move.storage_class;
}

std::string FakeDisks::identify(const std::string& source, bool /*mark*/) {
  const auto found = identities.find(source);
  return found == identities.end() ? "shared:" + source : found->second;
}

InstanceDisks FakeDisks::describe(const InstanceName& name) const {
  InstanceDisks disks;
  if (overlays.contains(name) && !has_incoming_migration(name))
    disks.current = describe_overlay(overlays.at(name));
  for (const Retained& disk : retained) {
    if (disk.listed.instance != name) continue;
    DiskSet& set = disks.retained.emplace_back(describe_overlay(disk.overlay));
    set.id = disk.listed.id;
    set.cause = disk.cause;
  }
  return disks;
}

FakeDisks::Overlay FakeDisks::make_root(const InstanceName& name, const std::string& image,
                                        const Incarnation& incarnation) {
  if (full) refuse("no space is left for the disk");
  return {.image = image,
          .number = ++made,
          .use = {{}, true},
          .id = name.value + "-" + std::to_string(incarnation.term.counter) + "." +
                std::to_string(incarnation.sequence)};
}

FakeDisks::Overlay FakeDisks::take_retained(const InstanceName& name, const std::string& id) {
  const auto found = std::ranges::find_if(retained, [&](const Retained& disk) {
    return disk.listed.instance == name && disk.listed.id == id;
  });
  Overlay overlay = std::move(found->overlay);
  retained.erase(found);
  return overlay;
}

void FakeDisks::prepare(const StartVm& start, const Image& /*image*/) {
  const Instance& instance = start.instance;
  const InstanceName& name = instance.name;
  if (arriving.erase(name) > 0) overlays.erase(name);
  if (!storage_traits(instance.disk).managed || storage_traits(instance.disk).survives_host_loss)
    return;
  if (overlays.contains(name) && start.replica.contains("") &&
      is_behind(overlays.at(name).sample(), start.replica.at(""))) {
    refuse(FailureKind::unfit, "the disk lacks writes that its replica has");
  }
  require_mounted(instance.storage_class);
  const StartPlan plan = plan_start(describe(name), start, instance.image);
  require_ok(plan.refusal);
  if (plan.root != StartPlan::Root::keep) {
    const bool creates = plan.root == StartPlan::Root::create;
    const bool takes_over = start.standby != Incarnation{};
    if (creates && !takes_over) require_ok(check_root_size(instance, plan, image_bytes));
    Overlay next = creates ? make_root(name, instance.image, start.incarnation)
                           : take_retained(name, plan.earlier);
    next.fresh = plan.fresh;
    next.bitmaps.clear();
    next.use.storage_class = instance.storage_class;
    if (plan.keeps_volumes) {
      Overlay& old = overlays.at(name);
      next.volumes = std::exchange(old.volumes, {});
      if (!old.use.unused) next.use = old.use;
      if (takes_over && !next.volumes.empty()) {  // The application's data is on the volumes.
        next.data = old.data;
        next.number = old.number;
        next.id = old.id;  // It stands for the lineage.
        next.bitmaps = old.bitmaps;
        next.was_replica = old.was_replica;
      }
    }
    if (plan.superseded) set_aside(name, instance.stateful, *plan.superseded);
    overlays[name] = std::move(next);
  }
  Overlay& overlay = overlays.at(name);
  overlay.stateful = instance.stateful;
  retain_volumes(name, plan.removed_volumes, removed_volume_reason);
  overlay.attached.clear();
  for (const auto& [volume, declared] : instance.volumes) {
    overlay.volumes[volume].bytes = std::max(overlay.volumes[volume].bytes, declared.bytes);
    overlay.attached.insert(volume);
  }
}

RootDisk FakeDisks::root_disk(const StartVm& start, const Image& /*image*/) const {
  const auto found = overlays.find(start.instance.name);
  const bool is_own = !storage_traits(start.instance.disk).survives_host_loss;
  return {{}, {}, {}, is_own && found != overlays.end() ? found->second.fresh : start.new_disk};
}

std::string FakeDisks::disk_id(const InstanceName& name) const {
  return overlays.contains(name) ? overlays.at(name).id : name.value;
}

void FakeDisks::set_aside(const InstanceName& name, bool stateful, const Supersession& why) {
  const bool incomplete = arriving.erase(name) > 0;
  auto entry = overlays.extract(name);
  if (incomplete || entry) ++changes;
  if (incomplete || !entry || entry.mapped().use.unused) return;
  Overlay& overlay = entry.mapped();
  const Incarnation& last = overlay.use.last;
  // Repeatable, and different for any two disks of a cluster.
  const std::string id =
      sha256_of({name.value, std::to_string(overlay.number), std::to_string(last.term.counter),
                 std::to_string(last.sequence)});
  RetainedDisk listed{id.substr(0, 8),
                      name,
                      overlay.image,
                      stateful || overlay.stateful,
                      last,
                      retained_bytes,
                      wall_time(),
                      0,
                      why.reason,
                      why.cause == RetentionCause::switched};
  listed.storage_class = overlay.use.storage_class;
  listed.partial = overlay.volumes.empty() && !overlay.attached.empty();
  retained.push_back({std::move(listed), std::move(overlay), why.cause});
}

void FakeDisks::retain_volumes(const InstanceName& name, const std::set<std::string>& volumes,
                               const std::string& reason) {
  if (volumes.empty()) return;
  Overlay& from = overlays.at(name);
  const Overlay taken{.image = from.image,
                      .stateful = from.stateful,
                      .volumes = select_volumes(from.volumes, volumes),
                      .has_root = false};
  for (const std::string& volume : volumes) from.volumes.erase(volume);
  if (from.use.unused) return;
  const std::string id = sha256_of({from.id, std::to_string(++made)}).substr(0, 8);
  retained.push_back({{id,
                       name,
                       from.image,
                       from.stateful,
                       {},
                       retained_bytes,
                       wall_time(),
                       0,
                       only_volumes(taken.volumes, reason),
                       true},
                      taken,
                      RetentionCause::switched});
  retained.back().listed.partial = true;
  for (const auto& [volume, file] : taken.volumes)
    retained.back().listed.only_volumes.insert(volume);
}

void FakeDisks::note_use(const InstanceName& name, const Incarnation& incarnation) {
  const auto overlay = overlays.find(name);
  if (overlay != overlays.end())
    overlay->second.use = {incarnation, false, overlay->second.use.storage_class};
}

void FakeDisks::remove(const InstanceName& name, Disposal disposal, const RetentionReason& reason) {
  if (overlays.contains(name)) require_mounted(overlays.at(name).use.storage_class);
  if (disposal == Disposal::erase) changes += overlays.erase(name);
  set_aside(name, disposal == Disposal::retain_stateful,
            {reason.switched ? RetentionCause::switched : RetentionCause::replaced, reason.text});
}

void FakeDisks::restore(const InstanceName& name, const RestoreDisk& restore) {
  const InstanceDisks disks = describe(name);
  const auto wanted = std::ranges::find(disks.retained, restore.id, &DiskSet::id);
  if (wanted == disks.retained.end()) require_ok(no_such_disk(name, restore.id));
  const DiskRestorePlan plan = plan_restore(name, disks, *wanted);
  require_ok(plan.refusal);
  std::optional<Overlay> root;
  if (plan.root == StartPlan::Root::create)
    root = make_root(name, wanted->image, restore.incarnation);
  Overlay restored = take_retained(name, restore.id);
  restored.bitmaps.clear();
  if (plan.root == StartPlan::Root::keep) {
    retain_volumes(name, plan.displaced, plan.superseded.reason);
    overlays.at(name).volumes.merge(restored.volumes);
  } else {
    if (disks.current && !disks.current->unused) restored.volumes.merge(overlays.at(name).volumes);
    set_aside(name, restored.stateful, plan.superseded);
    if (root) root->volumes = std::move(restored.volumes);
    overlays[name] = root ? std::move(*root) : std::move(restored);
    overlays.at(name).fresh = false;
  }
  note_use(name, restore.incarnation);
  ++changes;
}

void FakeDisks::adopt(const Instance& instance, const std::string& id, const FetchedDisks& disks,
                      const std::string& reason, const std::string& /*directory*/,
                      TaskControl& /*control*/) {
  if (std::ranges::count(describe(instance.name).retained, id, &DiskSet::id) > 0) return;
  Overlay overlay{.image = instance.image,
                  .number = ++made,
                  .stateful = true,
                  .id = instance.name.value + "-" + id,
                  .has_root = disks.files.contains("")};
  for (const auto& [volume, file] : disks.files)
    (volume.empty() ? overlay.data : overlay.volumes[volume].data) = read_fake_writes(file);
  retained.push_back(
      {{id, instance.name, instance.image, true, {}, retained_bytes, wall_time(), 0, reason, true},
       overlay,
       RetentionCause::switched});
  retained.back().listed.partial = !overlay.has_root;
}

void FakeDisks::prepare_incoming_migration(const Instance& instance, const Image& /*image*/,
                                           std::uint64_t bytes) {
  const InstanceName& name = instance.name;
  if (!has_incoming_migration(name) && overlays.contains(name))
    refuse(FailureKind::already_exists, "a disk of " + name.value + " already exists");
  if (bytes > 0 && !storage_traits(instance.disk).replicated) {
    if (full) refuse("no space is left for the disk");
    overlays[name] = {instance.image,
                      ++made,
                      false,
                      {.last = {}, .storage_class = instance.storage_class},
                      instance.stateful};
  }
  arriving.insert(name);
}

Outcome FakeDisks::purge(const InstanceName& instance, const std::string& id) {
  const auto is_it = [&](const Retained& disk) {
    return disk.listed.instance == instance && disk.listed.id == id;
  };
  return std::erase_if(retained, is_it) > 0 ? Outcome{} : no_such_disk(instance, id);
}

}  // namespace cierzo
