// Finds, adds and removes the values of a manifest by their paths. Pure.
#pragma once

#include <span>
#include <string>

#include "manifests/value.hpp"

namespace cierzo::value_paths {

// The keys of mappings, and the indexes of lists from 0.
using Path = std::span<const std::string>;

// Returns null if there is no such value.
[[nodiscard]] manifests::Value* find(manifests::Value& root, Path path);
[[nodiscard]] manifests::Value* find(manifests::Value& root, const std::string& key);

// Returns the value, which is undef if it is new. The index after the last one extends a list.
// Returns null if the path leads into a scalar, or further beyond the end of a list.
[[nodiscard]] manifests::Value* find_or_add(manifests::Value& root, Path path);

// Returns false if there is no such value. The path must not be empty.
bool remove(manifests::Value& root, Path path);
bool remove(manifests::Value& root, const std::string& key);

}  // namespace cierzo::value_paths
