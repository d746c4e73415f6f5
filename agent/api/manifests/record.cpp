#include "agent/api/manifests/record.hpp"

#include "agent/proto/api.pb.h"
#include "manifests/print.hpp"
#include "resources/common/digest.hpp"
#include "resources/desired/stateful_changes.hpp"
#include "resources/schema/export/declaration.hpp"
#include "resources/schema/type_parser.hpp"

namespace cierzo::api {

std::string manifest_key(const ResourceName& name) { return "manifest/" + name.value; }

std::string encode_manifest(const StoredManifest& manifest) {
  ManifestRecord record;
  record.set_text(manifest.text);
  for (const auto& [path, content] : manifest.files) {
    ManifestRecord::File& file = *record.add_files();
    file.set_path(path);
    file.set_content(content);
  }
  record.set_may_have_secrets(manifest.may_have_secrets);
  record.set_author(manifest.author);
  record.set_digest(manifest.digest);
  return record.SerializeAsString();
}

std::optional<StoredManifest> decode_manifest(const std::string& bytes) {
  ManifestRecord record;
  if (!record.ParseFromString(bytes)) return std::nullopt;
  StoredManifest manifest{
      record.text(), {}, record.may_have_secrets(), record.author(), record.digest()};
  for (const ManifestRecord::File& file : record.files())
    manifest.files[file.path()] = file.content();
  return manifest;
}

std::string generate_manifest(const Resource& resource, const Type& type) {
  return manifests::print_yaml({export_declaration(resource, type)});
}

std::string declaration_digest(Resource resource, const Type& type) {
  resource.renamed_from = {};  // The catalog does not keep it.
  return sha256(generate_manifest(resource, type));
}

std::vector<std::string> find_client_errors(const Declarations& request, const Desired& desired,
                                            bool keep_disks) {
  const Resource& resource = request.resources.front();
  const std::string place = value_or(request.places, resource.name.value).title + ": ";
  const DesiredResource* stored = desired.find(resource.name);
  if (stored == nullptr) stored = desired.find(resource.renamed_from);
  if (stored && stored->resource->ensure == Ensure::absent) stored = nullptr;
  std::vector<std::string> errors;
  if (!resource.imported_from.empty() &&
      (!stored || stored->resource->imported_from != resource.imported_from)) {
    errors.push_back(place + resource.type + "." + resource.name.value +
                     ".imported_from: an import copies disks on the host that has them; apply "
                     "this manifest there first, with: agentctl apply FILE");
  }
  if (!keep_disks || !stored) return errors;
  // The parser has just accepted this type.
  const Type type = read_type(request.types.begin()->second, resource.type).type.value_or(Type{});
  for (const std::string& loss :
       find_discarded_disks(*stored->resource, *stored->type, resource, type)) {
    errors.push_back(place + loss + ". To accept that, omit keep_disks");
  }
  return errors;
}

}  // namespace cierzo::api
