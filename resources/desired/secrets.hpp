// Generates the values of attributes with `generate: secret` when a resource is first applied. They
// are then stored like other secrets. Also hides secrets from `agentctl get`, and puts them back
// when its output is applied. Pure: the caller supplies the randomness.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "resources/model/resource.hpp"

namespace cierzo {

// Fills in the generated secrets that `declared` lacks. It reuses those of the stored resource
// `before`, which can be null, and calls `make` for the rest.
void fill_secrets(Resource& declared, const Type& type, const Resource* before,
                  const std::function<std::string()>& make);

// Stands for the stored value of a secret, in the output of `agentctl get` and in a manifest.
inline constexpr const char* stored_secret = "(stored secret)";

// Returns the resource with `stored_secret` in place of each secret that is not empty, and of the
// console passwords in its domain templates.
[[nodiscard]] Resource hide_secrets(Resource resource);

// Replaces each `stored_secret` of `declared` with the value in `before`, which can be null.
// Returns an error for each one that has no stored value.
[[nodiscard]] std::vector<std::string> restore_hidden_secrets(Resource& declared,
                                                              const Resource* before);

// Keeps a stored template, cloud-config, certificate or key that differs only by CRLF or a byte
// order mark. Those mean nothing there, and a change would restart the VM or its service.
void keep_stored_line_ends(Resource& declared, Resource stored);

}  // namespace cierzo
