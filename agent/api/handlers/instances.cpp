// The way of a request to the host that has an instance, and back: any agent -> leader -> that
// host. The leader alone knows where it is, and hosts let nobody else into their guests.
//
// What is asked is begun at most once. A host that is asked late, after its leader was told that it
// does not answer, may still begin it: "it may have been done" is what was said.
#include <algorithm>
#include <utility>

#include "agent/api/handlers/status_view.hpp"
#include "agent/api/router.hpp"
#include "agent/proto/json.hpp"
#include "manifests/nearest.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration host_patience = 8s;  // Beyond the time that a command may take: for the way.
constexpr std::size_t asked_max = 256;  // At once.

struct Found {
  std::optional<InstanceStatus> instance;
  std::vector<std::string> names;  // Of all.
};

Found find_instance(const std::vector<ResourceStatus>& status, const InstanceName& name) {
  Found found;
  for (const ResourceStatus& resource : status) {
    for (const InstanceStatus& instance : resource.instances) {
      if (instance.name == name) found.instance = instance;
      found.names.push_back(instance.name.value);
    }
  }
  return found;
}

// Where it runs, or else where its disk and its console have stayed.
std::optional<HostId> host_of(const InstanceStatus& instance, const ClusterState& cluster) {
  if (instance.host) return instance.host;
  std::optional<HostId> found;
  Incarnation newest;
  for (const Observed& seen : cluster.observed) {
    if (seen.name != instance.name || (seen.presence == Presence::absent && !seen.overlay))
      continue;
    if (found && seen.incarnation < newest) continue;
    found = seen.host;
    newest = seen.incarnation;
  }
  return found;
}

}  // namespace

void Requests::guest(Leader& leader, const api::ApiRequest& request, const api::Target& target,
                     const api::Answer& answer) {
  const Found found = find_instance(leader.status(), target.instance);
  const std::string& name = target.instance.value;
  if (!found.instance) {
    const auto near = manifests::nearest(name, found.names);
    return answer(api::not_found(
        "there is no instance " + name,
        near ? "did you mean '" + *near + "'?" : "see their names with: agentctl status"));
  }
  const InstanceState state = found.instance->state;
  const bool must_run = target.route != api::Route::logs;
  const auto where = host_of(*found.instance, leader.cluster());
  if (!where || (must_run && (state == InstanceState::absent || state == InstanceState::paused ||
                              state == InstanceState::unknown))) {
    const std::string& reason = found.instance->reason.text;
    return answer(
        api::refused(name + " is " + to_string(state) + (reason.empty() ? "" : ": " + reason), {},
                     "see: agentctl describe " + name));
  }
  for (const HostFacts& host : hooks_.host_facts()) {
    if (host.id == *where) return ask_host(host, request, target, answer);
  }
  answer(api::refused("the host of " + name + " is none of this site's any more", {}));
}

void Requests::ask_host(const HostFacts& host, const api::ApiRequest& request,
                        const api::Target& target, const api::Answer& answer) {
  const auto leads = hooks_.leader_view();
  if (leads && leads->id() == host.id.value) return hooks_.guest(target, request.body, answer);
  const std::string who = target.instance.value + " is on " + host.name + ", which ";
  if (host.state != HostState::alive) {
    return answer(api::refused(who + "is " + to_string(host.state), {},
                               "see: agentctl describe " + host.name));
  }
  const std::string id = hooks_.fresh_id();
  const Forward message{id, request.method, request.target, request.body, {}, {}, {}};
  if (asked_.size() >= asked_max || !hooks_.send(host.id, message)) {
    return answer(api::refused(who + "cannot be reached now", {}, "try again"));
  }
  asked_[id] = {host.id, answer};
  executor_.after(host_patience + target.wait, [this, id, who] {
    const auto found = asked_.find(id);
    if (found == asked_.end()) return;
    const api::Answer late = std::move(found->second.answer);
    asked_.erase(found);
    late(api::outcome_unknown(who + "has not answered"));
  });
}

}  // namespace cierzo
