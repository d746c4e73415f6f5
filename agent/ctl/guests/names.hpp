// Lets the subcommands for resources take the name of an instance.
#pragma once
#include <string>

#include "agent/ctl/api_client.hpp"

namespace cierzo::ctl {

struct Named {
  std::string resource;
  std::string instance{};  // Empty if the name was that of a resource, or is unknown.
  int instances = 0;       // The number of instances of the resource, if `instance` is set.
};

// Resolves RESOURCE, INSTANCE or RESOURCE/INSTANCE. A resource comes first. An unknown name counts
// as that of a resource, so that the request for it gives the error. Pure.
[[nodiscard]] Named resolve_name(const api::StatusView& status, const std::string& name);
// The same with the current status. If there is none, the name is unknown.
[[nodiscard]] Named look_up_name(const Context& context, const std::string& name);

// Returns the name of the resource for a subcommand that works on all of its instances. It accepts
// an instance that is the only one, and throws Refusal for any other.
[[nodiscard]] std::string whole_resource(const Context& context, const std::string& name);

}  // namespace cierzo::ctl
