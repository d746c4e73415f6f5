// Commands in guests that have an sshd and no guest agent: `channel: ssh`.
//
// How to get into a guest is known to the host that runs it, in files that root alone may read, so
// an agent that is restarted goes on, and no leader needs to know it:
//
//   NAME            address, user and disk; then the private key, where the manifest gives one
//   NAME.hostkeys   the host key that each of its last disks has shown at its first boot
//   host.key        this host's own private key, made when it is first needed
//
// A guest is believed when it has the host key of its disk, and says that it is the machine that
// its domain is (the UUID that the hypervisor gives it, made with secret()): addresses are taken
// over by replacements, or by whoever answers first, and images may be copied with their host keys.
// Any thread; all waiting is bounded.
#pragma once
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "resources/guest/command.hpp"
#include "resources/guest/ssh/session.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

class SshGuests {
 public:
  explicit SshGuests(std::string folder);
  SshGuests(const SshGuests&) = delete;
  SshGuests& operator=(const SshGuests&) = delete;
  ~SshGuests();

  // The public key that the guest has to let in. Throws Refused.
  [[nodiscard]] std::string public_key(const Ssh& ssh);
  // For the UUID of their domains, which a guest proves with who it is. The same for ever, and
  // nobody else's. Throws Refused.
  [[nodiscard]] std::string secret();
  // To be called before its domain is started, on the disk of that id: notes how to get into it, or
  // that it is not by ssh. Throws Refused.
  void prepare(const Instance& instance, const std::string& disk_id);
  // Its disk is removed.
  void forget(const InstanceName& name);

  [[nodiscard]] bool has(const InstanceName& name);

  // The operations behind SshChannel, for a guest that has() knows. They throw Refused. `machine`
  // is the UUID of the guest's VM.
  void answer(const InstanceName& name, const std::string& machine);
  [[nodiscard]] GuestHandle start(const InstanceName& name, const std::string& machine,
                                  const GuestCommand& command);
  [[nodiscard]] GuestProgress progress(const InstanceName& name, const GuestHandle& handle);
  void set_clock(const InstanceName& name, const std::string& machine);
  // Does not say whether it heard.
  void request_power_off(const InstanceName& name, const std::string& machine);

 private:
  struct Guest;
  [[nodiscard]] std::shared_ptr<Guest> find(const InstanceName& name);
  [[nodiscard]] SshKey own_key();
  void connect(const InstanceName& name, Guest& guest, const std::string& machine, Until until);
  void prove(const InstanceName& name, Guest& guest, Until until);
  template <class Call>
  void with(const InstanceName& name, const std::string& machine, Until until, Call work);

  const std::string folder_;
  std::mutex mutex_;
  // As far as they were asked for; null: it is got into otherwise.
  std::map<InstanceName, std::shared_ptr<Guest>> guests_;
};

}  // namespace cierzo
