#include "resources/schema/type_loader.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <set>

#include "manifests/text_file.hpp"
#include "resources/schema/type_parser.hpp"

namespace cierzo {
namespace fs = std::filesystem;

namespace {

TypeRead read_type_with_text_scripts(const std::map<std::string, std::string>& files,
                                     const std::string& directory) {
  TypeRead read = read_type(files, directory, manifests::Severity::error);
  for (const auto& [name, content] : files) {
    const auto text = manifests::decode_text(content, directory + "/" + name);
    const auto names_it = [&](const auto& other) {
      return other.second.contains(other.first == "type.yaml" ? name : "\n. ./" + name);
    };
    if (text || name == "type.yaml" || std::ranges::none_of(files, names_it)) continue;
    read.diagnostics.push_back(text.error());
    read.type.reset();
  }
  return read;
}

}  // namespace

std::map<std::string, std::string> read_type_directory(const std::string& directory,
                                                       std::string& error) {
  std::map<std::string, std::string> files;
  std::size_t bytes = 0;
  std::error_code failed;
  fs::directory_iterator entries(directory, failed);
  for (; !failed && entries != fs::directory_iterator{}; entries.increment(failed)) {
    const std::string name = entries->path().filename().string();
    if (name.starts_with('.') || !entries->is_regular_file(failed)) continue;
    bytes += static_cast<std::size_t>(entries->file_size(failed));
    if (failed) break;
    if (files.size() == type_files_max || bytes > type_bytes_max) {
      error = fmt::format("{}: more than {} files or {} KiB", directory, type_files_max,
                          type_bytes_max / 1024);
      return {};
    }
    std::ifstream file(entries->path(), std::ios::binary);
    const std::string content(std::istreambuf_iterator<char>(file), {});
    if (!file) {
      error = entries->path().string() + ": cannot be read";
      return {};
    }
    // A file that is no text may be a picture. It is an error only for a script.
    files[name] = manifests::decode_text(content, name).value_or(content);
  }
  if (failed) {
    error = directory + ": " + failed.message();
    return {};
  }
  return files;
}

TypesRead load_types(const std::vector<std::string>& roots) {
  TypesRead read;
  for (const std::string& root : roots) {
    std::set<std::string> directories;  // Sorted, so that the result is deterministic.
    std::error_code failed;
    // A root can also be the directory of one type.
    if (fs::exists(fs::path(root) / "type.yaml", failed)) {
      const fs::path directory = fs::path(root).lexically_normal();
      directories.insert((directory.has_filename() ? directory : directory.parent_path()).string());
    }
    fs::directory_iterator entries(root, failed);
    for (; !failed && entries != fs::directory_iterator{}; entries.increment(failed)) {
      if (fs::exists(entries->path() / "type.yaml")) directories.insert(entries->path().string());
    }
    for (const std::string& directory : directories) {
      std::string error;
      const auto files = read_type_directory(directory, error);
      TypeRead type_read =
          error.empty() ? read_type_with_text_scripts(files, directory)
                        : TypeRead{{}, {}, {manifests::error_at({directory, 0, 0}, "type", error)}};
      read.diagnostics.insert(read.diagnostics.end(), type_read.diagnostics.begin(),
                              type_read.diagnostics.end());
      if (type_read.type) {
        read.unusable.erase(type_read.name);
        read.types[type_read.name] = std::move(*type_read.type);
        continue;
      }
      const std::string name =
          type_read.name.empty() ? fs::path(directory).filename().string() : type_read.name;
      read.unusable[name] = std::move(type_read.diagnostics);
      read.types.erase(name);
    }
  }
  return read;
}

const Type* find_declared_type(const manifests::Declaration& declaration, const TypesRead& types,
                               std::vector<manifests::Diagnostic>& diagnostics) {
  if (const Type* type = find_value(types.types, declaration.type)) return type;
  std::vector<std::string> known;
  for (const auto& [name, type] : types.types) known.push_back(name);
  diagnostics.push_back(
      types.unusable.contains(declaration.type)
          ? manifests::error_at(declaration.at, declaration.type, "the type definition has errors")
          : manifests::unknown_name(declaration.type_at, declaration.type, declaration.type,
                                    std::move(known), "unknown type"));
  return nullptr;
}

}  // namespace cierzo
