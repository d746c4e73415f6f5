// The documentation against the program: no page names a verb, an option, a section or a file that
// there is not, no example of a manifest is wrong, and the reference lacks no verb and no option.
// What its commands do is tried by the tests of systems; tests/debian/test_getting_started.py types
// all of docs/getting-started.md.
#include <gtest/gtest.h>

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <fstream>
#include <regex>
#include <set>
#include <sstream>

#include "agent/ctl/command_line.hpp"
#include "resources/model/attribute_table.hpp"
#include "tests/agent/api/api_server.hpp"

namespace cierzo::ctl {
namespace {

namespace fs = std::filesystem;

const fs::path root = CIERZO_SOURCE_DIR;

struct Document {
  std::string path;  // In the repository.
  std::string text;
};

std::string text_of(const fs::path& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

// What administrators read. docs/design is for developers, and cites what others wrote.
const std::vector<Document>& documents() {
  static const std::vector<Document> all = [] {
    std::vector<Document> found;
    for (const char* name : {"README.md", "CHANGELOG.md", "CONTRIBUTING.md"}) {
      found.push_back({name, text_of(root / name)});
    }
    for (const char* folder : {"docs", "agent/package/man"}) {
      for (const auto& entry : fs::directory_iterator(root / folder)) {
        if (entry.path().extension() != ".md") continue;
        found.push_back({fs::relative(entry.path(), root).string(), text_of(entry.path())});
      }
    }
    return found;
  }();
  return all;
}

// Code, without its indentation: what stands four columns in, up to a line that does not.
std::vector<std::string> blocks(const std::string& text) {
  std::vector<std::string> found(1);
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("    ")) {
      found.back() += line.substr(4) + "\n";
    } else if (line.empty() && !found.back().empty()) {
      found.back() += "\n";
    } else if (!found.back().empty()) {
      found.emplace_back();
    }
  }
  return found;
}

// The words of one command, as a shell takes them apart; what ends it ends them.
std::vector<std::string> words_at(const std::string& line, std::size_t at) {
  std::vector<std::string> words;
  std::string word;
  char quote = 0;
  const auto done = [&] {
    if (!word.empty()) words.push_back(std::move(word));
    word.clear();
  };
  for (; at < line.size(); ++at) {
    const char c = line[at];
    if (quote != 0) {
      if (c == quote) quote = 0;
      if (c != quote && quote != 0) word += c;
    } else if (c == '\'' || c == '"') {
      quote = c;
    } else if (c == ' ') {
      done();
    } else if (c == ':' && (at + 1 == line.size() || line[at + 1] == ' ')) {
      break;  // A sentence goes on.
    } else if (std::string("|&;<>)").find(c) != std::string::npos || (c == '#' && word.empty())) {
      break;
    } else {
      word += c;
    }
  }
  done();
  return words;
}

// Every command of agentctl in a piece of code, also behind `ssh node1` and in what programs
// advise.
std::vector<std::vector<std::string>> commands(const std::string& code) {
  std::vector<std::vector<std::string>> found;
  static const std::regex continued("\\\\\n *");
  std::istringstream lines(std::regex_replace(code, continued, ""));
  for (std::string line; std::getline(lines, line);) {
    for (std::size_t at = 0; (at = line.find("agentctl ", at)) != line.npos; at += 9) {
      if (at > 0 && line[at - 1] != ' ') continue;
      auto words = words_at(line, at);
      const bool synopsis = std::any_of(words.begin(), words.end(),
                                        [](const auto& word) { return word.starts_with("["); });
      // Not the box "agentctl" of a drawing either.
      if (words.size() > 1 && std::isgraph(static_cast<unsigned char>(words[1][0])) && !synopsis) {
        found.push_back(std::move(words));
      }
    }
  }
  return found;
}

std::string joined_words(const std::vector<std::string>& words) {
  std::string all;
  for (const std::string& word : words) all += (all.empty() ? "" : " ") + word;
  return all;
}

TEST(Documents, commands_are_understood) {
  std::size_t tried = 0;
  for (const Document& document : documents()) {
    for (const std::string& block : blocks(document.text)) {
      for (const auto& words : commands(block)) {
        std::vector<const char*> argv;
        for (const std::string& word : words) argv.push_back(word.c_str());
        std::istringstream in;
        std::ostringstream out, err;
        Terminal terminal{in, out, err};
        const auto parsed =
            parse_command_line(static_cast<int>(argv.size()), argv.data(), terminal);
        const int* code = std::get_if<int>(&parsed);
        EXPECT_EQ(code ? *code : exit_done, exit_done)
            << document.path << ": " << joined_words(words) << "\n"
            << err.str();
        ++tried;
      }
    }
  }
  EXPECT_GT(tried, 50U) << "where are they?";
}

// ---- What is only named: `agentctl plan --out FILE` in a sentence

// Says what is not there of "host set NAME --voter yes"; empty: all is.
std::string lacking(const std::string& text) {
  static const Subcommand table = command_table();
  static const std::regex option("--[a-z][a-z-]*");
  std::istringstream words(text);
  std::string name;
  words >> name;
  const Subcommand* subcommand = name.starts_with("-") ? &table : table.find_subcommand(name);
  if (subcommand == nullptr) return name;
  if (words >> name; !subcommand->subcommands.empty() && subcommand->find_subcommand(name))
    subcommand = subcommand->find_subcommand(name);
  for (std::sregex_iterator at(text.begin(), text.end(), option), end; at != end; ++at) {
    if (at->str() == "--help") continue;  // Every subcommand has it.
    if (!subcommand->find_option(at->str()) && !table.find_option(at->str())) return at->str();
  }
  return {};
}

TEST(Documents, what_sentences_name_exists) {
  static const std::regex span("`agentctl ([^`]+)`");
  static const std::regex space("\\s+");
  for (const Document& document : documents()) {
    const std::string text = std::regex_replace(document.text, space, " ");
    for (std::sregex_iterator at(text.begin(), text.end(), span), end; at != end; ++at) {
      const std::string named = (*at)[1];
      if (!std::islower(named[0]) && named[0] != '-') continue;  // `agentctl VERB --help`
      EXPECT_EQ(lacking(named), "") << document.path << ": agentctl " << named;
    }
  }
}

void expect_documented(const Subcommand& subcommand, const std::string& name,
                       const std::string& page) {
  if (subcommand.subcommands.empty()) {
    EXPECT_TRUE(std::regex_search(page, std::regex("`" + name + "[ `]"))) << name;
  }
  for (const Option& option : subcommand.options) {
    if (option.is_positional()) continue;
    EXPECT_NE(page.find(option.name), page.npos) << name << " " << option.name;
  }
  for (const Subcommand& one : subcommand.subcommands) {
    expect_documented(one, std::string(one.info.name), page);
  }
}

TEST(Documents, the_reference_is_whole) {
  const std::string page = text_of(root / "docs/agentctl.md");
  Subcommand table = command_table();
  expect_documented(table, "", page);
  std::istringstream lines(page);
  std::size_t rows = 0;
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("| `")) continue;
    std::string cell = line.substr(0, line.find(" | "));
    std::replace(cell.begin(), cell.end(), '`', ' ');
    if (!table.find_subcommand(cell.substr(3, cell.find(' ', 3) - 3))) continue;
    EXPECT_EQ(lacking(cell.substr(3)), "") << cell;
    ++rows;
  }
  EXPECT_GT(rows, 20U);
}

