#include "resources/guest/ssh/channel.hpp"

#include "resources/os/error.hpp"

namespace cierzo {

std::string SshChannel::require_uuid(const InstanceName& name) const {
  const auto uuid = find_uuid_(name);
  if (!uuid) refuse(FailureKind::not_found, "VM " + name.value + " does not exist on this host");
  return *uuid;
}

Outcome SshChannel::ping(const InstanceName& name) {
  if (!guests_.has(name)) return others_.ping(name);
  std::string uuid;
  if (!guarded([&] { uuid = require_uuid(name); }).ok()) return {FailureKind::unreachable, {}};
  // Only a guest agent can freeze the guest, and only it can report that.
  if (Outcome other = others_.ping(name); other.kind == FailureKind::frozen) return other;
  return guarded([&] { guests_.ping(name, uuid); });
}

Outcome SshChannel::start_command(const InstanceName& name, const GuestCommand& command,
                                  GuestHandle& handle) {
  if (!guests_.has(name)) return others_.start_command(name, command, handle);
  return guarded([&] { handle = guests_.start(name, require_uuid(name), command); });
}

GuestProgress SshChannel::command_progress(const InstanceName& name, const GuestHandle& handle) {
  if (!guests_.has(name)) return others_.command_progress(name, handle);
  GuestProgress progress;
  const Outcome outcome = guarded([&] {
    require_uuid(name);
    progress = guests_.progress(name, handle);
  });
  if (!outcome.ok()) progress.outcome = outcome;
  return progress;
}

Outcome SshChannel::set_clock(const InstanceName& name) {
  if (!guests_.has(name)) return others_.set_clock(name);
  return guarded([&] {
    if (const auto uuid = find_uuid_(name)) return guests_.set_clock(name, *uuid);
    refuse(FailureKind::unreachable, "the guest of " + name.value + " did not set its clock");
  });
}

}  // namespace cierzo
