#include "resources/schema/legacy/role_files.hpp"

#include <algorithm>
#include <optional>

#include "manifests/yaml_tree.hpp"

namespace cierzo {
namespace {

class RoleFilesReader {
 public:
  RoleFilesReader(manifests::Declaration& declaration, const Type& type,
                  const FileReader& read_file, std::vector<manifests::Diagnostic>& diagnostics)
      : attributes_(declaration.attributes),
        prefix_(declaration.type + "." + declaration.title + "."),
        type_(type),
        read_file_(read_file),
        diagnostics_(diagnostics) {}

  void read() {
    if (auto domain = take("domain")) {
      domain->key = "vm_domain";
      add(*std::move(domain), "domain");
    }
    const auto ip_file = take("ip_file"), img_file = take("img_file");
    if (!ip_file && !img_file) return;
    if (!ip_file || !img_file) {
      const manifests::Entry& given = ip_file ? *ip_file : *img_file;
      return reject(given, std::string("requires ") + (ip_file ? "img_file" : "ip_file"));
    }
    const auto addresses = read_roles(*ip_file), images = read_roles(*img_file);
    if (!addresses || !images) return;
    for (const manifests::Entry& role : *addresses) {
      const manifests::Value* own_images = manifests::find(*images, role.key);
      if (!own_images) {
        error(img_file->value.at, "img_file", "the file has no image for the role " + role.key);
        continue;
      }
      manifests::Hash fields{{"ips", {as_list(role.value), role.value.at}, role.at},
                             {"images", {as_list(*own_images), own_images->at}, role.at}};
      add({role.key, {std::move(fields), role.at}, role.at}, "ip_file");
    }
  }

 private:
  void error(const manifests::Position& at, const std::string& key, const std::string& text) {
    diagnostics_.push_back(manifests::error_at(at, prefix_ + key, text));
  }

  // Reports a file that cannot be used, and shows the form that needs none.
  void reject(const manifests::Entry& file, const std::string& text) {
    const std::string role = type_.roles.front().name.value;
    error(file.value.at, file.key,
          text + "; or declare each role instead of ip_file and img_file, as in " + role +
              " => [ADDRESS, IMAGE]");
  }

  // Removes an older attribute from the declaration, and returns it unless it is undef.
  std::optional<manifests::Entry> take(const std::string& key) {
    const auto found = std::ranges::find(attributes_, key, &manifests::Entry::key);
    if (found == attributes_.end() || type_.attributes.contains(key) || type_.role(RoleName{key})) {
      return std::nullopt;
    }
    manifests::Entry entry = std::move(*found);
    attributes_.erase(found);
    return entry.value.is_null() ? std::nullopt : std::optional(std::move(entry));
  }

  void add(manifests::Entry entry, const std::string& source) {
    const manifests::Entry* other = manifests::find_entry(attributes_, entry.key);
    if (other && !other->value.is_null()) {
      return error(other->at, entry.key, "is also set by " + source + "; remove one of them");
    }
    attributes_.push_back(std::move(entry));
  }

  // Returns the values by role. The thesis' files have Ruby symbols as keys: ":head".
  std::optional<manifests::Hash> read_roles(const manifests::Entry& file) {
    const auto* path = file.value.get<std::string>();
    if (!path) {
      reject(file, "must be the path of a YAML file");
      return std::nullopt;
    }
    std::string reason;
    const auto text = read_file_(*path, reason);
    if (!text) {
      reject(file, *path + ": " + reason + "; create this file");
      return std::nullopt;
    }
    manifests::YamlTree tree = manifests::parse_yaml_tree(*text, *path);
    std::vector<std::string> known;
    for (const RoleType& role : type_.roles) known.push_back(role.name.value);
    manifests::Hash roles;
    for (const manifests::YamlEntry& entry : tree.root.entries) {
      const std::string name = entry.key.substr(entry.key.starts_with(':') ? 1 : 0);
      manifests::Value value = manifests::yaml_value(entry.value);
      if (!type_.role(RoleName{name})) {
        tree.diagnostics.push_back(manifests::unknown_name(entry.at, prefix_ + file.key, name,
                                                           known, "unknown role '" + name + "'"));
      } else if (manifests::find(roles, name)) {
        tree.diagnostics.push_back(
            manifests::error_at(entry.at, prefix_ + file.key, "lists the role " + name + " twice"));
      } else if (!value.is_null() && !as_list(value).empty()) {
        roles.push_back({name, std::move(value), entry.at});
      }
    }
    diagnostics_.insert(diagnostics_.end(), tree.diagnostics.begin(), tree.diagnostics.end());
    if (!tree.ok()) return std::nullopt;
    if (!roles.empty()) return roles;
    reject(file, *path + ": must map each role to a value or a list, as in `:" + known.front() +
                     ": VALUE`");
    return std::nullopt;
  }

  manifests::Hash& attributes_;
  const std::string prefix_;
  const Type& type_;
  const FileReader& read_file_;
  std::vector<manifests::Diagnostic>& diagnostics_;
};

}  // namespace

manifests::Declaration replace_legacy_attributes(manifests::Declaration declaration,
                                                 const Type& type, const FileReader& read_file,
                                                 std::vector<manifests::Diagnostic>& diagnostics) {
  if (type.roles.empty()) return declaration;
  std::vector<manifests::Diagnostic> found;
  RoleFilesReader(declaration, type, read_file, found).read();
  if (manifests::has_errors(found)) declaration.complete = false;
  diagnostics.insert(diagnostics.end(), found.begin(), found.end());
  return declaration;
}

}  // namespace cierzo
