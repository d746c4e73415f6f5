// Read access to the cluster's member list, for code that needs nothing else from the election.
#pragma once
#include "election/membership/members.hpp"

namespace cierzo {

// Main loop only.
class MemberSource {
 public:
  virtual ~MemberSource() = default;

  // Returns the members in force on this host. They may not be committed yet. (rule 23)
  [[nodiscard]] virtual const election::Members& members() const = 0;
};

}  // namespace cierzo
