#include "resources/guest/boot_secrets.hpp"

#include <algorithm>
#include <cctype>
#include <ranges>

namespace cierzo {
namespace {

// Shorter words occur in both texts by chance.
constexpr std::size_t secret_word_bytes_min = 6;
constexpr std::string_view secret_word_separators = " \t\n'\"`:=@,;/?&|()[]{}<>\\";

bool is_ordinary_word(std::string_view word) {
  return std::ranges::all_of(word.substr(1), [](char c) {
    return (c >= 'a' && c <= 'z') || c == '-' || c == '_' || c == '.';
  });
}

bool is_about_a_credential(std::string_view line) {
  std::string lower(line);
  for (char& c : lower) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  const auto has = [&](std::string_view part) { return lower.contains(part); };
  return has("pass") || has("secret") || has("token") || has("key") || (has("://") && has("@"));
}

bool may_be_secret(std::string_view word, std::string_view user_data) {
  if (word.size() < secret_word_bytes_min || !user_data.contains(word)) return false;
  return !is_ordinary_word(word) ||
         std::ranges::any_of(std::views::split(user_data, '\n'), [&](const auto part) {
           const std::string_view line(part);
           return line.contains(word) && is_about_a_credential(line);
         });
}

}  // namespace

std::string remove_generated_passwords(std::string_view console) {
  std::string kept;
  bool is_in_list = false;  // The list has a line "USER:PASSWORD" for each user.
  for (const auto part : std::views::split(console, '\n')) {
    const std::string_view line(part);
    if (is_in_list && !line.contains(' ')) continue;
    is_in_list = line.contains("following 'random' passwords");
    kept.append(line).append("\n");
  }
  return kept;
}

std::string redact_user_data(std::string_view text, std::string_view user_data) {
  std::string redacted;
  while (!text.empty()) {
    const std::size_t length = std::min(text.find_first_of(secret_word_separators), text.size());
    std::string_view word = text.substr(0, length);
    while (word.ends_with('.')) word.remove_suffix(1);  // A sentence or a cut line ends with dots.
    redacted.append(may_be_secret(word, user_data) ? "***" : word);
    redacted.append(text.substr(word.size(), length + 1 - word.size()));
    text.remove_prefix(std::min(length + 1, text.size()));
  }
  return redacted;
}

}  // namespace cierzo
