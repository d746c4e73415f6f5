#include "agent/cluster/quorum_forecast.hpp"

#include <vector>

#include "manifests/join.hpp"

namespace cierzo {

std::string describe_absence(const std::string& name, HostState state, bool is_stopping) {
  if (state != HostState::online) return name + " is " + to_string(state);
  return is_stopping ? name + " is shutting down" : "";
}

std::string predict_quorum_loss(const election::Members& members, const Absences& absences,
                                const std::set<HostId>& leaving) {
  const auto stays = [&](HostId id) {
    return !leaving.contains(id) && value_or(absences, id).empty();
  };
  if (members.has_quorum(stays)) return {};
  std::vector<std::string> causes;
  for (const HostId voter : members.voters()) {
    if (!stays(voter) && !leaving.contains(voter)) causes.push_back(absences.at(voter));
  }
  const std::string loss =
      "the cluster would lose quorum without " +
      manifests::join(leaving, " and ", [&](HostId id) { return members.name(id); });
  if (!causes.empty()) return loss + ", because " + manifests::join(causes, " and ");
  return loss +
         (members.voters().size() < 3 ? "; it needs three voters, such as with a witness" : "");
}

}  // namespace cierzo
