#include "agent/api/call.hpp"

#include "agent/proto/api.pb.h"

namespace cierzo::api {

bool read_empty_body(const Call& call) {
  return read_body<EmptyRequest>(call, Body::optional).has_value();
}

}  // namespace cierzo::api
