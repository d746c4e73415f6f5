#include "resources/providers/libvirt/guest/agent_channel.hpp"

#include <libvirt/libvirt-qemu.h>
#include <libvirt/virterror.h>

#include <chrono>
#include <string>
#include <thread>

#include "resources/domain_xml/inspect.hpp"
#include "resources/guest/qemu_agent_protocol.hpp"
#include "resources/os/host_info.hpp"

namespace cierzo::libvirt {
namespace {

constexpr int ping_seconds = 1, power_off_seconds = 1, start_seconds = 5, status_seconds = 3;
constexpr auto guest_pause_limit = std::chrono::seconds(2);
constexpr auto guest_pause_poll = std::chrono::milliseconds(50);

Text ask(const DomainFound& domain, const std::string& request, int seconds) {
  return Text(virDomainQemuAgentCommand(domain.handle.get(), request.c_str(), seconds, 0));
}

// Attaching or detaching a replica pauses the VM for a moment, which must not fail its commands.
// libvirt refuses a request to a paused VM without sending it, so it is safe to repeat. So is one
// that the guest agent refuses, as it does while a backup has frozen the file systems.
Text ask_despite_pause(const DomainFound& domain, const std::string& request, int seconds) {
  const auto until = std::chrono::steady_clock::now() + guest_pause_limit;
  // No event announces that the file systems are thawed, so this polls.
  for (;; std::this_thread::sleep_for(guest_pause_poll)) {
    Text answer = ask(domain, request, seconds);
    if (answer || std::chrono::steady_clock::now() > until) return answer;
    const Error error = last_error();
    // The agent's refusal has no error code of its own.
    const bool is_frozen = error.text.contains("has been disabled");
    if (error.code != VIR_ERR_OPERATION_INVALID && !is_frozen) return answer;
  }
}

bool agent_responds(const DomainFound& domain) {
  return is_guest_agent_connected(domain) &&
         ask(domain, R"({"execute":"guest-ping"})", ping_seconds) != nullptr;
}

// libvirt rewrites the reply in its own compact form.
FreezeReply read_freeze_reply(const Text& answer) {
  if (!answer) return {.error = last_error().text};
  return {.is_empty = std::string_view(answer.get()) == R"({"return":0})"};
}

// Sends the time explicitly, because the guest's hardware clock also stood still during the pause.
bool set_guest_clock(const DomainFound& domain) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const auto nanoseconds = std::chrono::duration_cast<std::chrono::nanoseconds>(now).count();
  return ask(domain, set_time_request(nanoseconds), start_seconds) != nullptr;
}

}  // namespace

// The agent responds only on failure. virDomainShutdownFlags would wait up to a minute for the
// guest to stop.
void request_power_off(const DomainFound& domain) {
  (void)ask(domain, R"({"execute":"guest-shutdown","arguments":{"mode":"powerdown"}})",
            power_off_seconds);
}

// virDomainInterfaceAddresses has no timeout.
std::optional<ClaimedAddresses> list_guest_addresses(const DomainFound& domain) {
  const Text answer = ask(domain, R"({"execute":"guest-network-get-interfaces"})", status_seconds);
  return answer ? read_interface_addresses(answer.get()) : std::nullopt;
}

// The guest agent has no command for this figure. Reading a file starts no process in the guest.
std::optional<double> read_guest_memory(const DomainFound& domain) {
  const Text opened = ask(domain, file_open_request("/proc/meminfo"), status_seconds);
  const auto handle = opened ? read_file_handle(opened.get()) : std::nullopt;
  if (!handle) return std::nullopt;
  const Text content = ask(domain, file_read_request(*handle), status_seconds);
  (void)ask(domain, file_close_request(*handle), status_seconds);
  return content ? read_used_memory(content.get()) : std::nullopt;
}

bool is_guest_agent_connected(const DomainFound& domain) {
  const Text xml(virDomainGetXMLDesc(domain.handle.get(), 0));
  return !xml || guest_agent_connected(xml.get());
}

