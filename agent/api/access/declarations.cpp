#include "agent/api/access/declarations.hpp"

#include "resources/schema/export/validation.hpp"
#include "resources/schema/type_parser.hpp"

namespace cierzo::api {

std::vector<std::string> find_invalid_records(const Declarations& request, const Desired& desired) {
  std::map<std::string, std::shared_ptr<const Type>> types;
  for (const auto& [name, files] : request.types) {
    if (const auto type = read_type(files, name).type)
      types.emplace(type->digest, std::make_shared<const Type>(*type));
  }
  std::vector<std::string> errors;
  for (const Resource& record : request.resources) {
    if (const auto type = value_or(types, record.type_digest, desired.type(record.type_digest)))
      std::ranges::move(find_record_errors(record, *type), std::back_inserter(errors));
  }
  return errors;
}

void record_grants(Declared& made, const OperatorAllowances& allowed) {
  for (std::size_t i = 0; i < made.resources.size(); ++i) {
    ChangeRow& row = made.changes[i];
    if (!update_grants(made.resources[i], allowed) || row.change() != ChangeKind::unchanged)
      continue;
    row.set_change(ChangeKind::changed);
    row.add_details("vm_domain: its grants are renewed");
  }
}

}  // namespace cierzo::api
