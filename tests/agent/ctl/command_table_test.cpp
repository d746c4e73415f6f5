// Checks the command table against the conventions in docs/design/STYLE.md, "Commands and options".
#include <map>
#include <regex>
#include <set>
#include <sstream>

#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::command_table_test {
namespace {

using Words = std::set<std::string>;

struct NamedOption {
  std::string command;
  const Option* option;
};

const Subcommand& root() {
  static const Subcommand table = command_table();
  return table;
}

// Returns the options of all commands, without positional arguments. A global one has no command.
std::vector<NamedOption> named_options() {
  std::vector<const Subcommand*> commands = root().leaves();
  commands.push_back(&root());
  std::vector<NamedOption> found;
  for (const Subcommand* command : commands) {
    for (const Option& option : command->options) {
      if (!option.is_positional()) found.push_back({std::string(command->info.name), &option});
    }
  }
  return found;
}

Words command_names() {
  Words names;
  for (const Subcommand* command : root().leaves()) names.emplace(command->info.name);
  return names;
}

TEST(CommandTable, AnOptionHasOnePlaceholder) {
  static const std::regex list_or_port(R"((,\.\.\.|\[:PORT\])$)");
  std::map<std::string, std::map<std::string, std::string>> uses;
  for (const auto& [command, option] : named_options()) {
    if (command == "inventory") continue;  // Ansible prescribes its options.
    uses[option->name][std::regex_replace(option->value_name, list_or_port, "")] = command;
  }
  ASSERT_GT(uses.size(), 100U);
  for (const auto& [name, commands] : uses)
    EXPECT_EQ(commands.size(), 1U) << name << ": " << testing::PrintToString(commands);
  EXPECT_TRUE(uses.at("--to").contains("HOST"));
}

TEST(CommandTable, NamesAreLowercaseWords) {
  static const std::regex command_name("[a-z]+([ -][a-z]+)*"), option_name("-(-[a-z0-9]+)+");
  for (const std::string& name : command_names())
    EXPECT_TRUE(std::regex_match(name, command_name)) << name;
  const std::map<std::string, std::string> short_names{{"--output", "-o"}, {"--yes", "-y"}};
  for (const auto& [command, option] : named_options()) {
    EXPECT_TRUE(std::regex_match(option->name, option_name)) << command << " " << option->name;
    const auto expected = short_names.find(option->name);
    EXPECT_EQ(option->short_name, expected == short_names.end() ? "" : expected->second)
        << command << " " << option->name;
    EXPECT_TRUE(command.empty() || root().find_option(option->name) == nullptr)
        << command << " hides the global " << option->name;
  }
}

TEST(CommandTable, SomeOptionsNeedACompanion) {
  for (const Subcommand* command : root().leaves()) {
    // A rolling upgrade limits each of its steps instead, so that it never ends within one.
    const char* time_limit = command->info.name == "host upgrade" ? "--sync-timeout" : "--timeout";
    for (const auto& [option, companion] :
         {std::pair{"--yes", "--dry-run"}, std::pair{"--no-wait", time_limit}}) {
      EXPECT_TRUE(!command->find_option(option) || command->find_option(companion))
          << command->info.name << " has " << option << " without " << companion;
    }
  }
}

TEST(CommandTable, GroupsUseTheCommonVerbs) {
  const Words common{"list", "show", "set", "add", "remove", "create", "delete"};
  // Add a verb here only if none of the common ones says what the command does.
  const std::map<std::string, Words> special{
      {"autoscale", {"simulate"}},
      {"backup", {"extract", "prune", "restore", "verify"}},
      {"backup repo", {"password", "unlock"}},
      {"catalog", {"export", "import"}},
      {"cluster", {"init", "recover", "shutdown", "upgrade"}},
      {"disk", {"abandon", "promote", "purge", "restore", "scrub"}},
      {"host",
       {"confirm-lost", "drain", "handover", "invite", "join", "replace", "rotate-key", "undrain",
        "upgrade"}},
      {"image", {"build", "import"}},
      {"job", {"cancel"}},
      {"lab", {"cards", "reimage"}},
      {"leader", {"handover"}},
      {"notify", {"test"}},
      {"snapshot", {"rollback"}},
      {"token", {"revoke"}}};
  std::map<std::string, Words> groups;
  for (const std::string& name : command_names()) {
    if (const std::size_t space = name.rfind(' '); space != name.npos)
      groups[name.substr(0, space)].insert(name.substr(space + 1));
  }
  std::map<std::string, Words> found;
  for (const auto& [group, verbs] : groups) {
    for (const std::string& verb : verbs) {
      if (!common.contains(verb)) found[group].insert(verb);
    }
    EXPECT_EQ(verbs.contains("add"), verbs.contains("remove")) << group;
    EXPECT_FALSE(verbs.contains("add") && (verbs.contains("create") || verbs.contains("delete")))
        << group;
    EXPECT_TRUE(verbs.contains("list") || !(verbs.contains("add") || verbs.contains("create")))
        << group;
  }
  EXPECT_EQ(found, special);
}

TEST(CommandTable, CommandsThatDeleteAskFirst) {
  for (const Subcommand* command : root().leaves()) {
    if (!Words{"delete", "purge", "prune", "reimage", "abandon"}.contains(command->name()))
      continue;
    EXPECT_NE(command->find_option("--yes"), nullptr) << command->info.name;
  }
}

// The parser checks the values before it prints the help, and the required arguments after that.
TEST_F(Ctl, EveryTimeHasTheSameUnits) {
  int count = 0;
  for (const NamedOption& use : named_options()) {
    const Option& option = *use.option;
    SCOPED_TRACE(use.command + " " + option.name);
    const bool holds_time = std::holds_alternative<std::chrono::seconds*>(option.target);
    EXPECT_TRUE(option.value_name == "TIME" || !holds_time);
    if (option.value_name != "TIME") continue;
    const auto accepts = [&](const std::string& value) {
      std::vector<std::string> words;
      std::istringstream command(use.command);
      for (std::string word; command >> word;) words.push_back(word);
      words.insert(words.end(), {option.name, value, "--help"});
      return run(words) == exit_done;
    };
    // An option may have a minimum or a maximum.
    EXPECT_TRUE(accepts("10m") || accepts("1d"));
    EXPECT_EQ(accepts("10m"), accepts("600s"));
    EXPECT_EQ(accepts("1d"), accepts("86400s"));
    EXPECT_EQ(accepts("1.5h"), accepts("90m"));
    EXPECT_FALSE(accepts("10x"));
    const std::string& usual = option.default_text;  // Some defaults are described in words.
    EXPECT_TRUE(usual.empty() || usual.find(' ') != usual.npos || accepts(usual)) << usual;
    ++count;
  }
  EXPECT_GT(count, 20);
}

TEST(CommandTable, RetiredNamesDoNotReturn) {
  Words present = command_names();
  for (const auto& [command, option] : named_options())
    present.insert({option->name, command + " " + option->name});
  for (const char* retired :
       {"graph", "history", "outputs", "job wait", "lab reset", "host shutdown", "cluster timing",
        "--abandon-snapshots", "--from", "host drain --keep-disks", "backup prune --id"})
    EXPECT_FALSE(present.contains(retired)) << retired;
}

}  // namespace
}  // namespace cierzo::ctl::command_table_test
