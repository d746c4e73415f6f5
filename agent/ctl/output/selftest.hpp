// Formats the report of a self-test. Pure.
#pragma once
#include <string>

#include "agent/proto/api.pb.h"

namespace cierzo::ctl {

// Returns the table by host and step, the failures with their causes, and the count of the writes.
// It is empty if no step has run.
[[nodiscard]] std::string show_selftest(const api::SelftestReport& report, bool color = false);

}  // namespace cierzo::ctl
