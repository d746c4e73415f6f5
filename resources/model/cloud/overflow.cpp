#include "resources/model/cloud/overflow.hpp"

#include "manifests/join.hpp"

namespace cierzo {

std::string to_string(const Overflow& overflow) {
  return "up to " + std::to_string(overflow.max) + (overflow.spot ? " spot" : "") +
         (overflow.max == 1 ? " instance " : " instances ") + (overflow.only ? "only " : "") +
         "in cloud " + overflow.cloud + ", image " + overflow.image +
         (overflow.types.size() == 1 ? ", type " : ", types ") +
         manifests::join(overflow.types, ", ");
}

}  // namespace cierzo
