// Takes each API request to the host that serves its route and calls the handler there.
// route_table.hpp has the routes. Main loop only.
//
//   agentctl -> HTTP server -> Router -> handler
//                              Router -> LeaderForwarder -> Router of the leader -> handler
//                                        (and from there to the Router of an instance's host)
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "agent/api/access/audit.hpp"
#include "agent/api/call.hpp"
#include "agent/api/containment.hpp"
#include "agent/api/leader_forwarder.hpp"
#include "agent/api/openapi/conformance.hpp"

namespace cierzo::api {

class Router {
 public:
  Router(const Dependencies& dependencies, PeerSender& peers)
      : deps_(dependencies),
        forwarder_(dependencies, peers),
        auditor_(dependencies.executor, dependencies.audit) {
    deps_.containment = &containment_;
  }

  // Serves a request from the HTTP server, which has checked the client's role.
  void handle(const ApiRequest& request, const Answer& answer);

  // Serves a request from another agent, at most once. It is refused unless this host leads, or
  // the sender is the leader and the request is about an instance on this host.
  void forwarded(HostId from, const Forward& forward);
  void forward_answered(HostId from, const ForwardAnswer& part) {
    forwarder_.receive_response(from, part);
  }

  // Sends pending reads to the new leader. Pending changes end with an unknown outcome.
  // (rule 10: leader lease check)
  void leader_changed() { forwarder_.leader_changed(); }

  // Makes a route, such as "GET /v1/jobs/{job}", answer with status 500 instead of running its
  // handler on this host. Requests that another host serves are still forwarded.
  void suspend(std::string route, Duration time) {
    containment_.suspend(route, deps_.executor.now() + time);
  }
  // Returns what a Call needs.
  [[nodiscard]] const Dependencies& dependencies() const { return deps_; }

  // Returns the number of requests that wait for the leader.
  [[nodiscard]] std::size_t waiting() const { return forwarder_.pending(); }

  // Asks the leader to record this host as stopped, for a graceful stop.
  // (rule 14: lost and stopped hosts)
  enum class Hold { recorded, refused, unknown };  // `unknown`: the record may have been stored.
  void hold_self(std::function<void(Hold)> done);

 private:
  void begin(Call call, Time give_up);
  // Finds the leader, waiting for one until `give_up`.
  void route(const Call& call, Time give_up);
  void retry(const Call& call, Time give_up);
  void forward_to(HostId leader, const Call& call, Time give_up);
  void begin_forwarded(const Call& call, const Forward& forward);
  void serve_on_leader(Call call, Leader& leader);
  void dispatch_on_leader(const Call& call, Leader& leader);
  [[nodiscard]] bool must_wait(const Call& call) const;
  // Notes a forwarded request. Returns false if it has arrived before.
  [[nodiscard]] bool remember(HostId from, const std::string& id);
  [[nodiscard]] std::optional<HostId> leader_elsewhere() const;

  Containment containment_;
  Dependencies deps_;
  LeaderForwarder forwarder_;
  Auditor auditor_;
  ResponseChecker checker_;
  Time rests_until_{};  // After a slow handler, the main loop gets as much time for its other work.
  std::set<std::pair<HostId, std::string>> seen_;
  std::deque<std::pair<HostId, std::string>> seen_order_;
};

}  // namespace cierzo::api
