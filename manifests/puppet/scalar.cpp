#include <algorithm>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "manifests/scalar.hpp"

namespace cierzo::manifests {

namespace {

Scalar invalid(std::string why) { return Scalar{Value{}, std::move(why)}; }

Scalar integer(std::string_view text, int base, bool negative) {
  const std::optional<std::int64_t> value = parse_integer(text, base, negative);
  if (!value) return invalid("does not fit in 64 bits; quote it to make it a string");
  return Scalar{Value{*value}, {}};
}

// \d+ ( \. \d+ )? ( [eE] -? \d+ )?
bool is_float(std::string_view text) {
  const std::size_t exponent = text.find_first_of("eE");
  if (exponent != std::string_view::npos) {
    std::string_view power = text.substr(exponent + 1);
    if (!power.empty() && power[0] == '-') power.remove_prefix(1);
    if (!consists_of(power, decimal_digits)) return false;
  }
  const std::string_view mantissa = text.substr(0, exponent);
  const std::size_t point = mantissa.find('.');
  if (point != std::string_view::npos && !consists_of(mantissa.substr(point + 1), decimal_digits))
    return false;
  return consists_of(mantissa.substr(0, point), decimal_digits);
}

// Matches Puppet's WORD: parts joined by "::", each of letters, digits, '_' and inner hyphens.
bool is_bare_word(std::string_view text) {
  if (text.substr(0, 2) == "::") text.remove_prefix(2);
  for (;;) {
    const std::size_t separator = text.find("::");
    const std::string_view part = text.substr(0, separator);
    const auto in_word = [](char c) { return is_word_character(c) || c == '-'; };
    if (part.empty() || part.back() == '-') return false;
    if (!is_lower(part[0]) && part[0] != '_') return false;
    if (!std::ranges::all_of(part, in_word)) return false;
    if (separator == std::string_view::npos) return true;
    text.remove_prefix(separator + 2);
  }
}

// True for a reserved word that cannot be a bare string. A few are reserved only as type names.
bool is_reserved(std::string_view text) {
  constexpr std::string_view also_values[] = {"environment", "site",     "application",
                                              "plan",        "attr",     "private",
                                              "type",        "consumes", "produces"};
  if (std::ranges::count(also_values, text) > 0) return false;
  return is_attribute_name(text) && !is_type_name(text);
}

}  // namespace

Scalar read_puppet_number(std::string_view text) {
  const bool negative = !text.empty() && text[0] == '-';
  if (negative) text.remove_prefix(std::min(text.find_first_of(decimal_digits), text.size()));
  const std::string_view following = text.substr(std::min<std::size_t>(2, text.size()));
  if (text.substr(0, 2) == "0x" || text.substr(0, 2) == "0X") {
    if (!consists_of(following, hex_digits)) return invalid("invalid hexadecimal number");
    return integer(following, 16, negative);
  }
  if (consists_of(text, decimal_digits)) {
    if (text.size() == 1 || text[0] != '0') return integer(text, 10, negative);
    if (!consists_of(text, octal_digits)) {
      return invalid("invalid octal number; remove the leading zero, or quote the value");
    }
    return integer(text, 8, negative);
  }
  if (!is_float(text)) return invalid("invalid number; quote it to make it a string");
  const std::optional<double> value = parse_double(text);
  if (!value) return invalid("number out of range; quote it to make it a string");
  return Scalar{Value{negative ? -*value : *value}, {}};
}

Scalar read_puppet_word(std::string_view text) {
  if (text == "true") return Scalar{Value{true}, {}};
  if (text == "false") return Scalar{Value{false}, {}};
  if (text == "undef") return Scalar{};
  if (is_reserved(text)) return invalid("reserved word; quote it to make it a string");
  if (!is_bare_word(text)) return invalid("invalid bare word; quote it to make it a string");
  return Scalar{Value{std::string(text)}, {}};
}

}  // namespace cierzo::manifests
