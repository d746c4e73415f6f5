// Checks the request of `agentctl selftest`, and creates its job.
#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "agent/leader/upgrade/upgrades.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/ipv4.hpp"

namespace cierzo::api {

void begin_selftest(const Call& call, Leader& leader, const SelftestRequest& request) {
  jobs::Job job = make_user_job(call, leader, jobs::SELFTEST);
  if (!request.request_id().empty())
    job.set_id(sha256_of({call.request.user, "selftest", request.request_id()}).substr(0, 8));
  jobs::Selftest& test = *job.mutable_selftest();
  if (const std::string& name = request.host(); !name.empty()) {
    const ClusterState cluster = leader.cluster();
    const std::vector<HostFacts> members = call.cluster.hosts();
    if (!find_by(members, &HostFacts::name, name))
      return call.answer(not_found("there is no host " + name, suggest_host(name, members)));
    const HostView* host = find_by(cluster.hosts, &HostView::name, name);
    if (host == nullptr) return call.answer(refused(name + " is a witness and runs no VMs", {}));
    test.set_only_host(host->id.value);
  }
  if (const std::string& name = request.repository();
      !name.empty() && !leader.backups().records().repositories.contains(name))
    return call.answer(
        not_found("there is no repository " + name, "see: agentctl backup repo list"));
  const ClusterAddresses addresses = call.cluster.addresses();
  if (const std::string& name = request.network();
      !name.empty() && !find_by(addresses.networks, &NetworkConfig::name, name))
    return call.answer(not_found("there is no network " + name, "see: agentctl network list"));
  if (const std::string& ip = request.ip(); !ip.empty()) {
    const std::string error =
        parse_ipv4(ip) ? address_error(addresses, ip) : "is not an IPv4 address";
    if (!error.empty()) return call.answer(usage(ip + " " + error));
  }
  test.set_repository(request.repository());
  test.set_network(request.network());
  test.set_ip(request.ip());
  submit_job(call, leader, job, [](const JobRow& row) { return to_json(row); });
}

}  // namespace cierzo::api
