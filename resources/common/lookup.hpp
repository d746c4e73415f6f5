// Lookups that return a pointer or a value instead of an iterator. Pure.
#pragma once
#include <algorithm>

namespace cierzo {

// Returns the value of a key, or nullptr.
template <class Map>
[[nodiscard]] auto* find_value(Map& map, const typename Map::key_type& key) {
  const auto found = map.find(key);
  return found == map.end() ? nullptr : &found->second;
}

// Returns a copy of the value of a key, or `missing`.
template <class Map>
[[nodiscard]] auto value_or(const Map& map, const typename Map::key_type& key,
                            const typename Map::mapped_type& missing = {}) {
  const auto* found = find_value(map, key);
  return found ? *found : missing;
}

// Returns the first element whose member has this value, or nullptr.
[[nodiscard]] auto* find_by(auto& range, auto member, const auto& value) {
  const auto found = std::ranges::find(range, value, member);
  return found == range.end() ? nullptr : &*found;
}

}  // namespace cierzo
