#include "resources/storage/image_users.hpp"

#include <algorithm>

#include "resources/model/state_index.hpp"

namespace cierzo {

bool denotes_image(const std::string& name, const std::string& image) {
  return name == image || name.ends_with("/" + image);
}

bool names_image(const Resource& resource, const std::string& image) {
  const auto is_it = [&](const std::string& name) { return denotes_image(name, image); };
  const auto is_in = [&](const VmSettings& vm) {
    return std::ranges::any_of(vm.cdroms, is_it) || vm.domain_template.contains("/" + image);
  };
  for (const auto& [role, slots] : all_slots(resource)) {
    if (std::ranges::any_of(slots, is_it, &Slot::image) ||
        is_in(resource.role(role).overrides.values))
      return true;
  }
  return is_in(resource);
}

std::set<std::string> find_image_users(const ClusterState& cluster, const std::string& image) {
  std::set<std::string> users;
  const auto add_if = [&](const std::string& name, const std::string& user) {
    if (denotes_image(name, image)) users.insert(user + " is based on it");
  };
  for (const DesiredResource& desired : cluster.desired) {
    if (names_image(*desired.resource, image))
      users.insert("the manifest of " + desired.resource->name.value + " names it");
  }
  for (const ResourceName& name : cluster.unreadable)
    users.insert(name.value + " may need it, and is quarantined or unreadable");
  for (const Observed& vm : cluster.observed) {
    add_if(vm.spec.image, "the disk of " + vm.name.value);
    if (vm.is_in_rescue()) add_if(vm.spec.rescue_cd, "the rescue of " + vm.name.value);
  }
  for (const HostView& host : cluster.hosts) {
    if ((!StateIndex::answers(host) && !host.added) || host.may_have_unlisted_disks())
      users.insert(
          host.name + " may need it, and " +
          (host.state == HostState::online ? "does not report all its disks" : "is offline"));
    if (const ImageCopy* copy = find_by(host.copies, &ImageCopy::image, image);
        copy && copy->in_progress)
      users.insert("it is being copied to " + host.name);
    for (const RetainedDisk& disk : host.retained)
      add_if(disk.image, "the retained disk " + disk.id + " of " + disk.instance.value);
    for (const SnapshotHolder& holder : host.snapshot_holders)
      add_if(holder.image, "a snapshot of " + holder.instance.value);
    for (const Standby& standby : host.standbys)
      add_if(standby.spec.image, "the standby of " + standby.instance.value);
  }
  return users;
}

std::set<std::string> list_disk_paths(const ClusterState& cluster) {
  std::set<std::string> paths;
  for (const DesiredResource& desired : cluster.desired) {
    for (const Instance* vm : desired.instances_and_surplus()) {
      paths.insert(vm->image);
      for (const ExternalDisk& disk : vm->external_disks) paths.insert(disk.source);
    }
  }
  std::erase_if(paths, [](const std::string& name) { return !name.starts_with('/'); });
  return paths;
}

std::vector<std::string> find_lost_images(const HostView& host, const Instance& instance,
                                          const Observed& vm) {
  std::vector<std::string> lost;
  const auto check = [&](const std::string& image) {
    if (image.starts_with('/') && !std::ranges::binary_search(host.images_asked, image)) return;
    const ImageContent* content = find_value(host.contents, image);
    if (!host.images.contains(image) || (content && content->lacks_boot_file))
      lost.push_back(image);
  };
  if (storage_traits(instance.disk).managed && vm.spec.image == instance.image)
    check(instance.image);
  if (!instance.cdroms.empty() && vm.spec == instance.spec)
    std::ranges::for_each(instance.cdroms, check);
  return lost;
}

}  // namespace cierzo
