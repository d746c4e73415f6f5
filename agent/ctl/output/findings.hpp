// Formats the result of `agentctl doctor`. Pure.
#pragma once
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {

// Shows each finding with its fix, and then a summary line.
[[nodiscard]] std::string show_findings(const api::DoctorView& view, const Style& style);

}  // namespace cierzo::ctl
