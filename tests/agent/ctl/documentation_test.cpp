// Checks every Markdown file of the repository against the program: subcommands, options, links
// and paths must exist, manifests must be valid, and generated pages must be up to date.
// tests/debian/test_getting_started.py also runs the commands of docs/getting-started.md.
#include <gtest/gtest.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <regex>
#include <set>
#include <sstream>

#include "agent/ctl/command_line.hpp"
#include "agent/ctl/manual.hpp"
#include "manifests/join.hpp"
#include "resources/model/attribute_table.hpp"
#include "tests/agent/api/api_server.hpp"
#include "tests/support/certificates.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::ctl::documentation_test {
namespace {

namespace fs = std::filesystem;

const fs::path root = source_path();

struct Document {
  std::string path;  // Relative to the root of the repository.
  std::string text;
};

std::string text_of(const fs::path& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

// Returns the files of the repository, without hidden directories and build output.
std::vector<std::string> repository_files() {
  std::vector<std::string> found;
  for (fs::recursive_directory_iterator entry(root), end; entry != end; ++entry) {
    const std::string name = entry->path().filename().string();
    if (name.starts_with('.') || name == "__pycache__" ||
        (entry.depth() == 0 && name.starts_with("build"))) {
      entry.disable_recursion_pending();
    } else if (entry->is_regular_file()) {
      found.push_back(entry->path().lexically_relative(root).string());
    }
  }
  return found;
}

const std::vector<Document>& documents() {
  static const std::vector<Document> all = [] {
    std::vector<Document> found;
    for (const std::string& path : repository_files()) {
      if (path.ends_with(".md")) found.push_back({path, text_of(root / path)});
    }
    return found;
  }();
  return all;
}

struct Markdown {
  std::vector<std::string> blocks;  // Fenced and indented code blocks, without their indentation.
  std::string prose;                // All lines outside the fenced blocks.
};

Markdown split_markdown(const std::string& text) {
  Markdown page{{""}, {}};
  bool fenced = false;
  std::size_t fence_indent = 0;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    const std::size_t indent = std::min(line.find_first_not_of(' '), line.size());
    if (line.substr(indent).starts_with("```")) {
      fenced = !fenced;
      fence_indent = indent;
      page.blocks.emplace_back();
      continue;
    }
    if (fenced) {
      page.blocks.back() += line.substr(std::min(indent, fence_indent)) + "\n";
      continue;
    }
    page.prose += line + "\n";
    if (indent >= 4) {
      page.blocks.back() += line.substr(4) + "\n";
    } else if (line.empty() && !page.blocks.back().empty()) {
      page.blocks.back() += "\n";
    } else if (!page.blocks.back().empty()) {
      page.blocks.emplace_back();
    }
  }
  std::erase(page.blocks, "");
  return page;
}

// Returns the text outside fenced blocks on a single line.
std::string flat_prose(const Document& document) {
  std::istringstream words(split_markdown(document.text).prose);
  std::string text;
  for (std::string word; words >> word;) text += word + " ";
  return text;
}

// Splits the command that starts at `at` into words as a shell would, up to the end of the command.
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
      break;  // The rest of the line is a message.
    } else if (std::string("|&;<>)").find(c) != std::string::npos || (c == '#' && word.empty())) {
      break;
    } else {
      word += c;
    }
  }
  done();
  return words;
}

// Returns the agentctl commands in a code block, including those after a prompt, after `ssh node1`
// and in hints.
std::vector<std::vector<std::string>> commands(const std::string& code) {
  std::vector<std::vector<std::string>> found;
  static const std::regex continued("\\\\\n *");
  static const std::regex wrapped_hint("(\n( *)=> .*)\n\\2 {5}");
  std::istringstream lines(
      std::regex_replace(std::regex_replace(code, continued, ""), wrapped_hint, "$1 "));
  for (std::string line; std::getline(lines, line);) {
    for (std::size_t at = 0; (at = line.find("agentctl ", at)) != line.npos; at += 9) {
      if (at > 0 && line[at - 1] != ' ') continue;
      auto words = words_at(line, at);
      const bool synopsis = std::any_of(words.begin(), words.end(),
                                        [](const auto& word) { return word.starts_with("["); });
      // Skip synopses, and the word "agentctl" in a diagram.
      if (words.size() > 1 && std::isgraph(static_cast<unsigned char>(words[1][0])) && !synopsis) {
        found.push_back(std::move(words));
      }
    }
  }
  return found;
}

