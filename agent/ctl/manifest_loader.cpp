#include "agent/ctl/manifest_loader.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <istream>
#include <map>
#include <ostream>
#include <set>

#include "agent/config/config.hpp"
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "manifests/ascii.hpp"
#include "manifests/parse.hpp"
#include "manifests/text_file.hpp"
#include "resources/desired/bounds.hpp"
#include "resources/desired/desired.hpp"
#include "resources/schema/conflicts.hpp"
#include "resources/schema/resource_parser.hpp"
#include "resources/schema/type_loader.hpp"
#include "resources/storage/conflicts.hpp"

namespace cierzo::ctl {
namespace {

namespace fs = std::filesystem;
using manifests::Declaration;
using manifests::Diagnostic;

constexpr std::size_t named_bytes_max = 128 * manifests::text_max;

// Expands a directory to its manifests, sorted by name. Subdirectories are ignored.
std::vector<std::string> expand_directory(const std::string& argument, LoadedManifests& out) {
  std::error_code error;
  if (argument == "-" || !fs::is_directory(argument, error)) return {argument};
  std::vector<std::string> found;
  for (const auto& entry : fs::directory_iterator(argument, error)) {
    const std::string extension = manifests::to_lowercase(entry.path().extension());
    if (entry.path().filename().string().starts_with("._")) continue;  // From macOS.
    if (extension != ".pp" && extension != ".yaml" && extension != ".yml") continue;
    if (entry.is_regular_file(error)) found.push_back(entry.path().string());
  }
  std::sort(found.begin(), found.end());
  if (found.empty())
    out.errors.push_back(argument + ": the directory contains no manifests (.pp, .yaml)");
  return found;
}

// A resource with the data that the conflict checks need.
struct Compared {
  Resource resource;
  Places places;
  std::optional<DesiredResource> expanded{};  // None when the declaration has errors.
};

// Returns the number of its addresses.
std::size_t read_declaration(const Declaration& declaration, const TypesRead& types,
                             const FileReader& reader, LoadedManifests& out,
                             std::vector<Compared>& compared) {
  std::vector<Diagnostic> unknown;
  const Type* type = find_declared_type(declaration, types, unknown);
  out.add(unknown);
  if (type == nullptr) return 0;
  ResourceRead read = read_resource(declaration, *type, reader);
  manifests::sort_and_truncate(read.diagnostics);
  out.add(read.diagnostics);
  std::size_t addresses = 0;
  for (const auto& [name, role] : read.draft.roles) addresses += role.slots.size();
  if (read.draft.ensure != Ensure::absent) {
    compared.push_back({std::move(read.draft), read.places});
  }
  if (!read.resource) return addresses;
  if (read.resource->ensure != Ensure::absent) {
    compared.back().expanded =
        make_desired(std::make_shared<const Resource>(*read.resource),
                     std::make_shared<const Type>(read.own_type ? *read.own_type : *type));
  }
  out.request.places[read.resource->name.value] = std::move(read.places);
  if (read.own_type) {
    out.request.types[declaration.type + " " + declaration.title] = read.own_type->files;
  } else {
    out.request.types[declaration.type] = type->files;
  }
  out.request.resources.push_back(std::move(*read.resource));
  return addresses;
}

}  // namespace

void LoadedManifests::add(const std::vector<Diagnostic>& diagnostics) {
  for (const Diagnostic& diagnostic : diagnostics) {
    const bool warns = diagnostic.severity == manifests::Severity::warning;
    (warns ? warnings : errors).push_back(to_string(diagnostic));
  }
}

Option manifests_argument(std::vector<std::string>& files) {
  return {"FILE", &files, "Manifest, directory of manifests, or - for standard input"};
}

std::vector<std::string> type_roots(const Context& context) {
  std::vector<std::string> roots = {builtin_types_directory(), "/etc/cierzo/types"};
  roots.insert(roots.end(), context.types.begin(), context.types.end());
  return roots;
}

FileReader relative_reader(const std::string& manifest) {
  const fs::path directory = manifest == "-" ? fs::path() : fs::path(manifest).parent_path();
  return [directory](const std::string& path, std::string& error) -> std::optional<std::string> {
    std::ifstream none;
    const char* home = path.starts_with("~/") ? std::getenv("HOME") : nullptr;
    // An absolute `path` stays as it is.
    const std::string file = home ? home + path.substr(1) : (directory / path).string();
    return read_bytes(file == "-" ? "./-" : file, none, manifests::text_max, error);
  };
}

std::optional<std::string> read_bytes(const std::string& file, std::istream& in,
                                      std::size_t max_bytes, std::string& error) {
  std::ifstream opened;
  if (file != "-") {
    std::error_code ignored;
    if (fs::is_directory(file, ignored)) {
      error = "is a directory";
      return std::nullopt;
    }
    opened.open(file, std::ios::binary);
    if (!opened) {
      error = std::strerror(errno);
      return std::nullopt;
    }
  }
  std::istream& from = file == "-" ? in : opened;
  std::string text(max_bytes + 1, '\0');
  from.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<std::size_t>(from.gcount()));
  if (text.size() <= max_bytes) return text;
  error = "is larger than " + std::to_string(max_bytes / 1024) + " KiB";
  return std::nullopt;
}

