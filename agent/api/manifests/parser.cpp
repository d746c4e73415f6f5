#include "agent/api/manifests/parser.hpp"

#include <algorithm>
#include <fstream>
#include <set>
#include <utility>

#include <filesystem>
#include "agent/proto/api.pb.h"
#include "manifests/ascii.hpp"
#include "manifests/parse.hpp"
#include "manifests/text_file.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/resource_parser.hpp"
#include "resources/schema/type_loader.hpp"
#include "resources/schema/type_parser.hpp"

namespace cierzo::api {
namespace {

// The output may be about as large as the body of /v1/apply, and the text that it came from.
constexpr ChildLimits manifest_parser_limits{.time = std::chrono::seconds(4),
                                             .memory_bytes = 512 * 1024 * 1024,
                                             .output_bytes = 5 * 1024 * 1024};
constexpr std::size_t manifest_files_max = 256;

// Whether a time zone exists is all that a manifest can learn about the files of this host.
std::set<std::string> list_time_zone_files() {
  std::set<std::string> paths;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator entry(time_zone_directory, error), end;
       !error && entry != end; entry.increment(error)) {
    std::string magic(time_zone_magic.size(), '\0');
    std::ifstream(entry->path()).read(magic.data(), std::ssize(magic));
    if (magic == time_zone_magic) paths.insert(entry->path());
  }
  return paths;
}

// Catches what is no secret of the resource: variables, comments and ignored attributes.
bool mentions_secret(const StoredManifest& manifest) {
  std::string all = manifest.text;
  for (const auto& [path, content] : manifest.files) all += content;
  for (char& c : all) c = manifests::is_upper(c) ? static_cast<char>(c - 'A' + 'a') : c;
  return manifests::is_secret_name(all);
}

// Returns the type as it was before a manifest added its roles, commands and checks.
Type without_manifest_parts(const Type& stored) {
  auto files = stored.files;
  std::erase_if(files, [&](const auto& file) {
    const std::size_t hyphen = file.first.find('-');
    const bool is_command = stored.roles_in_manifest && hyphen != std::string::npos &&
                            stored.role({file.first.substr(0, hyphen)});
    return is_command || file.first == roles_file || file.first == checks_file;
  });
  return read_type(files, stored.name).type.value_or(stored);
}

// Only read() runs in the child process, which cannot open files.
class ManifestRequestReader {
 public:
  ManifestRequestReader(const std::vector<std::string>& type_roots, const Type* stored_type)
      : types_(stored_type ? TypesRead{} : load_types(type_roots)), stored_type_(stored_type) {}

  ManifestParse read(const std::string& body, const std::string& name) {
    if (stored_type_) types_.types[stored_type_->name] = without_manifest_parts(*stored_type_);
    if (read_body(manifests::plain_text(body))) read_manifest(name);
    manifests::sort_and_truncate(diagnostics_);
    for (const manifests::Diagnostic& diagnostic : diagnostics_) {
      const bool warns = diagnostic.severity == manifests::Severity::warning;
      warns ? result_.add_warnings(to_string(diagnostic))
            : result_.add_errors(to_string(diagnostic));
    }
    return std::move(result_);
  }

 private:
  void error(const manifests::Position& at, const std::string& what, const std::string& text) {
    diagnostics_.push_back(manifests::error_at(at, what, text));
  }

  bool read_body(const std::string& body) {
    const std::size_t first = body.find_first_not_of(" \t\r\n");
    if (first == body.npos || body[first] != '{') {
      manifest_.text = body;
      return true;
    }
    ManifestRequest request;
    if (const auto invalid = parse_json(body, request, UnknownFields::refuse)) {
      result_.set_invalid_body(invalid->text);
      return false;
    }
    manifest_.text = request.manifest();
    manifest_.files.insert(request.files().begin(), request.files().end());
    std::size_t bytes = manifest_.text.size();
    for (const auto& [path, content] : manifest_.files) bytes += path.size() + content.size();
    if (manifest_.files.size() > manifest_files_max) {
      result_.set_invalid_body("it has more than " + std::to_string(manifest_files_max) + " files");
    } else if (bytes > manifests::text_max) {
      result_.set_invalid_body("the manifest and its files are larger than 1 MiB");
    }
    return result_.invalid_body().empty();
  }

  std::optional<std::string> read_file(const std::string& path, std::string& reason) {
    reason = stored_type_ ? "a setting cannot name a file; edit the manifest instead"
                          : "is not in the request; send its content in the field `files`";
    if (path.starts_with(time_zone_directory)) {
      if (!time_zone_files_.contains(path)) return std::nullopt;
      return std::string(time_zone_magic);
    }
    const auto found = manifest_.files.find(path);
    if (found == manifest_.files.end()) return std::nullopt;
    used_.insert(path);
    return found->second;
  }

