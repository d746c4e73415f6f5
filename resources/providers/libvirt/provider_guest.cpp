// The libvirt provider's access to guests and their consoles.
#include "resources/providers/libvirt/provider.hpp"

namespace cierzo::libvirt {

// ---- Guest

std::optional<DomainFound> LibvirtProvider::find_guest(const Connection& connection,
                                                       const InstanceName& name) {
  auto found = domains_.listed(connection, name.value);
  if (!found) found = find(connection, name);
  if (!found || !found->metadata) return std::nullopt;
  // libvirt would make the call wait until it has cleared the domain away.
  if (processes_.state(found->name) == ProcessState::dead) return std::nullopt;
  return found;
}

Outcome LibvirtProvider::guest_answers(const InstanceName& name) {
  Outcome outcome{FailureKind::unreachable, {}};  // Also where libvirt does not answer.
  (void)guarded([&] {
    const auto connection = link_.get();
    const auto found = find_guest(connection, name);
    if (found && ssh_.has(name)) {
      outcome = guarded([&] { ssh_.answer(name, uuid_of(*found)); });
    } else if (found && libvirt::guest_answers(*found)) {
      outcome = {};
    }
  });
  return outcome;
}

Outcome LibvirtProvider::set_guest_clock(const InstanceName& name) {
  return guarded([&] {
    const auto connection = link_.get();
    const auto found = find_guest(connection, name);
    if (found && ssh_.has(name)) return ssh_.set_clock(name, uuid_of(*found));
    if (found && libvirt::set_guest_clock(*found)) return;
    throw Refused{
        {FailureKind::unreachable, "the guest agent of " + name.value + " did not set it"}};
  });
}

Outcome LibvirtProvider::guest_start(const InstanceName& name, const GuestCommand& command,
                                     GuestHandle& handle) {
  return guarded([&] {
    const auto connection = link_.get();
    const auto found = find_guest(connection, name);
    if (!found) {
      throw Refused{{FailureKind::not_found, "there is no domain " + name.value + " of ours"}};
    }
    handle = ssh_.has(name) ? ssh_.start(name, uuid_of(*found), command)
                            : libvirt::guest_start(link_, connection, *found, command);
  });
}

GuestProgress LibvirtProvider::guest_progress(const InstanceName& name, const GuestHandle& handle) {
  GuestProgress progress;
  const auto outcome = guarded([&] {
    const auto connection = link_.get();
    const auto found = find_guest(connection, name);
    if (!found) {
      throw Refused{{FailureKind::not_found, "there is no domain " + name.value + " of ours"}};
    }
    progress = ssh_.has(name) ? ssh_.progress(name, handle)
                              : libvirt::guest_progress(link_, connection, *found, handle);
  });
  if (!outcome.ok()) progress.outcome = outcome;
  return progress;
}

// ---- Console

ConsoleText LibvirtProvider::console_text(const InstanceName& name,
                                          std::optional<std::uint64_t> from) {
  if (!is_file_name(name.value)) return {{FailureKind::not_found, "no such console"}, {}, 0};
  return read_console(disks_.console_path(name), from);
}

Outcome LibvirtProvider::console_open(const InstanceName& name, bool take) {
  std::string device;
  const auto found = guarded([&] {
    const auto connection = link_.get();
    const auto domain = find_guest(connection, name);
    if (!domain) throw Refused{{FailureKind::not_found, name.value + " has no machine here"}};
    const libvirt::Text xml(virDomainGetXMLDesc(domain->handle.get(), 0));
    if (!xml) refuse_last(connection, "asking for its console");
    device = console_device(xml.get());
    if (device.empty()) {
      throw Refused{{FailureKind::other, "the machine of " + name.value +
                                             " was started without a console that takes keys"}};
    }
  });
  return found.ok() ? consoles_.open(name, device, take) : found;
}

}  // namespace cierzo::libvirt
