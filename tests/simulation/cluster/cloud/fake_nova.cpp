// The OpenStack half of FakeCloud.
#include <utility>

#include "tests/simulation/cluster/cloud/fake_cloud.hpp"

namespace cierzo::simulation {

// One HTTP request that changes something.
CloudReply FakeCloud::Nova::send(const std::function<CloudReply()>& request) {
  Random& random = cloud_.random_;
  if (random.chance(faults.lost_requests)) return {CloudError::unknown, "no reply"};
  if (random.chance(faults.late_calls)) {
    cloud_.delay(request, faults);
    return {CloudError::unknown, "no reply"};
  }
  if (random.chance(faults.repeated_calls)) (void)request();
  return cloud_.deliver(request(), faults);
}

std::string FakeCloud::Nova::add_port(const LaunchRequest& request) {
  const std::string id = "port-" + std::to_string(++port_count_);
  ports_[id] = {"port", id, request.tags.at(owner_tag), request.tags.at(launch_tag)};
  return id;
}

// The port is checked here, but bound only by the build, so two requests can both be accepted.
CloudReply FakeCloud::Nova::create_server(const LaunchRequest& request, const std::string& port) {
  if (!ports_.contains(port) || ports_.at(port).in_use)
    return {CloudError::refused, port + " is missing or in use"};
  Vm& vm = cloud_.add_vm(request);
  vm.port = port;
  return {CloudError::none, {}, {vm.seen}};
}

// Like Nova, it does not ask which server holds the port.
void FakeCloud::Nova::unbind(const std::string& port) {
  if (ports_.contains(port)) ports_.at(port).in_use = false;
  for (Vm& vm : cloud_.vms_) {
    if (vm.port == port) vm.seen.endpoint.clear();
  }
}

bool FakeCloud::Nova::build(Vm& vm) {
  if (faults.stuck_builds) return false;
  Random& random = cloud_.random_;
  vm.seen.lacked_capacity =
      faults.full.contains(vm.request.type) || random.chance(faults.no_capacity);
  if (vm.seen.lacked_capacity || !ports_.contains(vm.port) || random.chance(faults.failed_builds)) {
    cloud_.halt(vm, vm.seen.lacked_capacity ? "ERROR: no valid host" : "ERROR");
    return false;
  }
  ports_.at(vm.port).in_use = true;  // In the worst case, a duplicate runs as well.
  return true;
}

CloudReply FakeCloud::Nova::verify(const Cloud&, const std::string&) {
  return cloud_.refusal("list", faults).value_or(CloudReply{});
}

CloudReply FakeCloud::Nova::launch(const Cloud& cloud, const LaunchRequest& request) {
  cloud_.timeout_ = cloud.timeout;
  if (sent_.contains(request.token)) cloud_.fail_("rule 26.9: a launch was sent twice");
  if (auto refused = cloud_.refusal("launch", faults)) return *refused;
  if (request.image == "missing") return {CloudError::refused, "no image " + request.image};
  const std::string port = add_port(request);
  if (cloud_.random_.chance(faults.lost_ports))
    return {CloudError::refused, "no reply for the port"};
  if (auto refused = cloud_.refusal("launch", faults)) return *refused;
  sent_.insert(request.token);
  cloud_.check_is_first(request, true);
  return send([this, request, port] { return create_server(request, port); });
}

// It ignores the filter, so that the sweep has to check the tag itself.
CloudReply FakeCloud::Nova::list(const Cloud&, const std::string& owner) {
  cloud_.owner_ = owner;
  if (auto refused = cloud_.refusal("list", faults)) return *refused;
  CloudReply reply;
  for (const Vm& vm : cloud_.vms_) {
    if (vm.is_server() && vm.seen.state != CloudInstance::State::terminated)
      reply.instances.push_back(vm.seen);
  }
  for (const auto& [id, port] : ports_) reply.attachments.push_back(port);
  return cloud_.deliver(std::move(reply), faults);
}

CloudReply FakeCloud::Nova::terminate(const Cloud&, const std::string& id) {
  for (Vm& vm : cloud_.vms_) {
    if (vm.seen.id == id && !vm.halted) vm.seen.reason = "its deletion was requested";
  }
  if (auto refused = cloud_.refusal("terminate", faults)) return *refused;
  return send([this, id] {
    for (Vm& vm : cloud_.vms_) {
      if (vm.seen.id != id || vm.deleted) continue;
      if (vm.foreign) cloud_.fail_("rule 26.6: the foreign server " + id + " was deleted");
      cloud_.halt(vm, "deleting");
      if (!cloud_.random_.chance(faults.failed_deletions)) vm.deleted = cloud_.now_();
    }
    return CloudReply{};
  });
}

CloudReply FakeCloud::Nova::release(const Cloud&, const CloudAttachment& port) {
  if (port.owner != cloud_.owner_ || port.in_use)
    cloud_.fail_("rule 26.11: " + port.id + " was deleted, but is foreign or in use");
  if (auto refused = cloud_.refusal("release", faults)) return *refused;
  return send([this, id = port.id] {
    unbind(id);
    ports_.erase(id);
    return CloudReply{};
  });
}

void FakeCloud::Nova::add_stray(bool ours) {
  Vm& vm = cloud_.add_stray(ours);
  vm.port = add_port(vm.request);
  (void)add_port(vm.request);
}

std::string FakeCloud::Nova::unused_ports(bool only_ours) const {
  std::string text;
  for (const auto& [id, port] : ports_) {
    if (!port.in_use && (!only_ours || port.owner == cloud_.owner_)) text += " " + id;
  }
  return text;
}

}  // namespace cierzo::simulation
