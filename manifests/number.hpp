// Parses and prints numbers for both syntaxes, independent of the locale.
#pragma once

#include <charconv>
#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cierzo::manifests {

// Parses all of `text` as an integer of this type, in a base from 2 to 16. Returns none on overflow
// or a bad digit. Only a signed type accepts a minus.
template <class Integer>
[[nodiscard]] std::optional<Integer> parse_number(std::string_view text, int base = 10) {
  Integer value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return value;
}

// The same for digits whose sign is given apart.
[[nodiscard]] inline std::optional<std::int64_t> parse_integer(std::string_view text, int base,
                                                               bool negative) {
  const auto magnitude = parse_number<std::uint64_t>(text, base);
  constexpr auto most = static_cast<std::uint64_t>(INT64_MAX);
  if (!magnitude || *magnitude > most + (negative ? 1 : 0)) return std::nullopt;
  return static_cast<std::int64_t>(negative ? 0 - *magnitude : *magnitude);
}

// Parses all of `text` as a finite, unsigned decimal number.
[[nodiscard]] inline std::optional<double> parse_double(std::string_view text) {
  double value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  if (text.empty() || !std::isfinite(value)) return std::nullopt;
  return value;
}

// Returns the shortest text that parses back to the same number. It never looks like an integer,
// and its exponent has no plus sign, which Puppet rejects.
[[nodiscard]] inline std::string print_double(double value) {
  char buffer[64];
  const auto [end, error] = std::to_chars(buffer, buffer + sizeof buffer, value);
  std::string text(buffer, error == std::errc{} ? end : buffer);
  if (const std::size_t plus = text.find('+'); plus != std::string::npos) text.erase(plus, 1);
  if (text.find_first_of(".e") == std::string::npos) text += ".0";
  return text;
}

}  // namespace cierzo::manifests
