#include "tests/simulation/cluster/cloud/fake_cloud.hpp"

#include <algorithm>
#include <utility>

#include "resources/cloud/user_data.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;
using VmState = CloudInstance::State;

constexpr Duration pending_time = 5s, shutdown_time = 5s, listed_after_end = 1h;

FakeConfig cloud_guests() {
  FakeConfig config;
  config.boot = 5s;
  return config;
}

}  // namespace

FakeCloud::FakeCloud(std::uint64_t seed, std::function<Time()> now,
                     std::function<void(std::string)> fail)
    : random_(seed), now_(std::move(now)), fail_(std::move(fail)), guests_(cloud_guests(), now_) {}

CloudDrivers FakeCloud::drivers() {
  const auto make_key = [this] {
    const std::string number = std::to_string(++numbers_);
    return CloudKey{"private-key-" + number, "public-key-" + number};
  };
  return {{{"ec2", this}, {"openstack", &nova}}, make_key, make_key};
}

FakeCloud::Gateway& FakeCloud::add_gateway(HostId host) {
  return *gateways_.emplace_back(std::make_unique<Gateway>(*this, host));
}

// ---- The cloud

void FakeCloud::halt(Vm& vm, const std::string& reason) {
  if (vm.halted) return;
  vm.halted = now_();
  if (!vm.is_server()) vm.deleted = vm.halted;
  vm.seen.state = VmState::halted;
  vm.seen.reason = reason;
  if (guest_tokens_[vm.name()] == vm.request.token) guests_.crash(vm.name());
}

void FakeCloud::advance() {
  const Time now = now_();
  for (auto& [due, call] : std::exchange(late_, {})) {
    if (due <= now) (void)call();
    if (due > now) late_.emplace_back(due, std::move(call));
  }
  for (Vm& vm : vms_) {
    for (const auto& gateway : gateways_) {
      const auto& peers = gateway->peers;
      if (peers.empty() || faults.tunnel_blocked) continue;
      if (std::ranges::count(peers, vm.request.token, &GatewayPeer::launch_id) > 0)
        vm.contact = now;
    }
    if (vm.seen.state == VmState::pending && now >= vm.launched + pending_time &&
        (!vm.is_server() || nova.build(vm))) {
      vm.seen.state = VmState::running;
      vm.seen.endpoint = "203.0.113." + vm.seen.id.substr(2);
    }
    if (faults.self_terminates && !vm.foreign && vm.seen.state == VmState::running &&
        now >= vm.contact + timeout_) {
      halt(vm, vm.is_server() ? "SHUTOFF" : "Client.InstanceInitiatedShutdown");
    }
    if (vm.deleted && now >= *vm.deleted + shutdown_time && vm.seen.state != VmState::terminated) {
      vm.seen.state = VmState::terminated;
      if (vm.is_server()) nova.unbind(vm.port);
    }
  }
}

std::optional<CloudReply> FakeCloud::refusal(const std::string& action, const CloudFaults& with) {
  advance();
  if (with.unreachable) return CloudReply{CloudError::refused, "the endpoint is unreachable"};
  if (with.denied.contains(action)) return CloudReply{CloudError::refused, action + " is denied"};
  if (random_.chance(with.throttling)) return CloudReply{CloudError::throttled, "too many calls"};
  return std::nullopt;
}

CloudReply FakeCloud::deliver(CloudReply reply, const CloudFaults& with) {
  if (random_.chance(with.lost_replies)) return {CloudError::unknown, "no reply"};
  return reply;
}

void FakeCloud::delay(std::function<CloudReply()> call, const CloudFaults& with) {
  may_overlap = true;
  late_.emplace_back(now_() + with.lateness.value_or(random_.between(1s, 60s)), std::move(call));
}

void FakeCloud::check_is_first(const LaunchRequest& request, bool is_server) {
  for (const Vm& vm : vms_) {
    if (may_overlap || vm.halted || vm.is_server() != is_server) continue;
    if (vm.name().value != request.tags.at("Name")) continue;
    // A server that runs has a reason only if its deletion has failed.
    // (rule 26.13: abandoned launches)
    if (is_server && !vm.seen.reason.empty() && now_() >= vm.launched + 60s) continue;
    fail_("rule 26: " + vm.name().value + " was launched while " + vm.seen.id + " exists");
  }
}

FakeCloud::Vm& FakeCloud::add_vm(const LaunchRequest& request) {
  const Time now = now_();
  const CloudInstance seen{"i-" + std::to_string(vms_.size() + 1), VmState::pending,
                           request.tags.at(owner_tag), request.tags.at(launch_tag),
                           "zone-of-" + request.placement};
  return vms_.emplace_back(Vm{seen, request, now, now + faults.invisible, now});
}

