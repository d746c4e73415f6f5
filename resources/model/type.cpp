#include "resources/model/type.hpp"

#include <algorithm>

namespace cierzo {

const RoleType* Type::role(const RoleName& wanted) const {
  const auto found = std::find_if(roles.begin(), roles.end(),
                                  [&](const RoleType& role) { return role.name == wanted; });
  return found == roles.end() ? nullptr : &*found;
}

}  // namespace cierzo
