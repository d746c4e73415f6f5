#include "resources/model/storage/replication.hpp"

#include <cstdlib>

namespace cierzo {

std::string_view to_string(ReplicationState state) {
  switch (state) {
    case ReplicationState::none:
      return "none";
    case ReplicationState::degraded:
      return "degraded";
    case ReplicationState::syncing:
      return "syncing";
    case ReplicationState::in_sync:
      return "in_sync";
    case ReplicationState::promoting:
      return "promoting";
  }
  std::abort();
}

}  // namespace cierzo
