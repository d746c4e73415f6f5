// Finds the VMs that may be using an IP or a MAC address. The admission keeps the declared
// addresses apart, but a VM keeps its former ones until it has stopped or has been given new ones.
// Pure. (rule 40: exclusive addresses)
#pragma once
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>

#include "resources/model/state_index.hpp"

namespace cierzo {

// Returns the static IP addresses and the MAC addresses that the instance declares.
[[nodiscard]] std::set<std::string> declared_addresses(const Instance& instance);

struct AddressUser {
  std::string address;
  InstanceName instance;
  HostId host;          // Zero for a cloud instance.
  bool paused = false;  // Only a step of the planner makes it use the address again.
};

class AddressUsers {
 public:
  // Both must outlive this object.
  AddressUsers(const ClusterState& cluster, const StateIndex& index)
      : cluster_(cluster), index_(index) {}

  // Returns the static IP addresses and the MAC addresses that the VM may be using.
  [[nodiscard]] std::set<std::string> used_by(const Observed& vm);
  // Returns a VM of another instance that may be using one of the addresses, or null.
  [[nodiscard]] const AddressUser* find_other(const InstanceName& name,
                                              const std::set<std::string>& addresses,
                                              bool counts_paused);
  // Returns an instance that is to run and declares the address, or null.
  [[nodiscard]] const Instance* find_declaring(const std::string& address);
  // Returns each address that may be in use on the host, with the instance that has it.
  [[nodiscard]] std::map<std::string, InstanceName> used_on(HostId host);

 private:
  struct Declared {
    const Instance* instance;
    const DesiredDigests* wanted;  // Null for an instance that is being deleted.
  };

  void collect();
  void collect_declarations();
  void add_users(const std::set<std::string>& addresses, const AddressUser& user);

  const ClusterState& cluster_;
  const StateIndex& index_;
  // The rest is filled on first use, because most plans start no VM.
  bool is_collected_ = false;
  std::unordered_map<std::string_view, Declared> declared_;     // By instance.
  std::unordered_map<std::string, const Instance*> declaring_;  // These two are by address.
  std::unordered_multimap<std::string, AddressUser> users_;
};

}  // namespace cierzo
