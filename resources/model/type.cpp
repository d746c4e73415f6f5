#include "resources/model/type.hpp"

#include <algorithm>

namespace cierzo {

bool Type::starts_after(std::vector<RoleName> later, const std::vector<RoleName>& earlier) const {
  for (std::size_t i = 0; i < later.size(); ++i) {
    const RoleType* found = role(later[i]);
    if (found == nullptr) continue;
    for (const RoleName& needed : found->after) {
      if (std::ranges::count(earlier, needed) > 0) return true;
      if (std::ranges::count(later, needed) == 0) later.push_back(needed);
    }
  }
  return false;
}

}  // namespace cierzo
