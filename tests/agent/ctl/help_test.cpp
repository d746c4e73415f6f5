// Tests the overview of agentctl, and its suggestions for unknown subcommands.
#include <algorithm>
#include <map>
#include <sstream>

#include "agent/ctl/suggestions.hpp"
#include "manifests/join.hpp"
#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::help_test {
namespace {

// Returns null if "host join" names no subcommand or group.
const Subcommand* find_command(const std::string& name) {
  static const Subcommand table = command_table();
  const Subcommand* found = &table;
  std::istringstream words(name);
  for (std::string word; found && words >> word;) found = found->find_subcommand(word);
  return found;
}

void expect_suggestions(const std::map<std::string, std::string>& cases) {
  for (const auto& [typed, expected] : cases) {
    const std::size_t last = typed.rfind(' ') + 1;
    const auto found =
        suggest_subcommands(*find_command(typed.substr(0, last)), typed.substr(last));
    EXPECT_EQ(manifests::join(found, ", "), expected) << typed;
    for (const std::string& name : found) EXPECT_NE(find_command(name), nullptr) << name;
  }
}

TEST_F(Ctl, TheHelpFitsOneScreenAndNamesRealSubcommands) {
  EXPECT_EQ(run({"--help"}), exit_done);
  const std::string help = out_;
  EXPECT_LT(std::ranges::count(help, '\n'), 24);
  std::istringstream lines(help);
  for (std::string line; std::getline(lines, line);) {
    EXPECT_LE(line.size(), 80U) << line;
    if (!line.starts_with("  ")) continue;
    std::istringstream names(line.substr(0, line.find("  ", 2)));
    for (std::string name; std::getline(names, name, ',');)
      EXPECT_NE(find_command(name), nullptr) << name;
  }
  EXPECT_EQ(run({}), exit_usage);
  EXPECT_EQ(err_, help);
  EXPECT_EQ(run({"job"}), exit_usage);
  EXPECT_NE(err_.find("\n  cancel "), std::string::npos) << err_;
}

TEST_F(Ctl, AnUnknownNounDoesNotLeadToTheVerbAlone) {
  for (const char* last : {"wiki", "--help"}) {
    EXPECT_EQ(run({"snapshots", "delete", last}), exit_usage);
    EXPECT_EQ(err_, "agentctl: unknown subcommand 'snapshots'; did you mean 'snapshot list'?\n");
  }
}

TEST_F(Ctl, TheNounVmLeadsToTheList) {
  EXPECT_EQ(run({"vm", "list"}), exit_usage);
  EXPECT_EQ(err_, "agentctl: unknown subcommand 'vm'; did you mean 'list'?\n");
}

TEST(Suggestions, TheWordsOfOtherToolsLeadToTheSameAction) {
  expect_suggestions({{"reboot", "restart"},
                      {"hosts", "host list"},
                      {"nodes", "host list"},
                      {"cluster status", "status"},
                      {"disk resize", "set"},
                      {"snapshot restore", "snapshot rollback"},
                      {"backup run", "backup create"},
                      {"image ls", "image list"},
                      {"drain", "host drain"},
                      {"undrain", "host undrain"},
                      {"confirm-lost", "host confirm-lost"},
                      {"backup repos", "backup repo list"},
                      {"host delete", "host remove"},
                      {"delte", "delete"}});
}

TEST(Suggestions, NoneIsMoreDestructiveThanTheTypedWord) {
  expect_suggestions({{"shutdown", "stop"},
                      {"destroy", "stop"},
                      {"shutdwon", ""},
                      {"de", "describe"},
                      {"select", ""},
                      {"rest", ""},
                      {"preset", ""},
                      {"restore", ""},
                      {"recover", ""},
                      {"purge", ""},
                      {"sop", "top"},
                      {"host move", ""},
                      {"host re", ""},
                      {"cluster stop", ""},
                      {"disk p", ""},
                      {"backup remove", "backup delete"}});
}

}  // namespace
}  // namespace cierzo::ctl::help_test
