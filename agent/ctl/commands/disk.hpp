// The part of `agentctl disk purge` that `agentctl delete --purge` uses too.
#pragma once

#include "agent/ctl/api_client.hpp"

namespace cierzo::ctl {

// Deletes the retained disks of the view, and returns a row for each. If one cannot be deleted, it
// goes on with the others, and then throws Refusal.
api::ApplyAnswer purge_disks(const Context& context, const api::DisksView& view);

}  // namespace cierzo::ctl
