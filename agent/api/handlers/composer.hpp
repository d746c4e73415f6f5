// Admits declarations that depend on the state of the cluster, such as on its free addresses.
#pragma once
#include <functional>

#include "agent/api/child.hpp"

namespace cierzo::api {

// Returns the verdict of /v1/apply, or for a dry run that of /v1/plan.
using JudgeDeclarations = std::function<Verdict(Declarations)>;

// The state of one admission.
struct AdmissionState {
  ClusterState& cluster;
  const ClusterAddresses& addresses;
  const Desired& desired;
  const election::Catalog& catalog;
  const std::vector<DesiredResource>& admitted;  // Empty until the declarations are judged.
};

// Makes the declarations, has them judged at most once, and may replace the response. It runs like
// a Decide, and on the state that the admission then uses. It runs again if a resource changes
// meanwhile, so no concurrent request can take what it has chosen.
using Composer = std::function<Verdict(const AdmissionState&, const JudgeDeclarations&)>;

// Main loop only. It is defined in apply.cpp.
void admit_composed(const Call& call, Composer compose, bool dry_run, Time give_up);

}  // namespace cierzo::api