// ---- Manifests

TEST(Documents, every_common_attribute_is_explained) {
  const std::string page = text_of(root / "docs/manifests.md");
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    const std::string name(attribute.name);
    EXPECT_TRUE(std::regex_search(page, std::regex("\n\\|[^|\n]*`" + name + "`"))) << name;
  }
}

TEST(Documents, manifests_are_good) {
  test::ScratchFolder folder;
  const std::string key = folder.path + "/id.pub";
  std::ofstream(key)
      << "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2 a\n";
  static const std::regex yaml("^(#[^\n]*\n)*(\\w+):\n +[\\w-]+:\n");
  static const std::regex puppet("^(\\w+) \\{ '");
  static const std::regex keys("/root/\\.ssh/[\\w.]+");
  std::set<std::string> forms;
  for (const Document& document : documents()) {
    for (const std::string& block : blocks(document.text)) {
      std::smatch found;
      const bool is_yaml = std::regex_search(block, found, yaml);
      if (!is_yaml && !std::regex_search(block, found, puppet)) continue;
      if (!fs::exists(root / "resources/types" / found[is_yaml ? 2 : 1].str())) continue;
      const std::string path = folder.path + (is_yaml ? "/m.yaml" : "/m.pp");
      std::ofstream(path) << std::regex_replace(block, keys, key);
      const char* argv[] = {"agentctl", "validate", path.c_str()};
      std::istringstream in;
      std::ostringstream out, err;
      Terminal terminal{in, out, err};
      EXPECT_EQ(run(3, argv, terminal), exit_done) << document.path << ":\n" << block << err.str();
      forms.insert(document.path + (is_yaml ? " yaml" : " puppet"));
    }
  }
  EXPECT_TRUE(forms.contains("docs/manifests.md yaml"));
  EXPECT_TRUE(forms.contains("docs/manifests.md puppet"));
  EXPECT_TRUE(forms.contains("README.md yaml"));
}

