// Lets the subcommands for resources take the name of an instance, and the reverse.
#pragma once
#include <set>
#include <string>

#include "agent/ctl/api_client.hpp"

namespace cierzo::ctl {

struct Named {
  std::string resource;
  std::string instance{};  // Empty if the name was that of a resource, or is unknown.
  int instances = 0;       // The number of instances of the resource, if `instance` is set.

  // Returns the instance, or an empty string if the name stands for the whole resource.
  [[nodiscard]] std::string part() const { return instances > 1 ? instance : ""; }
};

// Resolves RESOURCE, INSTANCE or RESOURCE/INSTANCE. A resource comes first. An unknown name counts
// as that of a resource, so that the request for it gives the error. Pure.
[[nodiscard]] Named resolve_name(const api::StatusView& status, const std::string& name);
// The same with the current status. If there is none, the name is unknown.
[[nodiscard]] Named look_up_name(const Context& context, const std::string& name);

// Returns the name of the instance for a subcommand that works on one. It accepts a resource, a
// role or a seat that has exactly one, and throws Refusal if that has several. Any other name is
// returned as it is, because it may be that of a surplus or a removed instance.
[[nodiscard]] std::string single_instance(const Context& context, const std::string& name);

// Returns the instances of a resource, or nothing for any other name.
[[nodiscard]] std::set<std::string> look_up_instances(const Context& context,
                                                      const std::string& name);

// Returns the name of the resource for a subcommand that works on all of its instances. It accepts
// an instance that is the only one, and throws Refusal for any other.
[[nodiscard]] std::string whole_resource(const Context& context, const std::string& name);

}  // namespace cierzo::ctl