TEST(Documents, FencedAndIndentedBlocksAreFound) {
  const Markdown page = split_markdown(
      "# Title\n\n    agentctl host list\ntext\n  ```console\n  # agentctl host drain node2\n  "
      "done\n  "
      "```\n");
  ASSERT_EQ(page.blocks, (std::vector<std::string>{"agentctl host list\n",
                                                   "# agentctl host drain node2\ndone\n"}));
  EXPECT_EQ(manifests::join(commands(page.blocks[1]).at(0), " "), "agentctl host drain node2");
  EXPECT_EQ(page.prose.find("drain"), std::string::npos);
}

TEST(Documents, CommandsInCodeBlocksParse) {
  std::size_t tried = 0;
  for (const Document& document : documents()) {
    // This page defines the scenario language, whose agentctl commands have their own syntax.
    if (document.path == "tests/scenarios/README.md") continue;
    for (const std::string& block : split_markdown(document.text).blocks) {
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
            << document.path << ": " << manifests::join(words, " ") << "\n"
            << err.str();
        ++tried;
      }
    }
  }
  EXPECT_GT(tried, 50U) << "too few commands were found";
}

// Returns the first subcommand or option in "host set NAME --voter yes" that does not exist, or an
// empty string.
std::string find_unknown_word(const std::string& text) {
  static const Subcommand table = command_table();
  static const std::regex option("--[a-z][a-z-]*");
  std::istringstream words(text);
  std::string name;
  words >> name;
  const Subcommand* subcommand = name.starts_with("-") ? &table : table.find_subcommand(name);
  if (subcommand == nullptr) return name;
  while (subcommand != &table && !subcommand->subcommands.empty() && words >> name &&
         std::ranges::all_of(name, [](char c) { return c >= 'a' && c <= 'z'; })) {
    subcommand = subcommand->find_subcommand(name);
    if (subcommand == nullptr) return name;
  }
  for (std::sregex_iterator at(text.begin(), text.end(), option), end; at != end; ++at) {
    if (at->str() == "--help") continue;  // Every subcommand has it.
    if (!subcommand->find_option(at->str()) && !table.find_option(at->str())) return at->str();
  }
  return {};
}

TEST(Documents, CommandsInSentencesExist) {
  static const std::regex span("`agentctl ([^`]+)`");

  for (const Document& document : documents()) {
    const std::string text = flat_prose(document);
    for (std::sregex_iterator at(text.begin(), text.end(), span), end; at != end; ++at) {
      const std::string named = (*at)[1];
      if (!std::islower(named[0]) && named[0] != '-') continue;  // `agentctl SUBCOMMAND --help`
      EXPECT_EQ(find_unknown_word(named), "") << document.path << ": agentctl " << named;
    }
  }
}

// Returns the commands that the messages in C++ source advise, after a colon or in backquotes. A
// simple expression between two literals becomes "1". A command ends at any other expression, and
// is then marked as incomplete.
std::vector<std::pair<std::string, bool>> advised_commands(const std::string& source) {
  static const std::regex adjacent(R"("\s+")");
  static const std::regex value(
      R"(" \+\s+[\w.>*:-]+(\([\w.>-]*(\(\))?\))?[\w.]*( \+\s+"|(?=[,;)}]))|\{\d?\})");
  static const std::regex command(R"(^ ?agentctl ([a-z].*?)(\. |[;,`"\\\n)}<]| &&)(\s*\+)?)");
  std::vector<std::pair<std::string, bool>> found;
  for (std::size_t at = 1; (at = source.find("agentctl", at)) != source.npos; ++at) {
    const std::size_t line = source.rfind('\n', at) + 1;
    if (source.substr(line, at - line).find("//") != source.npos) continue;
    const std::size_t from = at - std::min<std::size_t>(at, 80);
    const std::string before = std::regex_replace(source.substr(from, at - from), adjacent, "");
    if (!before.ends_with(": ") && !before.ends_with("`")) continue;
    if (before.ends_with("example: ")) continue;  // Its expressions can be keywords.
    const std::string text =
        std::regex_replace(std::regex_replace(source.substr(at, 400), adjacent, ""), value, "1");
    if (std::smatch match; std::regex_search(text, match, command))
      found.emplace_back(match[1], !match[3].matched);
  }
  return found;
}

