#include "tests/support/source_path.hpp"

namespace cierzo {

std::string source_path(const std::string& relative) {
  return relative.empty() ? CIERZO_SOURCE_DIR : CIERZO_SOURCE_DIR "/" + relative;
}

}  // namespace cierzo
