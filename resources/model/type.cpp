#include "resources/model/type.hpp"

#include <algorithm>

namespace cierzo {

const RoleType* Type::role(const RoleName& wanted) const {
  const auto found = std::ranges::find(roles, wanted, &RoleType::name);
  return found == roles.end() ? nullptr : &*found;
}

}  // namespace cierzo
