#include "agent/cluster/membership.hpp"

#include <algorithm>

#include "agent/cluster/zones.hpp"
#include "agent/config/address.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/proto/api.pb.h"
#include "manifests/join.hpp"
#include "resources/common/ipv4.hpp"

namespace cierzo {
namespace {

void check_address(const std::string& address, std::vector<std::string>& errors) {
  const auto endpoint = endpoint_of(address);
  const std::string host = endpoint ? host_of(*endpoint) : std::string();
  // Digits and dots must form a valid IPv4 address. A typo would pass as a DNS name and make the
  // host unreachable.
  const bool is_number = host.find_first_not_of("0123456789.") == std::string::npos;
  if (!endpoint || (is_number && !parse_ipv4(host)))
    errors.push_back("address: '" + address + "' is not valid; expected ADDRESS[:PORT]");
}

// Sets the addresses of all links from a list that is separated by commas.
void assign_addresses(const std::string& list, election::Member& member,
                      std::vector<std::string>& errors) {
  const std::vector<std::string> addresses = split_addresses(list);
  const std::size_t errors_before = errors.size();
  for (const std::string& address : addresses) check_address(address, errors);
  if (const auto problem = links_error(addresses); problem && errors.size() == errors_before)
    errors.push_back("address: " + *problem);
  member.set_addresses(addresses);
}

// Reports the addresses of `member` that another host has. The election compares only link 0.
void check_unique_addresses(const election::Member& member,
                            const std::vector<election::Member>& all,
                            std::vector<std::string>& errors) {
  for (const election::Member& other : all) {
    if (&other == &member || other.address == member.address) continue;
    for (const std::string& address : member.addresses()) {
      for (const std::string& taken : other.addresses()) {
        if (endpoint_of(address) && endpoint_of(address) == endpoint_of(taken))
          errors.push_back(member.name + ": address " + address + " is already used by " +
                           other.name);
      }
    }
  }
}

void check_dns_names(MemberChange& result) {
  if (!has_redundant_links(result.members)) return;
  for (const election::Member& member : result.members) {
    for (const std::string& address : member.addresses()) {
      if (has_dns_name(address))
        result.errors.push_back(member.name + ": " + dns_name_error(address));
    }
  }
}

void check_key(const std::string& key, MemberChange& result) {
  if (const auto problem = key_error(key)) {
    result.errors.push_back("key: " + *problem);
    result.next = "the public key is in the first line of /etc/cierzo/secret.key on that host";
  }
}

void set_zone(const api::HostChange& change, election::Member& member, MemberChange& result) {
  if (const auto problem = zone_error(change.zone(), result.members))
    result.errors.push_back(*problem);
  if (change.has_zone()) member.zone = change.zone();
}

void add(const api::HostChange& change, MemberChange& result) {
  if (change.id() == 0) result.errors.emplace_back("id: must be at least 1, got 0");
  if (change.name().empty() || change.name().find_first_of(" \t\r\n") != std::string::npos)
    result.errors.emplace_back("name: must not be empty or contain spaces");
  election::Member added{HostId{change.id()}, change.name(), false, false, {}, change.key()};
  assign_addresses(change.address(), added, result.errors);
  check_unique_addresses(added, result.members, result.errors);
  check_key(change.key(), result);
  set_zone(change, added, result);
  // A new voter must be reachable, and a host is not reachable before it is a member.
  if (change.voter() == "yes" || change.witness()) {
    result.errors.emplace_back("a host can become a voter only after it has joined");
    result.next = "add it as a non-voter, start its agent, then run: agentctl host set " +
                  change.name() + (change.witness() ? " --witness" : " --voter yes");
  }
  result.members.push_back(std::move(added));
}

// The leader sees only the retention areas of hosts that can run VMs.
void warn_of_retained_disks(const election::Member& member, const HostUsage& usage,
                            MemberChange& result) {
  if (usage.retained == 0) return;
  result.warnings.push_back("the retained disks on " + member.name +
                            " can no longer be listed or restored; their files stay in its "
                            "disks/retained directory until they expire");
}

// Refuses to lose the last current copy of a disk, unless `given_up`.
void check_replicas(const election::Member& member, const HostUsage& usage, bool given_up,
                    MemberChange& result) {
  if (!usage.replicas.empty()) {
    result.warnings.push_back(member.name + " has the replicas of " +
                              manifests::join(usage.replicas, ", ") +
                              ", which cannot fail over until another host has new ones");
  }
  if (usage.only_copies.empty()) return;
  (given_up ? result.warnings : result.errors)
      .push_back(member.name + " has the only current copy of the disks of " +
                 manifests::join(usage.only_copies, ", "));
  if (!given_up) result.next = "get these VMs running first; see: agentctl status";
}

// Checks that a host to remove or replace has no VMs, since they would be started again elsewhere.
void check_no_vms(const election::Member& member, const HostUsage& usage, bool force,
                  MemberChange& result) {
  result.leaving = member.id;
  if (member.witness) return;
  warn_of_retained_disks(member, usage, result);
  for (const std::string& disk : usage.kept) {
    (usage.lost ? result.warnings : result.errors).push_back("on " + member.name + ", " + disk);
    if (!usage.lost)
      result.next = "restore, clone or purge these disks first; see: agentctl disk list";
  }
  check_replicas(member, usage, usage.lost && force, result);
  if (!usage.reporting && !usage.lost) {
    result.errors.push_back(member.name + " is unreachable and may still run VMs");
    result.next = "wait until it is lost, or confirm that it is down: agentctl host confirm-lost " +
                  member.name;
    return;
  }
  if (usage.lost && force) {
    for (const std::string& name : usage.disks) {
      result.warnings.push_back(name + " still waits for its disk on " + member.name +
                                "; to give up the data: agentctl disk abandon " + name);
    }
    return;
  }
  if (!usage.disks.empty()) {
    result.errors.push_back(member.name + " may have the only disks of stateful VMs: " +
                            manifests::join(usage.disks, ", "));
    const std::string& first = *usage.disks.begin();
    result.next = "bring the host back, restore a backup (agentctl backup restore " + first +
                  "), or give up the data first: agentctl disk abandon " + first;
  }
  if (usage.instances.empty()) return;
  const std::string names = manifests::join(usage.instances, ", ");
  if (usage.lost) {
    result.errors.push_back(member.name + " is lost, but these VMs may still run there: " + names);
    result.next = "power the host off, then run: agentctl host confirm-lost " + member.name;
    return;
  }
  result.errors.push_back(member.name + " still has " + names);
  result.next = "move them with: agentctl host drain " + member.name +
                ". A stopped VM leaves its disk behind, so start or delete it first";
}

// Checks that a future witness has no VMs. The leader ignores witnesses, so they would run twice.
void check_witness(const election::Member& member, const HostUsage& usage, bool force,
                   MemberChange& result) {
  result.leaving = member.id;
  warn_of_retained_disks(member, usage, result);
  check_replicas(member, usage, false, result);
  const std::string again = "agentctl host set " + member.name + " --witness";
  if (!usage.instances.empty()) {
    result.errors.push_back(member.name + " still has " + manifests::join(usage.instances, ", "));
    result.next = "run `agentctl host drain " + member.name + "`, then `" + again +
                  "` again. A stopped VM leaves its disk behind, so start or delete it first";
  } else if (!usage.reachable) {
    result.errors.emplace_back(member.name + " is unreachable and may still run VMs");
    result.next = "wait until it is online; see: agentctl host list";
  } else if (!usage.known && !force) {
    result.errors.emplace_back("the hypervisor of " + member.name +
                               " is not responding and may still run VMs");
    result.next =
        "start libvirtd there. If the host has no libvirt and runs no VMs, run: " + again +
        " --force";
  }
}

void set_address(const api::HostChange& change, election::Member& member, MemberChange& result) {
  if (change.address().empty()) return;
  const std::size_t links_before = member.addresses().size();
  assign_addresses(change.address(), member, result.errors);
  check_unique_addresses(member, result.members, result.errors);
  const std::size_t links = member.addresses().size();
  if (links >= links_before) return;
  result.warnings.push_back(
      member.name + " now has no address for link " + std::to_string(links) +
      "; to keep that link, give the addresses of all links, separated by commas");
}

void set(const api::HostChange& change, election::Member& member, const HostUsage& usage,
         MemberChange& result) {
  const election::Member before = member;
  if (change.voter() == "yes") member.voter = true;
  if (change.voter() == "no") {
    member.voter = false;
    // An ordinary host without a working hypervisor might run any VM, which would block all starts.
    // It therefore stays a witness. (rule 18: unknown is not down)
    if (usage.reporting) member.witness = false;
    if (member.witness) {
      result.warnings.push_back(member.name +
                                " stays a witness and runs no VMs, because its hypervisor is not "
                                "responding. Repeat this command when libvirtd runs there");
    }
  }
  if (change.witness()) member.voter = member.witness = true;
  set_address(change, member, result);
  set_zone(change, member, result);
  result.unchanged = member == before;
}

void replace(const api::HostChange& change, election::Member& member, const HostUsage& usage,
             MemberChange& result) {
  check_key(change.key(), result);
  if (member.has_key(change.key()))
    result.errors.emplace_back("key: the host already has this key");
  check_no_vms(member, usage, change.force(), result);
  // The new host takes over the ID, so a disk that it still has is used again.
  if (usage.lost && !change.force() && !usage.disks.empty() && usage.instances.empty())
    result.next = "add --force, which gives up no data: these VMs then wait for their disks";
  member.key = change.key();
  member.next_key.clear();
  member.retired_keys.clear();
  set_address(change, member, result);
}

// Each host must learn of the new key while it can still reach another one with a key it knows.
void announce_key(const api::HostChange& change, election::Member& member,
                  const std::function<HostUsage(HostId)>& usage, MemberChange& result) {
  check_key(change.key(), result);
  for (const election::Member& other : result.members) {
    if (!usage(other.id).reachable) {
      result.errors.push_back(other.name + " is not online, and would not learn of the new key");
      result.next = "bring it back, or remove it; see: agentctl host list";
    } else if (&other != &member && !other.next_key.empty()) {
      result.errors.push_back("the rotation of the key of " + other.name + " is not finished");
      result.next = "run this on that host: agentctl host rotate-key";
    }
  }
  if (change.key() == member.key || std::ranges::count(member.retired_keys, change.key()) > 0)
    result.errors.emplace_back("key: the host has had this key already");
  result.unchanged = std::exchange(member.next_key, change.key()) == change.key();
}

void retire_key(const api::HostChange& change, election::Member& member, MemberChange& result) {
  constexpr std::size_t retired_keys_max = 16;
  result.unchanged = change.key() == member.key;
  if (result.unchanged) return;
  if (change.key().empty() || change.key() != member.next_key)
    return result.errors.push_back("key: it was not announced for " + member.name);
  // The first key stays, because agentd.yaml is most likely to have that one.
  auto& retired = member.retired_keys;
  if (retired.size() == retired_keys_max) retired.erase(retired.begin() + 1);
  retired.push_back(std::exchange(member.key, std::exchange(member.next_key, {})));
}

void add_voter_warnings(MemberChange& result) {
  const auto voters =
      static_cast<std::size_t>(std::ranges::count(result.members, true, &election::Member::voter));
  if (voters == 2) {
    result.warnings.push_back(std::string(two_voters_warning) + "; add a third voter");
  } else if (voters % 2 == 0) {
    result.warnings.push_back(std::to_string(voters) + " voters tolerate no more failures than " +
                              std::to_string(voters - 1) + "; use an odd number of voters");
  }
  if (voters > voters_max)
    result.warnings.push_back(std::to_string(voters) +
                              " voters slow down every write; use at most 7");
  if (const std::string zone = find_zone_with_quorum(result.members); !zone.empty())
    result.warnings.push_back("the loss of zone " + zone + " would end the quorum; " +
                              three_zones_advice);
}

}  // namespace

bool has_redundant_links(const std::vector<election::Member>& members) {
  return std::ranges::any_of(
      members, [](const election::Member& member) { return !member.more_addresses.empty(); });
}

RecoveryMembers validate_recovery(const api::RecoverRequest& request,
                                  const election::Members& members, const std::string& self) {
  RecoveryMembers result;
  result.members = members.all();
  const auto unknown = [&](const std::string& name) {
    result.errors.push_back(name + ": no such host in the cluster");
  };
  for (const std::string& name : request.lost()) {
    const auto found = std::ranges::find(result.members, name, &election::Member::name);
    if (found == result.members.end()) {
      unknown(name);
    } else if (name == self) {
      result.errors.push_back(name + ": the host that runs the recovery cannot be declared lost");
    } else {
      result.lost.insert(found->id);
    }
  }
  std::vector<std::string> addresses;
  for (const std::string& text : request.addresses()) {
    const std::size_t equals = text.find('=');
    const auto found =
        std::ranges::find(result.members, text.substr(0, equals), &election::Member::name);
    if (equals == text.npos) {
      result.errors.push_back("address: '" + text + "' is not valid; expected HOST=ADDRESS[:PORT]");
    } else if (found == result.members.end()) {
      unknown(text.substr(0, equals));
    } else {
      assign_addresses(text.substr(equals + 1), *found, addresses);
    }
  }
  result.errors.insert(result.errors.end(), addresses.begin(), addresses.end());
  const auto more = election::validate(result.members);
  result.errors.insert(result.errors.end(), more.begin(), more.end());
  for (const election::Member& member : result.members) {
    if (member.name == self) continue;
    const bool lost = result.lost.contains(member.id);
    (lost ? result.lost_names : result.other_names).push_back(member.name);
  }
  return result;
}

MemberChange validate_member_change(const api::HostChange& change, const election::Members& members,
                                    const std::function<HostUsage(HostId)>& usage) {
  MemberChange result;
  if (members.is_changing_voters()) {
    result.errors.emplace_back("another change of the voters is in progress");
    result.next = "try again in a moment; see: agentctl host list";
    return result;
  }
  result.members = members.all();
  if (change.action() == "add") {
    add(change, result);
  } else {
    const auto found = std::ranges::find(result.members, change.name(), &election::Member::name);
    if (found == result.members.end()) {
      result.errors.push_back("there is no host named " + change.name());
      result.next = "the cluster's hosts are: " +
                    manifests::join(members.all(), ", ", &election::Member::name);
      return result;
    }
    if (change.action() == "remove") {
      check_no_vms(*found, usage(found->id), change.force(), result);
      result.members.erase(found);
    } else if (change.action() == "replace") {
      replace(change, *found, usage(found->id), result);
    } else if (change.action() == "announce-key") {
      announce_key(change, *found, usage, result);
    } else if (change.action() == "retire-key") {
      retire_key(change, *found, result);
    } else if (change.action() == "set") {
      if (change.witness() && !found->witness) {
        check_witness(*found, usage(found->id), change.force(), result);
      }
      set(change, *found, usage(found->id), result);
    } else {
      result.errors.push_back("action: unknown value '" + change.action() + "'");
      result.next = "accepted: add, remove, set, replace, announce-key, retire-key";
    }
  }
  if (!change.address().empty() && result.errors.empty()) check_dns_names(result);
  const auto more = election::membership_change_errors(members, result.members);
  result.errors.insert(result.errors.end(), more.begin(), more.end());
  add_voter_warnings(result);
  return result;
}

MemberChange check_dropped_addresses(const election::Member& before, const election::Member& after,
                                     const HostUsage& usage) {
  std::vector<std::string> dropped;
  // A DNS name counts too, because it may stand for another address than the new one.
  for (const std::string& address : before.addresses()) dropped.push_back(without_port(address));
  for (const std::string& address : after.addresses()) std::erase(dropped, without_port(address));
  MemberChange result;
  if (dropped.empty() || !usage.reachable || usage.network_disks.empty()) return result;
  const std::string old = manifests::join(dropped, ", ");
  result.errors.push_back("the disks of " + manifests::join(usage.network_disks, ", ") +
                          " would stall when " + before.name + " loses the address " + old);
  result.next = "run `agentctl host drain " + before.name +
                " --for-reboot`, repeat this command, remove the old address from the host, and "
                "run `agentctl host undrain " +
                before.name + "`. To accept the stall instead, add --force";
  return result;
}

}  // namespace cierzo
