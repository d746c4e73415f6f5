// Fetches stored resources from the leader, for `get` and for the option --keep-disks.
#pragma once

#include <map>
#include <string>

#include "agent/ctl/subcommand.hpp"
#include "agent/proto/declarations.hpp"

namespace cierzo::ctl {

// A resource of the catalog, with its secrets hidden (secrets.hpp).
struct StoredResource {
  Resource resource;
  Type type;
};

// Throws Refusal, also if there is no such resource.
[[nodiscard]] StoredResource fetch_resource(const Context& context, const std::string& name);

[[nodiscard]] Option keep_disks_option(bool& keep_disks);

// Throws Refusal if applying the request would delete a resource or discard a stateful disk.
// Returns the revisions that it has compared the request with, in the form of
// Declarations::planned.
std::map<std::string, std::string> require_disks_kept(const Context& context,
                                                      const Declarations& request);

}  // namespace cierzo::ctl
