#include "agent/cluster/membership.hpp"

#include <arpa/inet.h>

#include <algorithm>

#include "agent/config/address.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/proto/api.pb.h"
#include "manifests/join.hpp"

namespace cierzo {
namespace {

std::vector<election::Member>::iterator find(std::vector<election::Member>& members,
                                             const std::string& name) {
  return std::find_if(members.begin(), members.end(),
                      [&](const election::Member& member) { return member.name == name; });
}

void check_address(const std::string& address, std::vector<std::string>& errors) {
  const auto endpoint = endpoint_of(address);
  const std::string host = endpoint ? host_of(*endpoint) : std::string();
  // Digits and dots are meant for an address, never for a name; one that nobody can reach would
  // cost the host its vote.
  in_addr parsed{};
  const bool is_number = host.find_first_not_of("0123456789.") == std::string::npos;
  if (!endpoint || (is_number && inet_pton(AF_INET, host.c_str(), &parsed) != 1))
    errors.push_back("address: '" + address + "' is not valid; expected ADDRESS[:PORT]");
}

void check_key(const std::string& key, MemberChange& judged) {
  if (const auto problem = key_error(key)) {
    judged.errors.push_back("key: " + *problem);
    judged.next = "print the public key on that host: agentctl keygen";
  }
}

void add(const api::HostChange& change, MemberChange& judged) {
  if (change.id() == 0) judged.errors.emplace_back("id: must be at least 1, got 0");
  if (change.name().empty() || change.name().find_first_of(" \t\r\n") != std::string::npos)
    judged.errors.emplace_back("name: must not be empty or contain spaces");
  check_address(change.address(), judged.errors);
  check_key(change.key(), judged);
  // It is nobody's peer yet, so it cannot answer, and who votes must answer.
  if (change.voter() == "yes" || change.witness()) {
    judged.errors.emplace_back("a host can become a voter only after it has joined");
    judged.next = "add it as a non-voter, start its agent, then run: agentctl host set " +
                  change.name() + (change.witness() ? " --witness" : " --voter yes");
  }
  judged.members.push_back(
      {HostId{change.id()}, change.name(), false, false, change.address(), change.key()});
}

// Whatever it runs would be started again elsewhere, so it must run nothing.
void check_ties(const election::Member& member, const HostUsage& ties, bool force,
                MemberChange& judged) {
  judged.leaving = member.id;
  if (member.witness) return;
  if (!ties.alive && !ties.lost) {
    judged.errors.push_back(member.name + " is unreachable and may still run VMs");
    judged.next =
        "wait until it is lost, or confirm that it is down: agentctl confirm-lost " + member.name;
    return;
  }
  if (ties.lost && force) {
    for (const std::string& name : ties.disks) {
      judged.warnings.push_back(name + " still waits for its disk on " + member.name +
                                "; to give up the data: agentctl disk abandon " + name);
    }
    return;
  }
  if (!ties.disks.empty()) {
    judged.errors.push_back(member.name + " may have the only disks of stateful VMs: " +
                            manifests::join(ties.disks, ", "));
    judged.next = "bring the host back, or give up the data first: agentctl disk abandon " +
                  *ties.disks.begin();
  }
  if (ties.instances.empty()) return;
  const std::string names = manifests::join(ties.instances, ", ");
  if (ties.lost) {
    judged.errors.push_back(member.name + " is lost, but these VMs may still run there: " + names);
    judged.next = "power the host off, then run: agentctl confirm-lost " + member.name;
    return;
  }
  judged.errors.push_back(member.name + " still has " + names);
  judged.next = "stop or delete their resources, or power the host off and wait until it is lost";
}

// Nobody looks at what a witness has: it would run on there unseen, and again elsewhere.
void check_witness(const election::Member& member, const HostUsage& ties, bool force,
                   MemberChange& judged) {
  judged.leaving = member.id;
  const std::string again = "agentctl host set " + member.name + " --witness";
  if (!ties.instances.empty()) {
    judged.errors.push_back(member.name + " still has " + manifests::join(ties.instances, ", "));
    judged.next = "run `agentctl drain " + member.name + "`, then `" + again +
                  "` again. A stopped VM leaves its disk behind, so start or delete it first";
  } else if (!ties.heard) {
    judged.errors.emplace_back(member.name + " is unreachable and may still run VMs");
    judged.next = "wait until it is online; see: agentctl hosts";
  } else if (!ties.known && !force) {
    judged.errors.emplace_back("the hypervisor of " + member.name +
                               " is not responding and may still run VMs");
    judged.next =
        "start libvirtd there. If the host has no libvirt and runs no VMs, run: " + again +
        " --force";
  }
}

void set_address(const api::HostChange& change, election::Member& member, MemberChange& judged) {
  if (change.address().empty()) return;
  check_address(change.address(), judged.errors);
  member.address = change.address();
}

void set(const api::HostChange& change, election::Member& member, const HostUsage& ties,
         MemberChange& judged) {
  const election::Member before = member;
  if (change.voter() == "yes") member.voter = true;
  if (change.voter() == "no") {
    member.voter = false;
    // Any VM may run on an ordinary host that cannot say what it has: none would be started
    // anywhere. (rule 18)
    if (ties.alive) member.witness = false;
    if (member.witness) {
      judged.warnings.push_back(member.name +
                                " stays a witness and runs no VMs, because its hypervisor is not "
                                "responding. Repeat this command when libvirtd runs there");
    }
  }
  if (change.witness()) member.voter = member.witness = true;
  set_address(change, member, judged);
  judged.unchanged = member == before;
}

void replace(const api::HostChange& change, election::Member& member, const HostUsage& ties,
             MemberChange& judged) {
  check_key(change.key(), judged);
  if (change.key() == member.key) judged.errors.emplace_back("key: the host already has this key");
  check_ties(member, ties, change.force(), judged);
  member.key = change.key();
  set_address(change, member, judged);
}

void warn(MemberChange& judged) {
  const auto voters = static_cast<std::size_t>(
      std::count_if(judged.members.begin(), judged.members.end(),
                    [](const election::Member& member) { return member.voter; }));
  if (voters % 2 == 0)
    judged.warnings.push_back(std::to_string(voters) + " voters tolerate no more failures than " +
                              std::to_string(voters - 1) + "; use an odd number of voters");
  if (voters > voters_max)
    judged.warnings.push_back(std::to_string(voters) +
                              " voters slow down every write; use at most 7");
}

}  // namespace

RecoveryMembers validate_recovery(const api::RecoverRequest& request,
                                  const election::Members& members, const std::string& self) {
  RecoveryMembers judged;
  judged.members = members.all();
  const auto unknown = [&](const std::string& name) {
    judged.errors.push_back(name + ": no such host in the cluster");
  };
  for (const std::string& name : request.lost()) {
    const auto found = find(judged.members, name);
    if (found == judged.members.end()) {
      unknown(name);
    } else if (name == self) {
      judged.errors.push_back(name + ": the host that runs the recovery cannot be declared lost");
    } else {
      judged.lost.insert(found->id);
    }
  }
  std::vector<std::string> addresses;
  for (const std::string& text : request.addresses()) {
    const std::size_t equals = text.find('=');
    const auto found = find(judged.members, text.substr(0, equals));
    if (equals == text.npos) {
      judged.errors.push_back("address: '" + text + "' is not valid; expected HOST=ADDRESS[:PORT]");
    } else if (found == judged.members.end()) {
      unknown(text.substr(0, equals));
    } else {
      found->address = text.substr(equals + 1);
      check_address(found->address, addresses);
    }
  }
  judged.errors.insert(judged.errors.end(), addresses.begin(), addresses.end());
  const auto more = election::validate(judged.members);
  judged.errors.insert(judged.errors.end(), more.begin(), more.end());
  for (const election::Member& member : judged.members) {
    if (member.name == self) continue;
    const bool lost = judged.lost.contains(member.id);
    (lost ? judged.lost_names : judged.other_names).push_back(member.name);
  }
  return judged;
}

MemberChange validate_member_change(const api::HostChange& change, const election::Members& members,
                                    const std::function<HostUsage(HostId)>& ties) {
  MemberChange judged;
  if (members.changing()) {
    judged.errors.emplace_back("another change of the voters is in progress");
    judged.next = "try again in a moment; see: agentctl hosts";
    return judged;
  }
  judged.members = members.all();
  if (change.action() == "add") {
    add(change, judged);
  } else {
    const auto found = find(judged.members, change.name());
    if (found == judged.members.end()) {
      judged.errors.push_back("there is no host named " + change.name());
      judged.next = "the cluster's hosts are: " +
                    manifests::join(members.all(), ", ", &election::Member::name);
      return judged;
    }
    if (change.action() == "remove") {
      check_ties(*found, ties(found->id), change.force(), judged);
      judged.members.erase(found);
    } else if (change.action() == "replace") {
      replace(change, *found, ties(found->id), judged);
    } else if (change.action() == "set") {
      if (change.witness() && !found->witness) {
        check_witness(*found, ties(found->id), change.force(), judged);
      }
      set(change, *found, ties(found->id), judged);
    } else {
      judged.errors.push_back("action: unknown value '" + change.action() + "'");
      judged.next = "accepted: add, remove, set, replace";
    }
  }
  const auto more = election::errors_of_change(members, judged.members);
  judged.errors.insert(judged.errors.end(), more.begin(), more.end());
  warn(judged);
  return judged;
}

}  // namespace cierzo