std::optional<bool> is_guest_frozen(const DomainFound& domain) {
  const Text answer = ask(domain, R"({"execute":"guest-fsfreeze-status"})", status_seconds);
  if (!answer) return std::nullopt;
  return std::string_view(answer.get()).find("\"frozen\"") != std::string_view::npos;
}

std::string frozen_guest_error(const InstanceName& name) {
  return "the guest's file systems are frozen, so it cannot write. Unless a backup is starting, "
         "thaw them on its host: virsh domfsthaw " +
         name.value;
}

// virDomainFSFreeze and virDomainFSThaw have no timeout.
FreezeReply freeze_guest(const DomainFound& domain, std::chrono::seconds limit) {
  return read_freeze_reply(
      ask(domain, R"({"execute":"guest-fsfreeze-freeze"})", static_cast<int>(limit.count())));
}

FreezeReply thaw_guest(const DomainFound& domain, std::chrono::seconds limit) {
  return read_freeze_reply(ask_despite_pause(domain, R"({"execute":"guest-fsfreeze-thaw"})",
                                             static_cast<int>(limit.count())));
}

DomainFound AgentChannel::require_guest(const InstanceName& name) {
  hypervisor_.frozen_guests.require_no_freeze(name);
  auto found = reach_ == Reach::instances ? hypervisor_.find_guest(name) : hypervisor_.find(name);
  if (!found) refuse(FailureKind::not_found, "VM " + name.value + " does not exist on this host");
  return std::move(*found);
}

Outcome AgentChannel::ping(const InstanceName& name) {
  Outcome outcome{FailureKind::unreachable, {}};  // Also if libvirtd is unreachable.
  (void)guarded([&] {
    const DomainFound domain = require_guest(name);
    if (!agent_responds(domain)) return;
    outcome = {};
    if (is_guest_frozen(domain) == true) outcome = {FailureKind::frozen, frozen_guest_error(name)};
  });
  return outcome;
}

Outcome AgentChannel::start_command(const InstanceName& name, const GuestCommand& command,
                                    GuestHandle& handle) {
  return guarded([&] {
    const DomainFound domain = require_guest(name);
    if (const auto error = command_error(command)) refuse(*error);
    const std::string token = random_hex(command_token_digits);
    const auto answer = ask_despite_pause(domain, exec_request(command, token), start_seconds);
    if (!answer)
      hypervisor_.throw_last_libvirt_error(domain.connection, "starting a command in the guest");
    const auto pid = read_exec(answer.get());
    if (!pid) refuse("the guest agent sent an invalid response");
    handle = {*pid, token, command.log.empty(), command.separate_streams, command.secrets};
  });
}

GuestProgress AgentChannel::command_progress(const InstanceName& name, const GuestHandle& handle) {
  GuestProgress progress;
  const auto outcome = guarded([&] {
    const DomainFound domain = require_guest(name);
    const auto answer = ask_despite_pause(domain, status_request(handle.pid), status_seconds);
    if (!answer) {
      Outcome failure = outcome_of(hypervisor_.link, domain.connection, last_error(),
                                   "polling a command in the guest");
      // If the agent still responds to a ping, it does not know the command, because the guest has
      // rebooted. This avoids parsing its error text.
      if (failure.kind == FailureKind::other) {
        failure.kind = agent_responds(domain) ? FailureKind::not_found : FailureKind::unreachable;
      }
      throw Refused{failure};
    }
    const auto status = read_status(answer.get());
    if (!status) refuse("the guest agent sent an invalid response");
    progress = progress_of(*status, handle);
  });
  if (!outcome.ok()) progress.outcome = outcome;
  return progress;
}

Outcome AgentChannel::set_clock(const InstanceName& name) {
  return guarded([&] {
    const auto found = hypervisor_.find_guest(name);
    if (found && !is_freezing(name) && set_guest_clock(*found)) return;
    refuse(FailureKind::unreachable, "the guest of " + name.value + " did not set its clock");
  });
}

}  // namespace cierzo::libvirt
