// The command line as data, read from CLI11's own table: what completes words, and what the manual
// page is made of. So neither can lack a verb.
#pragma once
#include <functional>
#include <string>
#include <vector>

namespace cierzo::ctl {

// What a value is, as far as it can be completed.
enum class Kind { text, file, resource, instance, host };

struct OptionHelp {
  std::vector<std::string> names;     // "--yes"; none: its place says what it is.
  std::string value;                  // "TIME"; empty: it takes none.
  std::string help, fallback;         // fallback: what it is unless given.
  std::vector<std::string> accepted;  // Where only some values are.
  Kind kind = Kind::text;
  bool required = false, repeated = false;
};

struct SubcommandHelp {
  std::string name, help, footer;
  std::vector<OptionHelp> options;    // Those without names in their order.
  std::vector<SubcommandHelp> verbs;  // "add" of "host"
};

// Of agentctl, with every verb. (command_line.cpp)
[[nodiscard]] SubcommandHelp command_table();

// The names there are of a kind, from the agent; empty where it does not answer at once.
using NamesOf = std::function<std::vector<std::string>(Kind)>;

// What the last word may become; `words` are those behind "agentctl". One that is ":files" says
// that names of files are wanted, which the shell knows better.
[[nodiscard]] std::vector<std::string> complete(const SubcommandHelp& table,
                                                const std::vector<std::string>& words,
                                                const NamesOf& names_of);

// As a page of the manual: agentctl(1), for man(7).
[[nodiscard]] std::string manual_page(const SubcommandHelp& table, const std::string& version);

}  // namespace cierzo::ctl
