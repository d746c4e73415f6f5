#include "resources/desired/host_access.hpp"

#include <algorithm>
#include <filesystem>

#include "resources/common/digest.hpp"
#include "resources/domain_xml/templates/grants.hpp"

namespace cierzo {
namespace {

const std::string import_key_prefix = "import ";

// The files beside an image, such as its sidecar, must not be named as images.
bool has_image_suffix(const std::string& path) {
  return path.ends_with(".qcow2") || path.ends_with(".raw") || path.ends_with(".img");
}

bool is_below(const std::string& path, std::string directory) {
  if (!directory.ends_with('/')) directory += '/';
  return directory != "/" && path.starts_with(directory) && !path.contains('\0') &&
         std::filesystem::path(path).lexically_normal().string() == path;
}

bool is_in_allowed_directory(const std::string& path, const OperatorAllowances& allowed,
                             bool is_written) {
  return (!is_written && is_below(path, allowed.images)) ||
         std::ranges::any_of(allowed.directories, [&](const std::string& directory) {
           return is_below(path, directory);
         });
}

void add_image_access(const Instance& instance, const OperatorAllowances& allowed,
                      HostAccess& found) {
  const std::string& image = instance.image;
  const bool is_written = !storage_traits(instance.disk).managed;
  const std::string path = image.starts_with('/') ? image : allowed.images + "/" + image;
  const auto add_if_imported = [&](const std::string& name) {
    if (!is_imported_image(name)) return;
    found.emplace(import_key_prefix + "image " + name,
                  "the image " + name + ", which has the data of an imported VM");
  };
  add_if_imported(image);
  std::ranges::for_each(instance.cdroms, add_if_imported);
  // `disk_format` replaces the recorded format, and a guest may have written any header to a raw
  // disk.
  if (is_written && !instance.disk_format.empty()) {
    const std::string text = "disk_format: " + instance.disk_format + " for " + image;
    found.emplace(text, text);
  }
  const bool is_name = image.find_first_of(std::string("/\0", 2)) == image.npos;
  if (image.empty() || (image == blank_image && !is_written) ||
      (has_image_suffix(image) &&
       ((is_name && !is_written) || is_in_allowed_directory(path, allowed, is_written)))) {
    return;
  }
  const std::string text = (is_written ? "the shared disk " : "the image ") + image;
  found.emplace(text + " " + (is_written ? instance.disk_format : ""), text);
}

HostAccess all_host_access(const DesiredResource& desired, const OperatorAllowances& allowed) {
  HostAccess found;
  const TemplateAllowances for_templates = template_allowances(allowed);
  const auto add = [&](const Instance& instance) {
    add_image_access(instance, allowed, found);
    // A tag of the manifest's own choice can lead into any VLAN of the host, such as its own.
    for (const Interface& interface : instance.interfaces) {
      if (interface.vlan == 0) continue;
      const std::string vlan = "the VLAN " + std::to_string(interface.vlan);
      found.emplace(vlan + " " + interface.network + " " + choose_address({interface}), vlan);
    }
    const std::string& text = instance.domain_template;
    if (text.empty()) return;
    const std::vector<std::string> elements = check_template(instance, for_templates).unlisted;
    const std::string digest = elements.empty() ? "" : sha256(text);
    for (std::size_t i = 0; i < elements.size(); ++i)
      found.emplace("template " + digest + " " + std::to_string(i),
                    elements[i] + " of its template");
  };
  std::ranges::for_each(desired.instances, add);
  for (const auto& [name, instance] : desired.surplus) add(instance);
  if (const std::string& original = desired.resource->imported_from; !original.empty())
    found.emplace(import_key_prefix + "source " + original,
                  (has_original_vm(*desired.resource) ? "the libvirt VM " : "the file ") +
                      original + " as the source of an import");
  return found;
}

}  // namespace

bool is_imported_image(const std::string& image) {
  return image.find(imported_image_mark, image.rfind('/') + 1) != image.npos;
}

TemplateAllowances template_allowances(const OperatorAllowances& allowed) {
  return {[allowed](const std::string& path) {
            return (path.ends_with(".iso") || has_image_suffix(path)) && !is_imported_image(path) &&
                   is_in_allowed_directory(path, allowed, false);
          },
          allowed.bridges};
}

bool update_grants(DesiredResource& desired, const OperatorAllowances& allowed) {
  const TemplateAllowances for_templates = template_allowances(allowed);
  Grants grants;
  for (const Instance* instance : desired.instances_and_surplus())
    grants.merge(needed_grants(*instance, for_templates));
  if (grants == desired.resource->grants) return false;
  for (Instance& instance : desired.instances.edit()) instance.grants = grants;
  for (auto& [name, instance] : desired.surplus.edit()) instance.grants = grants;
  Resource resource = *desired.resource;
  resource.grants = std::move(grants);
  desired.resource = std::make_shared<const Resource>(std::move(resource));
  return true;
}

bool has_only_import_accesses(const HostAccess& access) {
  return std::ranges::all_of(
      access, [](const auto& entry) { return entry.first.starts_with(import_key_prefix); });
}

HostAccess find_host_access(const DesiredResource& desired, const DesiredResource* stored,
                            const OperatorAllowances& allowed) {
  HostAccess found = all_host_access(desired, allowed);
  if (found.empty() || stored == nullptr) return found;
  for (const auto& [key, text] : all_host_access(*stored, allowed)) found.erase(key);
  return found;
}

}  // namespace cierzo