// A command without arguments is only named. One with arguments must have all that are required.
TEST(Messages, AdvisedCommandsParse) {
  static const std::regex placeholder(R"(\b[A-Z]+(=\w+)?\b)");
  static const std::regex has_argument(R"( (1|[A-Z]+)\b)");
  static const std::regex glued_value(R"(([a-z])1\b)");
  std::size_t parsed_count = 0;
  for (const std::string& path : repository_files()) {
    if (!path.ends_with("pp") || path.starts_with("tests/")) continue;
    for (const auto& [advised, is_complete] : advised_commands(text_of(root / path))) {
      const std::string text = std::regex_replace(advised, glued_value, "$1 1");
      EXPECT_EQ(find_unknown_word(text), "") << path << ": agentctl " << text;
      if (!is_complete || !std::regex_search(text, has_argument) ||
          text.find_first_of("[|") != text.npos)
        continue;
      const std::vector<std::string> words =
          words_at("agentctl " + std::regex_replace(text, placeholder, "1"), 0);
      std::vector<const char*> argv;
      for (const std::string& word : words) argv.push_back(word.c_str());
      std::istringstream in;
      std::ostringstream out, err;
      Terminal terminal{in, out, err};
      const auto parsed = parse_command_line(static_cast<int>(argv.size()), argv.data(), terminal);
      EXPECT_FALSE(std::holds_alternative<int>(parsed)) << path << ": agentctl " << text << "\n"
                                                        << err.str();
      ++parsed_count;
    }
  }
  EXPECT_GT(parsed_count, 100U) << "too few commands were found";
}

void expect_up_to_date(const std::string& path, const std::string& generated) {
  if (std::getenv("CIERZO_REWRITE") != nullptr) std::ofstream(root / path) << generated;
  EXPECT_EQ(text_of(root / path), generated)
      << path << " is out of date; run this test with CIERZO_REWRITE=1";
}

TEST(Documents, GeneratedPagesAreUpToDate) {
  expect_up_to_date("docs/reference/agentctl.md", subcommand_reference(command_table()));
  expect_up_to_date("docs/reference/configuration.md", configuration_reference());
}

TEST(Documents, TheReferenceHasEverySubcommandAndOption) {
  const Subcommand table = command_table();
  const std::string page = subcommand_reference(table);
  ASSERT_GT(table.leaves().size(), 20U);
  for (const Option& option : table.options)
    EXPECT_NE(page.find("- `" + option.name), page.npos) << option.name;
  for (const Subcommand* subcommand : table.leaves()) {
    const std::string name(subcommand->info.name);
    const std::size_t start = page.find("\n### " + name + "\n");
    ASSERT_NE(start, page.npos) << name;
    const std::string section = page.substr(start, page.find("\n##", start + 1) - start);
    EXPECT_EQ(std::ranges::count(category_of(name).names, name), 1) << name << " has no category";
    EXPECT_FALSE(subcommand->info.summary.empty()) << name;
    EXPECT_FALSE(subcommand->info.examples.empty()) << name;
    for (const Option& option : subcommand->options) {
      EXPECT_NE(section.find("- `" + option.name), section.npos) << name << " " << option.name;
    }
  }
}

TEST(Documents, EveryCommonAttributeIsDocumented) {
  const std::string page = text_of(root / "docs/reference/manifests.md");
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    const std::string name(attribute.name);
    EXPECT_TRUE(std::regex_search(page, std::regex("\n\\|[^|\n]*`" + name + "`"))) << name;
  }
}

TEST(Documents, ManifestsAreValid) {
  test::ScratchDirectory directory;
  const std::string key = directory.path + "/id.pub";
  std::ofstream(key)
      << "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ a\n";
  const std::string certificate = directory.path + "/tls.pem";
  std::ofstream(certificate) << test::pem::certificate << test::pem::private_key;
  static const std::regex tls_files("(tls_\\w+: )/\\S+");
  static const std::regex yaml(R"(^(#.*\n|\n)*(\w+): *(#.*)?\n( *#.*\n)* +[\w-]+: *(#.*)?\n)");
  static const std::regex puppet(R"(^([#$].*\n|\n)*(\w+) \{ ')");
  static const std::regex keys("/root/[\\w./]+");
  std::set<std::string> forms;
  for (const Document& document : documents()) {
    for (const std::string& block : split_markdown(document.text).blocks) {
      std::smatch found;
      const bool is_yaml = std::regex_search(block, found, yaml);
      if (!is_yaml && !std::regex_search(block, found, puppet)) continue;
      if (!fs::exists(root / "resources/types" / found[2].str())) continue;
      const std::string path = directory.path + (is_yaml ? "/m.yaml" : "/m.pp");
      std::ofstream(path) << std::regex_replace(std::regex_replace(block, keys, key), tls_files,
                                                "$1" + certificate);
      const char* argv[] = {"agentctl", "validate", path.c_str()};
      std::istringstream in;
      std::ostringstream out, err;
      Terminal terminal{in, out, err};
      EXPECT_EQ(run(3, argv, terminal), exit_done) << document.path << ":\n" << block << err.str();
      forms.insert(document.path + (is_yaml ? " yaml" : " puppet"));
    }
  }
  EXPECT_TRUE(forms.contains("docs/reference/manifests.md yaml"));
  EXPECT_TRUE(forms.contains("docs/reference/manifests.md puppet"));
  EXPECT_TRUE(forms.contains("README.md yaml"));
}

