#include "agent/cluster/expansion.hpp"

#include <fmt/core.h>

#include <utility>

#include "agent/proto/codec.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/quarantine.hpp"
#include "resources/schema/type_parser.hpp"

namespace cierzo {
namespace {

using QuarantineLevel = QuarantineRecord::Level;

// Returns none if the entry is for another revision.
std::optional<QuarantineRecord> decode_quarantine(const std::string& bytes,
                                                  const Resource& resource) {
  for (const auto level :
       {QuarantineLevel::expanded, QuarantineLevel::outline, QuarantineLevel::inert}) {
    const std::string header = encode_quarantine({level}, resource);
    if (bytes.starts_with(header)) return QuarantineRecord{level, bytes.substr(header.size())};
  }
  return std::nullopt;
}

}  // namespace

std::string quarantine_key(const ResourceName& name) { return quarantine_prefix + name.value; }

std::string encode_quarantine(const QuarantineRecord& record, const Resource& resource) {
  return fmt::format("{} {} {}", resource.revision, static_cast<int>(record.level), record.error);
}

std::shared_ptr<const Type> read_stored_type(const std::string& bytes) {
  std::string error;
  const auto files = decode_type_files(bytes, error);
  TypeRead read = files ? read_type(*files, "the catalog") : TypeRead{};
  return read.type ? std::make_shared<const Type>(std::move(*read.type)) : nullptr;
}

Expansion expand_stored(ExpansionInput input, const StoredTypes& types,
                        const std::map<InstanceName, DiskRecord>& records,
                        const std::string& failure) {
  const auto unreadable = [&](const std::string& why) { return Expansion{input, {}, why}; };
  std::string error;
  auto decoded = decode_record<Resource>(input.bytes, error);
  if (!decoded) return unreadable("its catalog entry cannot be read: " + error);
  const auto resource = std::make_shared<const Resource>(std::move(*decoded));
  if (resource->name != input.name)
    return unreadable("its catalog entry contains the resource " + resource->name.value);
  const auto type = value_or(types, resource->type_digest);
  if (!type)
    return unreadable("its type " + resource->type + " is missing from the catalog or unusable");
  Expansion made{std::move(input)};
  made.quarantine = failure.empty() ? decode_quarantine(made.input.quarantine_bytes, *resource)
                                    : QuarantineRecord{QuarantineLevel::outline, failure};
  if (made.quarantine &&
      (made.quarantine->level != QuarantineLevel::expanded || resource->ensure == Ensure::absent)) {
    made.desired = make_quarantine_outline(resource, type, made.input.outputs, records);
  } else {
    const WorkScope scope(WorkKind::expansion, resource->name.value);
    made.desired = make_desired(resource, type, made.input.outputs, types);
  }
  return made;
}

}  // namespace cierzo