std::string read_input(const Context& context, const std::string& file, std::size_t max_bytes,
                       const std::string& preface) {
  std::string error;
  const auto bytes = read_bytes(file, context.in, max_bytes, error);
  if (!bytes) throw Refusal{exit_failed, file + ": " + preface + error};
  auto text = manifests::decode_text(*bytes, file);
  if (!text) throw Refusal{exit_failed, to_string(text.error())};
  return std::move(*text);
}

std::string describe_files(const std::vector<std::string>& files) {
  return files.size() == 1 ? files.front() : counted(files.size(), "file");
}

LoadedManifests load_manifests(const Context& context, const std::vector<std::string>& files) {
  LoadedManifests out;
  const TypesRead types = load_types(type_roots(context));
  std::vector<Compared> compared;
  std::set<std::string> used;  // The types that the manifests use.
  std::size_t addresses = 0, named_bytes = 0;
  for (const std::string& argument : files) {
    for (const std::string& file : expand_directory(argument, out)) {
      out.files.push_back(file);
      std::string error;
      const auto text = read_bytes(file, context.in, manifests::text_max, error);
      if (!text) {
        out.errors.push_back(file + ": cannot be read: " + error);
        continue;
      }
      const manifests::Parsed parsed = manifests::parse(*text, file);
      out.add(parsed.diagnostics);
      const FileReader counting_reader = [&, read = relative_reader(file)](const std::string& path,
                                                                           std::string& why) {
        auto bytes = named_bytes > named_bytes_max ? std::nullopt : read(path, why);
        named_bytes += bytes ? bytes->size() : 0;
        if (!bytes && why.empty()) why = "is not read";
        return bytes;
      };
      for (const Declaration& declaration : parsed.declarations) {
        used.insert(declaration.type);
        addresses += read_declaration(declaration, types, counting_reader, out, compared);
        if (addresses <= cluster_addresses_max && named_bytes <= named_bytes_max) continue;
        const std::string excess = addresses > cluster_addresses_max
                                       ? too_many_addresses()
                                       : "the manifests name files of more than " +
                                             format_bytes(named_bytes_max) + ", counting each use";
        if (out.errors.empty() || !out.errors.back().ends_with(excess))
          out.add({manifests::error_at(declaration.at, declaration.title, excess)});
        return out;
      }
    }
  }
  std::vector<ConflictCandidate> claimants;
  std::vector<DiskClaimant> writers;
  for (const Compared& comparison : compared) {
    claimants.push_back({&comparison.resource, &comparison.places});
    if (comparison.expanded) writers.push_back({&*comparison.expanded, &comparison.places});
  }
  std::ranges::copy(conflicts(claimants), std::back_inserter(out.errors));
  std::ranges::copy(find_disk_conflicts(writers, {}), std::back_inserter(out.errors));
  // The errors of a type that no manifest uses are only warnings.
  for (const auto& [name, errors] : types.unusable) {
    for (Diagnostic diagnostic : errors) {
      if (!used.contains(name)) diagnostic.severity = manifests::Severity::warning;
      out.add({diagnostic});
    }
  }
  if (out.errors.empty() && out.request.resources.empty()) {
    out.errors.push_back(describe_files(out.files) + ": no resource is declared");
  }
  return out;
}

std::string stored_name(const api::StatusView& status, const Resource& declared) {
  if (find_named(status.resources(), declared.name.value)) return declared.name.value;
  const api::ResourceRow* old = find_named(status.resources(), declared.renamed_from.value);
  const bool is_renamed =
      old && old->ensure() != api::DesiredState::absent && declared.ensure != Ensure::absent;
  return is_renamed ? declared.renamed_from.value : "";
}

void require_valid(Context& context, const LoadedManifests& declared) {
  for (const std::string& warning : declared.warnings) context.err << warning << "\n";
  if (declared.errors.empty()) return;
  throw Refusal{exit_usage,
                counted(declared.errors.size(), "error") + " in " + describe_files(declared.files) +
                    "; nothing was changed",
                {},
                declared.errors};
}

}  // namespace cierzo::ctl
