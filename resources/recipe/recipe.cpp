#include "resources/recipe/recipe.hpp"

#include <algorithm>

#include "manifests/ascii.hpp"
#include "manifests/text_file.hpp"
#include "manifests/yaml_tree.hpp"
#include "resources/common/digest.hpp"
#include "resources/schema/type_fields.hpp"
#include "resources/storage/image_format.hpp"

namespace cierzo {
namespace {

using manifests::YamlEntry;
using manifests::YamlNode;

constexpr std::size_t label_bytes_max = 60;

const std::vector<std::string> build_vm_keys = {"guest_setup", "vm_mem",    "vm_ncpu",
                                                "disk_size",   "vm_domain", "user_data",
                                                "channel",     "ssh_user",  "ssh_key"};

// Returns the first command of a script, shortened.
std::string script_label(const std::string& script) {
  std::size_t begin = script.find_first_not_of(" \t\r\n");
  while (begin != std::string::npos && script[begin] == '#') {
    begin = script.find_first_not_of(" \t\r\n", script.find('\n', begin));
  }
  if (begin == std::string::npos) return {};
  const std::size_t end = script.find_last_not_of(" \t\r\n") + 1;
  const std::size_t cut = std::min({script.find('\n', begin), begin + label_bytes_max, end});
  return script.substr(begin, cut - begin) + (cut < end ? " ..." : "");
}

class RecipeReader {
 public:
  RecipeReader(std::vector<manifests::Diagnostic> found, const TreeReader& read_tree)
      : fields_(no_files_, std::move(found)), read_tree_(read_tree) {}

  RecipeRead read(const YamlNode& root) {
    std::vector<std::string> keys = {"image", "base", "ip", "steps"};
    keys.insert(keys.end(), build_vm_keys.begin(), build_vm_keys.end());
    fields_.check_known_keys(root, "", keys);
    Recipe recipe;
    recipe.image = required_text(root, "", "image");
    if (const std::string error = new_image_name_error(recipe.image);
        !recipe.image.empty() && !error.empty()) {
      fields_.error(root.find("image")->at, "image", error);
    }
    recipe.base = required_text(root, "", "base");
    if (recipe.base.contains('/')) {
      fields_.error(root.find("base")->at, "base",
                    "must be the name of an image; add a file or URL with: agentctl image import");
    }
    for (const YamlEntry& entry : root.entries) {
      if (entry.key == "ip") recipe.ip = yaml_value(entry.value);
      if (std::ranges::count(build_vm_keys, entry.key) == 0) continue;
      recipe.vm.push_back({entry.key, yaml_value(entry.value), entry.at});
    }
    const YamlNode* steps = root.find("steps");
    if (!steps || steps->children.empty()) {
      fields_.error(steps ? steps->at : root.at, "steps", "must be a list of at least one step");
    } else {
      for (const YamlNode& step : steps->children) recipe.steps.push_back(read_step(step));
    }
    return {std::move(recipe), std::move(fields_.diagnostics)};
  }

 private:
  std::string required_text(const YamlNode& node, const std::string& prefix,
                            const std::string& key) {
    const YamlNode* found = node.find(key);
    if (!found) {
      fields_.error(node.at, prefix + key, "required");
    } else if (found->text.empty()) {
      fields_.error(found->at, prefix + key, "must be a string");
    }
    return found ? found->text : "";
  }

  RecipeStep read_step(const YamlNode& node) {
    RecipeStep step;
    step.at = node.at;
    const auto has = [&](const char* key) { return node.find(key) != nullptr; };
    if (has("run") + has("script") + has("copy") != 1) {
      fields_.error(node.at, "steps", "a step must have exactly one of run, script and copy");
    } else if (has("copy")) {
      fields_.check_known_keys(node, "steps", {"copy", "to", "mode"});
      read_copy(node, step);
    } else {
      fields_.check_known_keys(node, "steps", {"run", "script", "timeout"});
      fields_.duration(node, "steps", "timeout", step.timeout);
      read_script(node, step);
    }
    return step;
  }