// ---- References

std::set<std::string> headings(const std::string& path) {
  std::set<std::string> found;
  std::istringstream lines(text_of(root / path));
  for (std::string line; std::getline(lines, line);) {
    const std::size_t begin = line.find_first_not_of('#');
    if (begin > 0 && begin != line.npos && line[begin] == ' ') found.insert(line.substr(begin + 1));
  }
  return found;
}

// As Markdown's readers call a heading: "#work-on-a-host".
std::set<std::string> anchors(const std::string& path) {
  std::set<std::string> found;
  for (const std::string& heading : headings(path)) {
    std::string made = "#";
    for (const char letter : heading) {
      const auto c = static_cast<unsigned char>(letter);
      if (std::isalnum(c) || c == '-') made += static_cast<char>(std::tolower(c));
      if (c == ' ') made += '-';
    }
    found.insert(made);
  }
  return found;
}

TEST(Documents, references_lead_somewhere) {
  static const std::regex link("\\]\\(([^)#:]+)(#[^)]*)?\\)");
  static const std::regex file(
      "`((?:agent|docs|election|manifests|monitor|resources|tests)/[\\w./-]+)[^`]*`"
      "(?:, \"([^\"]+)\")?");
  static const std::regex space("\\s+");
  std::size_t seen = 0;
  for (const Document& document : documents()) {
    const std::string text = std::regex_replace(document.text, space, " ");
    const fs::path folder = fs::path(document.path).parent_path();
    for (std::sregex_iterator at(text.begin(), text.end(), link), end; at != end; ++at, ++seen) {
      const std::string path = (folder / (*at)[1].str()).lexically_normal().string();
      EXPECT_TRUE(fs::exists(root / path)) << document.path << ": " << at->str();
      if ((*at)[2].matched) {
        EXPECT_TRUE(anchors(path).contains((*at)[2])) << document.path << ": " << at->str();
      }
    }
    for (std::sregex_iterator at(text.begin(), text.end(), file), end; at != end; ++at, ++seen) {
      const std::string path = (*at)[1];
      EXPECT_TRUE(fs::exists(root / path)) << document.path << ": " << at->str();
      if ((*at)[2].matched) {
        EXPECT_TRUE(headings(path).contains((*at)[2])) << document.path << ": " << at->str();
      }
    }
  }
  EXPECT_GT(seen, 60U);
}

}  // namespace
}  // namespace cierzo::ctl
