// A desired VM, by value. Resources expand into these; everything below knows only these.
#pragma once
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "resources/model/disk.hpp"
#include "resources/model/resource.hpp"
#include "resources/model/type.hpp"

namespace cierzo {

// Its settings are those of the resource, with the overrides of its roles applied.
struct Instance : VmSettings {
  InstanceName name;  // `<resource>-<first role>-<position>`; the domain's and the guest's name.
  ResourceName resource;
  // In the order of the type; the first names the instance. Never empty.
  std::vector<RoleName> roles;
  std::vector<int> positions;  // For each role, the position of this instance in it (from 1).
  std::string address, mac, image;
  std::string spec_digest;  // The settings that only a restart can change (spec.hpp).
  bool stateful = false;    // Its disk holds data that exists nowhere else.
  std::vector<ExternalDisk> external_disks{};
  bool operator==(const Instance&) const = default;
};

// True when a VM with a local disk is restarted elsewhere and finds its external disks there. It is
// then fenced like a VM on a shared disk: pausing it does not release them. (rule 14)
[[nodiscard]] inline bool fails_over_with_external_disks(const Instance& instance) {
  return storage_traits(instance.disk).managed && !instance.stateful &&
         !instance.external_disks.empty();
}

// An instance in one of its roles, as others are told of it.
struct Member {
  InstanceName name;
  RoleName role;
  std::string address;
  int index = 0;  // Its position in that role.
  // Whatever its address is now.
  [[nodiscard]] bool same_as(const Member& other) const {
    return name == other.name && role == other.role;
  }
  auto operator<=>(const Member&) const = default;
};

// What `start` of a role has said about itself, by key: a port, an address, a token. Others are
// started with it.
using Outputs = std::map<std::string, std::string>;
using RoleKey = std::pair<InstanceName, RoleName>;
struct RoleOutputs {
  ResourceName resource;
  RoleKey key;  // Whose `start` has said it.
  Outputs outputs;
};

// A script's input: what the guest is told about the resource as environment variables and as JSON.
// (CIERZO_RESOURCE, _NAME, _ROLE, _INDEX, _ADDRESS, _ADDRESSES_<ROLE>, _NAMES_<ROLE>,
// _ATTRIBUTE_<NAME>, _OUTPUT_<ROLE>_<KEY>: of the first of the role that has said it)
struct ScriptInput {
  std::map<std::string, std::string> environment;
  std::string json;    // Written to /run/cierzo/resource.json in the guest.
  std::string digest;  // Of the script's text, the attributes and what the role `subscribe`: start
                       // runs again on change.
};
}  // namespace cierzo
