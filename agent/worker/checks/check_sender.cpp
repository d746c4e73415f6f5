#include "agent/worker/checks/check_sender.hpp"

namespace cierzo {
namespace {

constexpr Duration boot_mark_deadline = std::chrono::seconds(20);
constexpr Duration boot_mark_interval = std::chrono::seconds(3);  // Longer than that of the polls.

}  // namespace

void CheckSender::send(const InstanceName& name, const RoleCheck& check, Done done) {
  using Kind = Checks::Result::Kind;
  // The monitor is never called back from within its own call.
  const auto reply_with = [this, done = std::move(done)](const Checks::Result& result) {
    executor_.after(Duration::zero(), std::bind_front(done, result));
  };
  const Subject before = find_(name);
  if (probe_ == nullptr || before.local == nullptr || !before.local->vm)
    return reply_with({Kind::unanswered, "its host cannot send checks"});
  const CheckRequest request{name, check.from_host.value(), before.local->current_address(),
                             check.timeout, before.local->vm->ports};
  // The DHCP server may be what has failed.
  if (request.address.empty()) {
    return reply_with({Kind::excused,
                       "it has no address from DHCP. Check the DHCP server, and the guest with: "
                       "agentctl console " +
                           name.value});
  }
  const auto take = [this, request, check, reply_with, interruption = before.interruption,
                     sent = executor_.now()](const CheckReply& reply) {
    ReplyJudge::Circumstances circumstances{
        sent, interruption.empty() ? find_(request.instance).interruption : interruption};
    add_network_facts(request, circumstances);
    reply_with(judge_.judge(request.instance, check, reply, circumstances, executor_.now()));
  };
  probe_->send(request, lifetime_.bind(take));
}

void CheckSender::add_network_facts(const CheckRequest& request,
                                    ReplyJudge::Circumstances& to) const {
  const Time now = executor_.now();
  const std::vector<NetworkState> states = network_.networks(now);
  const LocalInstance* local = find_(request.instance).local;
  const std::vector<Interface> interfaces =
      local && local->vm ? local->vm->metadata.interfaces.all : std::vector<Interface>{};
  const NetworkState& state = state_of_network(states, request.address, interfaces);
  const auto answer = network_.last_answer(request.instance);
  const Interface* declared = main_interface(interfaces);
  for (const BridgePort& port : request.ports) {
    if (to.network.empty() || (declared && port.mac == declared->mac)) to.network = port.bridge;
  }
  to.network_is_suspect = state.suspect || !state.fault.empty();
  to.address_answers = answer && answer->answers;
  to.address_is_contested =
      to.address_answers && network_.reachability(request.instance, now).suspect;
}

void CheckSender::update(const LocalInstance& local) {
  if (!local.vm || !local.watch) return;
  const VmMetadata& metadata = local.vm->metadata;
  const bool booted = local.watch->has_booted();
  if (booted == metadata.booted || !marking_.insert(metadata.instance).second) return;
  offload_call(executor_, metadata.instance.value, boot_mark_deadline, {},
               std::bind_front(&ComputeDriver::mark_booted, &compute_, metadata.instance,
                               metadata.incarnation, booted),
               lifetime_.bind([this, name = metadata.instance](const Outcome&) {
                 executor_.after(boot_mark_interval,
                                 lifetime_.bind([this, name] { marking_.erase(name); }));
               }));
}

}  // namespace cierzo