CloudReply FakeCloud::run_instance(const LaunchRequest& request) {
  for (const Vm& vm : vms_) {
    if (vm.request.token != request.token) continue;
    if (vm.request != request) fail_("rule 26: a launch was repeated with other parameters");
    if (vm.seen.state == VmState::terminated) return {CloudError::terminated, "it is terminated"};
    return {CloudError::none, {}, {vm.seen}};
  }
  if (request.user_data.size() > cloud_user_data_max) return {CloudError::refused, "too much data"};
  if (!request.image.starts_with("ami-")) return {CloudError::refused, "no image " + request.image};
  if (faults.full.contains(request.type) || faults.full.contains(request.placement) ||
      random_.chance(faults.no_capacity)) {
    return {CloudError::no_capacity,
            "no capacity for " + request.type + " in " + request.placement};
  }
  check_is_first(request, false);
  return {CloudError::none, {}, {add_vm(request).seen}};
}

CloudReply FakeCloud::verify(const Cloud& cloud, const std::string&) {
  if (cloud.credentials.at("secret_access_key") == "wrong")
    return {CloudError::refused, "the key is not valid"};
  return refusal("list", faults).value_or(CloudReply{});
}

CloudReply FakeCloud::launch(const Cloud& cloud, const LaunchRequest& request) {
  timeout_ = cloud.timeout;
  if (auto refused = refusal("launch", faults)) return *refused;
  if (!random_.chance(faults.late_calls)) return deliver(run_instance(request), faults);
  delay([this, request] { return run_instance(request); }, faults);
  return {CloudError::unknown, "no reply"};
}

// It ignores the filter, so that the sweep has to check the tag itself.
CloudReply FakeCloud::list(const Cloud&, const std::string& owner) {
  owner_ = owner;
  if (auto refused = refusal("list", faults)) return *refused;
  CloudReply reply;
  for (const Vm& vm : vms_) {
    const bool is_purged = vm.halted && now_() >= *vm.halted + listed_after_end;
    if (now_() >= vm.listed_from && !is_purged && !vm.is_server())
      reply.instances.push_back(vm.seen);
  }
  return deliver(std::move(reply), faults);
}

CloudReply FakeCloud::terminate(const Cloud&, const std::string& id) {
  if (auto refused = refusal("terminate", faults)) return *refused;
  const auto vm =
      std::ranges::find(vms_, id, [](const Vm& candidate) { return candidate.seen.id; });
  if (vm == vms_.end() || now_() < vm->listed_from) return {CloudError::unknown, "not found"};
  if (vm->foreign) fail_("rule 26: the foreign instance " + id + " was terminated");
  halt(*vm, "Client.UserInitiatedShutdown");
  return deliver({CloudError::none, {}, {vm->seen}}, faults);
}

void FakeCloud::interrupt(const InstanceName& name) {
  for (Vm& vm : vms_) {
    if (vm.name() != name || vm.deleted) continue;
    halt(vm, "Server.SpotInstanceTermination");
    if (vm.is_server()) vm.deleted = now_() - shutdown_time;  // No listing sees it go.
  }
}

void FakeCloud::announce_interruption(const InstanceName& name) {
  for (Vm& vm : vms_) {
    if (vm.name() == name && !vm.is_server()) vm.seen.interrupted = true;
  }
}

void FakeCloud::power_off(const InstanceName& name) {
  for (Vm& vm : vms_) {
    if (vm.name() == name) halt(vm, "SHUTOFF");
  }
}

void FakeCloud::readdress(const InstanceName& name) {
  for (Vm& vm : vms_) {
    if (vm.name() == name) vm.seen.endpoint = "198.51.100." + vm.seen.id.substr(2);
  }
}

FakeCloud::Vm& FakeCloud::add_stray(bool ours) {
  LaunchRequest request;
  request.token = "stray-" + std::to_string(++numbers_);
  request.type = "small";
  request.tags = {
      {"Name", request.token}, {owner_tag, ours ? owner_ : "another"}, {launch_tag, request.token}};
  add_vm(request).foreign = !ours;
  return vms_.back();
}

// ---- Inspection