std::set<std::string> headings(const std::string& path) {
  std::set<std::string> found;
  std::istringstream lines(split_markdown(text_of(root / path)).prose);
  for (std::string line; std::getline(lines, line);) {
    const std::size_t begin = line.find_first_not_of('#');
    if (begin > 0 && begin != line.npos && line[begin] == ' ') found.insert(line.substr(begin + 1));
  }
  return found;
}

// Returns the anchors that GitHub derives from the headings: "#live-migration".
std::set<std::string> anchors(const std::string& path) {
  std::set<std::string> found;
  for (const std::string& heading : headings(path)) {
    std::string result = "#";
    for (const char letter : heading) {
      const auto c = static_cast<unsigned char>(letter);
      if (std::isalnum(c) || c == '-' || c == '_') result += static_cast<char>(std::tolower(c));
      if (c == ' ') result += '-';
    }
    found.insert(result);
  }
  return found;
}

TEST(Documents, LinksAndPathsResolve) {
  static const std::regex link("\\]\\(([^)#:]*)(#[^)]*)?\\)");
  static const std::regex file(
      "`((?:agent|docs|election|manifests|monitor|resources|tests)/[\\w./-]+)[^`]*`"
      "(?:, \"([^\"]+)\")?");

  std::size_t seen = 0;
  for (const Document& document : documents()) {
    const std::string text = flat_prose(document);
    const fs::path directory = fs::path(document.path).parent_path();
    for (std::sregex_iterator at(text.begin(), text.end(), link), end; at != end; ++at, ++seen) {
      const std::string path = (*at)[1].length() == 0
                                   ? document.path
                                   : (directory / (*at)[1].str()).lexically_normal().string();
      EXPECT_TRUE(fs::exists(root / path)) << document.path << ": " << at->str();
      if ((*at)[2].matched) {
        EXPECT_TRUE(anchors(path).contains((*at)[2])) << document.path << ": " << at->str();
      }
    }
    for (std::sregex_iterator at(text.begin(), text.end(), file), end; at != end; ++at, ++seen) {
      const std::string path = (*at)[1];
      // Skip placeholders, wildcards and sample diagnostics such as `manifests/web.yaml:14:9: ...`.
      const char after = *(*at)[1].second;
      if (path.find("NAME") != path.npos || after == '*' || after == ':') continue;
      EXPECT_TRUE(fs::exists(root / path)) << document.path << ": " << at->str();
      if ((*at)[2].matched) {
        EXPECT_TRUE(headings(path).contains((*at)[2])) << document.path << ": " << at->str();
      }
    }
  }
  EXPECT_GT(seen, 60U);
}

// Messages and comments refer to the manual by path, optionally followed by an anchor or a heading.
TEST(Documents, PagesNamedInSourceCodeExist) {
  static const std::regex page(
      R"re(^(docs/[\w/-]+\.(?:md|json|yaml|png))(?:(#[\w-]+)|, "([^"]+)")?)re");
  std::size_t seen = 0;
  for (const std::string& path : repository_files()) {
    if (path.ends_with(".md")) continue;
    const std::string text = text_of(root / path);
    for (std::size_t at = 0; (at = text.find("docs/", at)) != text.npos; ++at) {
      const std::string rest = text.substr(at, text.find('\n', at) - at);
      std::smatch found;
      if (!std::regex_search(rest, found, page)) continue;
      ++seen;
      EXPECT_TRUE(fs::exists(root / found.str(1)) &&
                  (!found[2].matched || anchors(found[1]).contains(found[2])) &&
                  (!found[3].matched || headings(found[1]).contains(found[3])))
          << path << ": " << found.str();
    }
  }
  EXPECT_GT(seen, 10U);
}

}  // namespace
}  // namespace cierzo::ctl::documentation_test
