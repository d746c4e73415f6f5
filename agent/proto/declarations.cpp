#include "agent/proto/declarations.hpp"

#include <utility>

#include "agent/proto/api.pb.h"
#include "agent/proto/codec.hpp"

namespace cierzo {

// Resources and types have one validating encoding, in codec.hpp, so both directions go through it.
api::ApplyRequest to_request(const Declarations& from) {
  api::ApplyRequest to;
  for (const Resource& resource : from.resources) {
    to.add_resources()->ParseFromString(encode_record(resource));
  }
  for (const auto& [name, files] : from.types) {
    (*to.mutable_types())[name].ParseFromString(encode_type_files(files));
  }
  for (const auto& [name, places] : from.places) {
    api::ManifestLocations& made = (*to.mutable_locations())[name];
    made.set_title(places.title);
    made.mutable_settings()->insert(places.settings.begin(), places.settings.end());
    made.set_first_mac(places.first_mac);
    made.mutable_checks()->insert(places.checks.begin(), places.checks.end());
    made.mutable_addresses()->insert(places.addresses.begin(), places.addresses.end());
  }
  to.mutable_planned()->insert(from.planned.begin(), from.planned.end());
  to.set_new_disks(from.new_disks);
  if (from.unconfirmed) to.set_unconfirmed(true);
  to.set_allow_restart(from.allow_restart);
  for (const std::string& name : from.stopped) to.add_stopped(name);
  to.mutable_manifests()->insert(from.manifests.begin(), from.manifests.end());
  to.mutable_rollback()->insert(from.rollback.begin(), from.rollback.end());
  return to;
}

std::optional<Declarations> read_declarations(const api::ApplyRequest& from, std::string& error) {
  Declarations to;
  for (const wire::ResourceRecord& record : from.resources()) {
    auto resource = decode_record<Resource>(record.SerializeAsString(), error);
    if (!resource) {
      const auto places = from.locations().find(record.name());
      if (places != from.locations().end() && !places->second.title().empty())
        error = places->second.title() + ": " + record.name() + ": " + error;
      return std::nullopt;
    }
    to.resources.push_back(std::move(*resource));
  }
  for (const auto& [name, record] : from.types()) {
    auto files = decode_type_files(record.SerializeAsString(), error);
    if (!files) return std::nullopt;
    to.types[name] = std::move(*files);
  }
  for (const auto& [name, places] : from.locations()) {
    to.places[name] = {
        places.title(), places.first_mac(), {places.addresses().begin(), places.addresses().end()}};
    to.places[name].checks.insert(places.checks().begin(), places.checks().end());
    to.places[name].settings.insert(places.settings().begin(), places.settings().end());
  }
  to.planned.insert(from.planned().begin(), from.planned().end());
  to.new_disks = from.new_disks();
  to.unconfirmed = from.unconfirmed();
  to.allow_restart = from.allow_restart();
  to.stopped.insert(from.stopped().begin(), from.stopped().end());
  to.manifests.insert(from.manifests().begin(), from.manifests().end());
  to.rollback.insert(from.rollback().begin(), from.rollback().end());
  return to;
}

std::variant<Declarations, api::JsonError> read_declarations(std::string_view json) {
  api::ApplyRequest request;
  if (auto error = api::parse_json(json, request, api::UnknownFields::refuse))
    return std::move(*error);
  api::JsonError error;
  if (auto read = read_declarations(request, error.text)) return std::move(*read);
  return error;
}

}  // namespace cierzo
