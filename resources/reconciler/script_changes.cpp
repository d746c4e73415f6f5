#include "resources/reconciler/script_changes.hpp"

#include <algorithm>
#include <cctype>
#include <map>
#include <set>
#include <sstream>

#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/model/attribute_table.hpp"

namespace cierzo {
namespace {

using ScriptLines = std::vector<std::string>;

constexpr std::size_t diff_context_lines = 2;
constexpr std::size_t diff_bytes_max = 16 * 1024, diff_line_bytes_max = 1000, diff_lines_max = 250;
// Beyond this many pairs of lines, the changed part of a file counts as replaced.
constexpr std::size_t compared_pairs_max = 1'000'000;
constexpr std::size_t guessed_secrets_max = 1000;

ScriptLines split_script(const std::string& text) {
  ScriptLines lines;
  std::istringstream stream(text);
  for (std::string line; std::getline(stream, line);) lines.push_back(line);
  return lines;
}

// Returns all lines, each after a blank, a minus or a plus. The blank ones are a longest common
// subsequence.
ScriptLines mark_changed_lines(const ScriptLines& was, const ScriptLines& is) {
  std::size_t head = 0, tail = 0;
  const std::size_t shorter = std::min(was.size(), is.size());
  while (head < shorter && was[head] == is[head]) ++head;
  while (head + tail < shorter &&
         was.rbegin()[std::ptrdiff_t(tail)] == is.rbegin()[std::ptrdiff_t(tail)])
    ++tail;
  const std::size_t rows = was.size() - head - tail, columns = is.size() - head - tail;
  const bool is_compared = rows * columns <= compared_pairs_max;
  // The length of the common subsequence that begins at each pair of lines.
  std::vector<int> lengths(is_compared ? (rows + 1) * (columns + 1) : 0);
  const auto common = [&](std::size_t i, std::size_t j) -> int& {
    return lengths[i * (columns + 1) + j];
  };
  for (std::size_t i = is_compared ? rows : 0; i-- > 0;) {
    for (std::size_t j = columns; j-- > 0;) {
      common(i, j) = was[head + i] == is[head + j] ? common(i + 1, j + 1) + 1
                                                   : std::max(common(i + 1, j), common(i, j + 1));
    }
  }
  ScriptLines marked;
  for (std::size_t i = 0; i < head; ++i) marked.push_back(" " + was[i]);
  for (std::size_t i = 0, j = 0; i < rows || j < columns;) {
    if (is_compared && i < rows && j < columns && was[head + i] == is[head + j]) {
      marked.push_back(" " + was[head + i++]);
      ++j;
    } else if (j == columns ||
               (i < rows && (!is_compared || common(i + 1, j) >= common(i, j + 1)))) {
      marked.push_back("-" + was[head + i++]);
    } else {
      marked.push_back("+" + is[head + j++]);
    }
  }
  for (std::size_t i = was.size() - tail; i < was.size(); ++i) marked.push_back(" " + was[i]);
  return marked;
}

// Keeps the changed lines with their context. Each group begins with "@@ FILE, line N".
void add_hunks(const std::string& file, const ScriptLines& marked, ScriptLines& diff) {
  std::size_t number = 1;  // In the new file.
  bool is_in_hunk = false;
  for (std::size_t i = 0; i < marked.size(); ++i) {
    bool is_shown = false;
    for (std::size_t near = i - std::min(i, diff_context_lines);
         near <= i + diff_context_lines && near < marked.size(); ++near)
      is_shown = is_shown || marked[near].front() != ' ';
    if (is_shown && !is_in_hunk) diff.push_back("@@ " + file + ", line " + std::to_string(number));
    if (is_shown) diff.push_back(marked[i]);
    is_in_hunk = is_shown;
    if (marked[i].front() != '-') ++number;
  }
}

// Returns the word or the quoted text that begins at `at`.
std::string value_at(const std::string& line, std::size_t at) {
  if (at >= line.size()) return {};
  const bool is_quoted = line[at] == '"' || line[at] == '\'';
  const std::size_t end =
      is_quoted ? line.find(line[at], at + 1) : line.find_first_of(" \t;&|\"'", at);
  if (is_quoted) ++at;
  return line.substr(at, end == line.npos ? end : end - at);
}

// Finds the values in "PASSWORD=x", "--token x", "IDENTIFIED BY 'x'" and "https://user:x@host".
void add_passwords_of_line(const std::string& line, std::set<std::string>& found) {
  std::string lower = line;
  for (char& c : lower) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  const auto add = [&](const std::string& value) {
    // A variable, a path or an address only refers to a secret.
    if (!value.empty() && value.find_first_of("$/`") != 0 && !value.contains("://") &&
        found.size() < guessed_secrets_max)
      found.insert(value);
  };
  const auto add_after = [&](std::string_view word, bool takes_next_word) {
    for (std::size_t at = lower.find(word); at != lower.npos; at = lower.find(word, at + 1)) {
      const std::size_t end = at + word.size(), next = line.find_first_not_of(" \t\"'", end);
      if (next == line.npos) return;
      const std::size_t begin = line.find_last_not_of("-_abcdefghijklmnopqrstuvwxyz", at) + 1;
      if (line[next] == '=' || line[next] == ':') {
        add(value_at(line, line.find_first_not_of(" \t", next + 1)));
      } else if (line[end] == ' ' &&
                 (takes_next_word || line[begin] == '-' || line[end + 1] == '\'')) {
        add(value_at(line, line.find_first_not_of(' ', end)));
      }
    }
  };
  for (const char* word : {"password", "passwd", "passphrase", "pass", "pwd", "secret", "token",
                           "_key", "-key", "apikey"})
    add_after(word, false);
  for (const char* word : {"requirepass", "masterauth", "identified by", "bearer", "sshpass -p"})
    add_after(word, true);
  // These short options mean a password only for their programs.
  constexpr std::pair<std::string_view, std::string_view> options[] = {{"mysql", " -p"},
                                                                       {"mariadb", " -p"},
                                                                       {"redis-cli", " -a "},
                                                                       {"curl", " -u "},
                                                                       {"curl", " --user "}};
  for (const auto& [program, option] : options) {
    const std::size_t at = line.find(option, line.find(program));
    if (at != line.npos) add(value_at(line, at + option.size()));
  }
  for (std::size_t at = line.find("://"); at != line.npos; at = line.find("://", at + 1)) {
    const std::size_t colon = line.find_first_of(":/ ", at + 3),
                      end = line.find_first_of("@/ ", at + 3);
    if (end != line.npos && line[end] == '@' && colon < end)
      add(line.substr(colon + 1, end - colon - 1));
  }
}

std::vector<Secret> find_script_secrets(const DesiredResource& before,
                                        const DesiredResource& after) {
  std::set<std::string> found;
  for (const DesiredResource* revision : {&before, &after}) {
    for (const auto& [name, text] : revision->type->files) {
      if (name.ends_with(".yaml")) continue;  // There, `secret` and `password` are only names.
      bool is_in_key = false;
      for (const std::string& line : split_script(text)) {
        // A script can have a whole key in one line.
        const bool is_marker = line.contains("PRIVATE KEY-----");
        if (is_marker || is_in_key) found.emplace(trimmed(line));
        if (is_marker) is_in_key = !line.contains("-----END");
        add_passwords_of_line(line, found);
      }
    }
  }
  for (const DesiredResource* revision : {&before, &after}) {
    for (const auto& [name, value] : print_attributes(*revision->resource, true)) {
      // The lines of a cloud-init file are ordinary commands too, and would garble the diff.
      if (!name.ends_with("user_data")) found.insert(value);
    }
    for (const auto& [name, attribute] : revision->type->attributes) {
      if (attribute.secret && attribute.fallback) found.insert(*attribute.fallback);
    }
  }
  return {found.begin(), found.end()};
}

// Returns the generated definitions of roles as a manifest would have them. The leading `count`
// follows only from the form of a role's addresses (schema/inline_roles.cpp).
std::string print_role_settings(const std::string& text, bool has_counts) {
  std::string settings;
  for (std::string line : split_script(text)) {
    if (const std::size_t at = line.find('{'); has_counts && at != line.npos) {
      const std::size_t end = line.find_first_of(",}", at);
      line.erase(at + 1, line.find_first_not_of(", ", end) - at - 1);
    }
    std::erase(line, '"');
    settings += line + "\n";
  }
  return settings;
}

struct ComparedFile {
  std::string text{};
  bool is_shown = true;  // A file that no script includes could be anything, such as a key.
};

// Returns the files of a type by the names that a user knows.
std::map<std::string, ComparedFile> files_to_compare(const Type& type) {
  std::map<std::string, ComparedFile> files;
  for (const auto& [name, text] : type.files) {
    const auto includes_it = [&file = text](const auto& script) {
      return script.second.contains(file);
    };
    if (name == roles_file) {
      files["role settings"] = {print_role_settings(text, true)};
    } else if (name == checks_file) {
      files["health checks"] = {print_role_settings(text, false)};
    } else if (type.scripts.contains(name) || std::ranges::any_of(type.scripts, includes_it)) {
      files["script " + name] = {text};
    } else {
      files[name] = {text, name == "type.yaml"};
    }
  }
  return files;
}

}  // namespace

ScriptChanges compare_scripts(const DesiredResource& before, const DesiredResource& after) {
  ScriptChanges changes;
  if (before.resource->type_digest == after.resource->type_digest || !before.type || !after.type)
    return changes;
  const auto old = files_to_compare(*before.type), now = files_to_compare(*after.type);
  auto all = now;
  all.insert(old.begin(), old.end());
  ScriptLines diff;
  for (const auto& [name, file] : all) {
    const std::string was = value_or(old, name).text, is = value_or(now, name).text;
    if (was == is) continue;
    changes.summary.push_back(name + (was.empty()  ? ": added"
                                      : is.empty() ? ": removed"
                                                   : ": changed"));
    if (file.is_shown)
      add_hunks(name, mark_changed_lines(split_script(was), split_script(is)), diff);
  }
  const std::vector<Secret> secrets = find_script_secrets(before, after);
  std::size_t bytes = 0;
  for (const std::string& line : diff) {
    if (bytes > diff_bytes_max || changes.diff.size() == diff_lines_max) {
      changes.diff.push_back("@@ and " + counted(diff.size() - changes.diff.size(), "more line"));
      break;
    }
    std::string shown = line.front() + redact_lines(line.substr(1), secrets);
    if (shown.size() > diff_line_bytes_max) shown = shown.substr(0, diff_line_bytes_max) + "...";
    bytes += changes.diff.emplace_back(strip_control_characters(shown)).size();
  }
  return changes;
}

}  // namespace cierzo
