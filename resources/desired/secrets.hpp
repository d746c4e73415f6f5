// Generates the values of attributes with `generate: secret` when a resource is first applied. They
// are then stored like other secrets. Pure: the caller supplies the randomness.
#pragma once

#include <functional>
#include <string>

#include "resources/model/resource.hpp"

namespace cierzo {

// Fills in the generated secrets that `declared` lacks. It reuses those of the stored resource
// `before`, which can be null, and calls `make` for the rest.
void fill_secrets(Resource& declared, const Type& type, const Resource* before,
                  const std::function<std::string()>& make);

}  // namespace cierzo