  void read_manifest(const std::string& name) {
    manifests::Parsed parsed = manifests::parse(manifest_.text, manifest_file_name);
    const bool is_well_formed = parsed.ok();
    diagnostics_ = std::move(parsed.diagnostics);
    if (parsed.declarations.empty()) {
      if (is_well_formed) error({manifest_file_name, 1, 1}, "no resource is declared", {});
      return;
    }
    if (parsed.declarations.size() > 1) {
      const manifests::Declaration& second = parsed.declarations[1];
      error(second.at, second.type + "." + second.title,
            "a request declares one resource; send each resource in a request of its own");
    }
    const manifests::Declaration& declaration = parsed.declarations.front();
    const Type* type = find_declared_type(declaration, types_, diagnostics_);
    if (type == nullptr) return;
    ResourceRead read =
        read_resource(declaration, *type, std::bind_front(&ManifestRequestReader::read_file, this));
    diagnostics_.insert(diagnostics_.end(), read.diagnostics.begin(), read.diagnostics.end());
    check_target(declaration, read.draft, name);
    if (manifests::has_errors(diagnostics_) || !read.resource) return;
    for (const auto& [path, content] : manifest_.files) {
      if (!used_.contains(path))
        error({path}, "the manifest does not name this file", "remove it from the request");
    }
    manifest_.may_have_secrets =
        hide_secrets(*read.resource) != *read.resource || mentions_secret(manifest_);
    Declarations declarations;
    declarations.types[declaration.type] = (read.own_type ? *read.own_type : *type).files;
    declarations.places[read.resource->name.value] = std::move(read.places);
    declarations.resources.push_back(std::move(*read.resource));
    *result_.mutable_declared() = to_request(declarations);
    result_.set_record(encode_manifest(manifest_));
  }

  void check_target(const manifests::Declaration& declaration, const Resource& resource,
                    const std::string& name) {
    const std::string path = declaration.type + "." + declaration.title;
    if (!name.empty() && resource.name.value != name) {
      error(declaration.at, path,
            "the resource is named " + resource.name.value + ", but the URL names " + name);
    }
    const manifests::Value* ensure = manifests::find(declaration.attributes, "ensure");
    if (ensure && resource.ensure == Ensure::absent) {
      error(ensure->at, path + ".ensure",
            "must be running or stopped; to delete the resource, use the method DELETE");
    }
  }

  TypesRead types_;
  const Type* const stored_type_;
  const std::set<std::string> time_zone_files_ = list_time_zone_files();
  StoredManifest manifest_;
  std::set<std::string> used_;  // The files that the manifest has named.
  std::vector<manifests::Diagnostic> diagnostics_;
  ManifestParse result_;
};

}  // namespace

std::variant<ParsedManifest, ApiResponse> parse_manifest_request(
    const std::string& body, const std::string& name, const std::vector<std::string>& type_roots,
    const Type* stored_type) {
  ManifestRequestReader reader(type_roots, stored_type);
  const ChildResult child = compute_in_child(
      [&] { return reader.read(body, name).SerializeAsString(); }, manifest_parser_limits);
  if (child.end == ChildResult::End::not_started || child.end == ChildResult::End::timed_out) {
    return failure(429, "the leader could not parse the manifest in time; nothing was changed",
                   "try again, or apply it with: agentctl apply FILE");
  }
  ManifestParse parse;
  if (child.end != ChildResult::End::done || !parse.ParseFromString(child.output)) {
    return failure(413, "the manifest expands to more than the leader parses; nothing was changed",
                   "split it into several resources, or check it with: agentctl validate FILE");
  }
  if (!parse.invalid_body().empty()) {
    return usage("invalid request body: " + parse.invalid_body(),
                 "send YAML or Puppet text, or JSON with the fields `manifest` and `files`");
  }
  std::vector<std::string> errors(parse.errors().begin(), parse.errors().end());
  std::string error = "the manifest is incomplete";
  auto declarations = errors.empty() ? read_declarations(parse.declared(), error) : std::nullopt;
  auto manifest = decode_manifest(parse.record());
  if (!declarations || declarations->resources.empty() || !manifest) {
    if (errors.empty()) errors.push_back(error);
    const bool is_one_line = !body.contains('\n') && !body.starts_with('{');
    return failure(
        400, "the manifest is invalid; nothing was changed",
        is_one_line ? "the text has no line break; with curl, use --data-binary @FILE" : "",
        errors);
  }
  return ParsedManifest{
      std::move(*declarations),
      {std::move(*manifest), false, {parse.warnings().begin(), parse.warnings().end()}}};
}

}  // namespace cierzo::api
