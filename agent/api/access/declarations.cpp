#include "agent/api/access/declarations.hpp"

namespace cierzo::api {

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