  void read_script(const YamlNode& node, RecipeStep& step) {
    if (node.find("run")) {
      step.script = required_text(node, "steps.", "run");
      step.label = "run " + script_label(step.script);
      return;
    }
    const std::vector<RecipeFile> files = read_files(node, "script");
    if (files.empty()) return;
    const std::string& bytes = files.front().content;
    auto text = manifests::decode_text(bytes, node.find("script")->text);
    // An installer is a script with a binary archive at its end.
    if (!text && !bytes.starts_with("#!"))
      return fields_.diagnostics.push_back(std::move(text.error()));
    step.script = std::move(text).value_or(bytes);
    step.label = "script " + node.find("script")->text;
    if (step.script.empty())
      fields_.error(node.find("script")->at, "steps.script", "must be a file that is not empty");
  }

  void read_copy(const YamlNode& node, RecipeStep& step) {
    step.files = read_files(node, "copy");
    std::string to = required_text(node, "steps.", "to");
    if (!to.empty() && !to.starts_with('/'))
      fields_.error(node.find("to")->at, "steps.to", "must be an absolute path in the guest");
    if (step.files.empty()) return;
    const std::string& from = node.find("copy")->text;
    const bool is_file = step.files.front().kind == RecipeFile::Kind::file;
    if (is_file && to.ends_with('/')) to += from.substr(from.rfind('/') + 1);
    step.label = "copy " + from + " to " + to;
    for (RecipeFile& file : step.files) {
      file.path = to + (file.path.empty() || to.ends_with('/') ? "" : "/") + file.path;
    }
    const YamlNode* mode = node.find("mode");
    if (!mode) return;
    if (mode->text.size() < 3 || mode->text.size() > 4 ||
        !manifests::consists_of(mode->text, "01234567")) {
      return fields_.error(mode->at, "steps.mode", "must be octal permissions such as 0644");
    }
    for (RecipeFile& file : step.files) {
      if (file.kind != RecipeFile::Kind::file) continue;
      file.mode = static_cast<std::uint32_t>(std::stoul(mode->text, nullptr, 8));
    }
  }

  std::vector<RecipeFile> read_files(const YamlNode& node, const std::string& key) {
    const std::string path = required_text(node, "steps.", key);
    if (path.empty()) return {};
    std::string error;
    auto files = read_tree_(path, error);
    if (!files) fields_.error(node.find(key)->at, "steps." + key, error);
    return std::move(files).value_or(std::vector<RecipeFile>{});
  }

  const std::map<std::string, std::string> no_files_;
  TypeFields fields_;
  const TreeReader& read_tree_;
};

}  // namespace

RecipeRead read_recipe(std::string_view text, const std::string& file,
                       const TreeReader& read_tree) {
  manifests::YamlTree tree = manifests::parse_yaml_tree(text, file);
  manifests::report_blank_values(tree.root, "", manifests::Severity::error, tree.diagnostics);
  if (tree.ok() && tree.root.kind != YamlNode::Kind::mapping) {
    tree.diagnostics.push_back(manifests::error_at(
        {file, 1, 1}, "recipe", "must be a mapping with the keys image, base and steps"));
  }
  if (!tree.ok()) return {{}, std::move(tree.diagnostics)};
  return RecipeReader(std::move(tree.diagnostics), read_tree).read(tree.root);
}

std::string steps_digest(const Recipe& recipe) {
  std::string parts;
  for (const RecipeStep& step : recipe.steps) {
    append_part(parts, step.script);
    append_part(parts, std::to_string(step.files.size()));
    for (const RecipeFile& file : step.files) {
      append_part(parts, sha256_of({std::to_string(static_cast<int>(file.kind)), file.path,
                                    std::to_string(file.mode), file.content}));
    }
  }
  return sha256(parts);
}

}  // namespace cierzo