void FakeCloud::check(const std::function<bool(HostId)>& counts,
                      const std::function<bool(const InstanceName&)>& runs_on_host) {
  advance();
  int forwarding = 0;
  for (const auto& gateway : gateways_) {
    if (gateway->peers.empty() || !counts(gateway->host)) continue;
    if (++forwarding == 2) fail_("rule 27: two hosts are the gateway");
    for (const GatewayPeer& peer : gateway->peers) {
      const auto has_its_keys = [&](const Vm& vm) {
        return vm.request.token == peer.launch_id && !vm.halted;
      };
      if (std::ranges::count_if(vms_, has_its_keys) > 1)
        fail_("rule 26.10: a duplicate of " + peer.instance.value + " can use its address");
      if (!runs_on_host(peer.instance)) continue;
      fail_("rule 27: " + peer.instance.value + " runs on a host and is connected in the cloud");
    }
  }
}

std::vector<FakeCloud::Vm> FakeCloud::billed() {
  advance();
  std::vector<Vm> found;
  for (const Vm& vm : vms_) {
    if (!vm.foreign && vm.seen.state != VmState::terminated) found.push_back(vm);
  }
  return found;
}

std::string FakeCloud::describe() {
  advance();
  std::string text;
  for (const Vm& vm : vms_) {
    if (vm.seen.state == VmState::terminated) continue;
    text += " " + vm.name().value + " (" + vm.seen.id + ", " + vm.request.type +
            (vm.is_server() ? ", " + vm.port : "") +
            (vm.deleted  ? ", shutting down)"
             : vm.halted ? ", " + vm.seen.reason + ")"
                         : ")");
  }
  text = "  cloud:" + (text.empty() ? " nothing" : text) + "\n";
  if (const std::string ports = nova.unused_ports(false); !ports.empty())
    text += "  unused:" + ports + "\n";
  for (const auto& gateway : gateways_) {
    if (gateway->pid == 0) continue;
    text += "  gateway on node" + std::to_string(gateway->host.value) + ":";
    for (const GatewayPeer& peer : gateway->peers) text += " " + peer.instance.value;
    text += gateway->peers.empty() ? " no peers\n" : "\n";
  }
  return text;
}

// ---- The gateway

Outcome FakeCloud::Gateway::open(GatewayProcess& process) {
  if (agent_ended || cloud_.without_wireguard.contains(host)) {
    return {FailureKind::other, "the program wg is missing"};
  }
  if (pid == 0) pid = ++cloud_.numbers_;
  process = {pid, 0};
  return {};
}

Outcome FakeCloud::Gateway::connect(const SetGateway& settings) {
  if (pid == 0) return {FailureKind::other, "the gateway's process has ended"};
  cloud_.advance();
  peers = settings.peers;
  return {};
}

void FakeCloud::Gateway::close() {
  if (!peers.empty()) cloud_.advance();
  pid = 0;
  peers.clear();
}

// A guest begins to boot when it is first reached.
Outcome FakeCloud::Gateway::reach(const InstanceName& name) {
  const auto peer = std::ranges::find(peers, name, &GatewayPeer::instance);
  const auto is_its = [&](const Vm& vm) {
    return vm.request.token == peer->launch_id && vm.seen.endpoint == peer->endpoint && !vm.halted;
  };
  if (peer == peers.end() || cloud_.faults.tunnel_blocked ||
      std::ranges::none_of(cloud_.vms_, is_its)) {
    return {FailureKind::unreachable, "no route to " + name.value};
  }
  if (std::exchange(cloud_.guest_tokens_[name], peer->launch_id) == peer->launch_id) return {};
  StartVm start;
  start.instance.name = name;
  start.instance.image = "mini.qcow2";
  start.instance.disk = cierzo::Disk::shared;
  start.incarnation = peer->incarnation;
  cloud_.guests_.crash(name);
  const Outcome created = cloud_.guests_.create(start);
  return created.ok() ? cloud_.guests_.run(name, start.incarnation) : created;
}

Outcome FakeCloud::Gateway::ping(const InstanceName& name) {
  const Outcome reached = reach(name);
  return reached.ok() ? cloud_.guests_.ping(name) : reached;
}

Outcome FakeCloud::Gateway::start_command(const InstanceName& name, const GuestCommand& command,
                                          GuestHandle& handle) {
  const Outcome reached = reach(name);
  return reached.ok() ? cloud_.guests_.start_command(name, command, handle) : reached;
}

GuestProgress FakeCloud::Gateway::command_progress(const InstanceName& name,
                                                   const GuestHandle& handle) {
  GuestProgress progress;
  progress.outcome = reach(name);
  return progress.outcome.ok() ? cloud_.guests_.command_progress(name, handle) : progress;
}

}  // namespace cierzo::simulation
