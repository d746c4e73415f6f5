// Runs commands over SSH in guests without a guest agent (`channel: ssh`).
//
// The VM's host keeps the logins in root-only files. They survive a restart of the agent, and the
// leader does not need them:
// - NAME: the address, user and disk ID, then the private key if the manifest gives one.
// - NAME.hostkeys: the host key that each recent disk presented at its first boot.
// - host.key: this host's own private key, created on first use.
//
// A guest is trusted when it has the host key of its disk and reports the UUID of its VM, which is
// unguessable. Both are needed: another system can take over the address, and images may
// be copied with their host keys. Any thread may call, and all waits are bounded.
#pragma once
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "resources/guest/command.hpp"
#include "resources/guest/ssh/session.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

// How guests are reached and recognized. The defaults are those for VMs on this host.
struct SshAccess {
  std::string source{};                                      // SshTarget::source
  std::string uuid_file = "/sys/class/dmi/id/product_uuid";  // In the guest.
};

class SshGuests {
 public:
  explicit SshGuests(std::string directory, SshAccess access = {});
  SshGuests(const SshGuests&) = delete;
  SshGuests& operator=(const SshGuests&) = delete;
  ~SshGuests();

  // Returns the public key that the guest must authorize. Throws Refused.
  [[nodiscard]] std::string public_key(const Ssh& ssh);
  // Records the login of a VM, or that it does not use SSH. Call it before the VM starts on that
  // disk. Throws Refused.
  void prepare(const Instance& instance, const std::string& disk_id);
  // Changes the address of a login, as after a new DHCP lease. It may be empty. Throws Refused.
  void set_address(const InstanceName& name, const std::string& address);
  // Deletes the login and the host keys. Call it when the disk is removed.
  void forget(const InstanceName& name);

  [[nodiscard]] bool has(const InstanceName& name);

  // The operations behind SshChannel, for a guest that has() knows. They throw Refused. `uuid` is
  // that of the guest's VM.
  void ping(const InstanceName& name, const std::string& uuid);
  [[nodiscard]] GuestHandle start(const InstanceName& name, const std::string& uuid,
                                  const GuestCommand& command);
  [[nodiscard]] GuestProgress progress(const InstanceName& name, const GuestHandle& handle);
  void set_clock(const InstanceName& name, const std::string& uuid);
  // Asks the guest to power off, and does not report whether it does.
  void request_power_off(const InstanceName& name, const std::string& uuid);

 private:
  struct Guest;
  [[nodiscard]] std::shared_ptr<Guest> find(const InstanceName& name);
  [[nodiscard]] SshKey own_key();
  void connect(const InstanceName& name, Guest& guest, const std::string& uuid, Until until);
  void verify_uuid(const InstanceName& name, Guest& guest, Until until);
  template <class Call>
  void with_connection(const InstanceName& name, const std::string& uuid, Until until, Call work);

  const std::string directory_;
  const SshAccess access_;
  std::mutex mutex_;
  // A cache of the login files. Null means that the guest does not use SSH.
  std::map<InstanceName, std::shared_ptr<Guest>> guests_;
};

}  // namespace cierzo
