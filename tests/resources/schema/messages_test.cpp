// Checks that every message of the manifest, type and template parsers is tested. Each string
// literal that looks like prose must occur in a corpus' expected output or in a unit test.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "tests/support/source_path.hpp"

namespace cierzo::test::messages_test {
namespace {

namespace fs = std::filesystem;

std::string text_of(const fs::path& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), {}};
}

// Stands for a `{}` of a format string.
constexpr char placeholder = '\x01';

// Extracts the string literals of C++ code and joins adjacent ones. Skips comments and #include.
std::vector<std::string> literals_of(std::string_view code) {
  std::vector<std::string> found;
  bool joins = false;  // Only white space follows the last literal.
  bool is_format = false;
  for (std::size_t i = 0; i < code.size(); ++i) {
    const std::string_view rest = code.substr(i);
    if (rest.starts_with("//") || rest.starts_with("#include")) {
      i = std::min(code.find('\n', i), code.size());
    } else if (rest[0] == '\'' && rest.size() > 2 && (rest[2] == '\'' || rest[1] == '\\')) {
      i += rest[1] == '\\' ? 3 : 2;
      joins = false;
    } else if (rest.starts_with("R\"(")) {
      const std::size_t end = std::min(code.find(")\"", i), code.size());
      found.emplace_back(code.substr(i + 3, end - i - 3));
      i = end + 1;
      joins = false;
    } else if (rest[0] == '"') {
      const std::string_view before = code.substr(0, code.find_last_not_of(" \n", i - 1) + 1);
      if (!joins) is_format = before.ends_with("fmt::format(");
      std::string text;
      for (++i; i < code.size() && code[i] != '"'; ++i) {
        if (is_format && code.substr(i).starts_with("{}")) {
          text += placeholder;
          ++i;
          continue;
        }
        const std::size_t blank = std::string_view("tnrvf").find(code[i + 1]);
        if (code[i] == '\\') ++i;
        text += code[i - 1] == '\\' && blank != std::string_view::npos ? ' ' : code[i];
      }
      if (joins) {
        found.back() += text;
      } else {
        found.push_back(text);
      }
      joins = true;
    } else if (rest[0] != ' ' && rest[0] != '\n') {
      joins = false;
    }
  }
  return found;
}

bool looks_like_prose(std::string_view text) {
  const std::size_t blank = text.find(' ');
  if (blank == std::string_view::npos || text.size() < 6) return false;
  return text.find_first_of("abcdefghijklmnopqrstuvwxyz") != std::string_view::npos;
}

// True if one line of `golden` has all parts of the literal between its placeholders, in order.
bool occurs_in(const std::string& golden, const std::string& literal) {
  if (literal.find(placeholder) == literal.npos) return golden.find(literal) != golden.npos;
  std::istringstream lines(golden);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream parts(literal);
    std::size_t at = 0;
    for (std::string part; at != line.npos && std::getline(parts, part, placeholder);) {
      at = line.find(part, at);
      if (at != line.npos) at += part.size();
    }
    if (at != line.npos) return true;
  }
  return false;
}

std::string all_golden() {
  std::string text;
  for (const char* directory : {"tests/manifests/corpus", "tests/resources/corpus"}) {
    for (const auto& entry :
         fs::recursive_directory_iterator(fs::path(source_path()) / directory)) {
      if (entry.path().extension() == ".expected") text += text_of(entry.path());
    }
  }
  text += text_of(fs::path(source_path()) /
                  "docs/reference/manifests.md");  // The attributes' summaries.
  // These test the messages that need a cluster, a directory or a huge input.
  for (const char* test :
       {"tests/resources/schema/resource_test.cpp", "tests/resources/schema/type_test.cpp",
        "tests/resources/schema/cloud_init_test.cpp", "tests/resources/schema/host_checks_test.cpp",
        "tests/resources/schema/interfaces_test.cpp", "tests/resources/schema/settings_test.cpp",
        "tests/manifests/parse_test.cpp", "tests/manifests/diagnostic_test.cpp",
        "tests/resources/domain_xml/domain_xml_test.cpp", "tests/agent/ctl/saved_files_test.cpp"}) {
    for (const std::string& literal : literals_of(text_of(fs::path(source_path()) / test))) {
      text += literal + "\n";
    }
  }
  return text;
}

TEST(Messages, OfTheParsersAreAllTested) {
  const std::string golden = all_golden();
  std::size_t messages = 0;
  for (const char* file : {"manifests/diagnostic.cpp",
                           "manifests/parse.cpp",
                           "manifests/puppet/parser.cpp",
                           "manifests/puppet/advice.cpp",
                           "manifests/puppet/grammar.hpp",
                           "manifests/puppet/model.cpp",
                           "manifests/puppet/scalar.cpp",
                           "manifests/source.cpp",
                           "manifests/text_file.cpp",
                           "manifests/value.cpp",
                           "manifests/yaml.cpp",
                           "manifests/yaml_tree.cpp",
                           "resources/common/ipv4.cpp",
                           "resources/schema/affinity_rules.cpp",
                           "resources/schema/attributes.cpp",
                           "resources/schema/cloud_init.cpp",
                           "resources/schema/conflicts.cpp",
                           "resources/domain_xml/template.cpp",
                           "resources/model/attribute_table.cpp",
                           "resources/model/network/network.cpp",
                           "resources/schema/inline_roles.cpp",
                           "resources/schema/resource_parser.cpp",
                           "resources/schema/role_addresses.cpp",
                           "resources/schema/colocated_roles.cpp",
                           "resources/schema/type_parser.cpp",
                           "resources/schema/type_fields.cpp",
                           "resources/schema/type_loader.cpp"}) {
    const std::string code = text_of(fs::path(source_path()) / file);
    ASSERT_FALSE(code.empty()) << file;
    for (const std::string& literal : literals_of(code)) {
      // Tests run as root, who can read every file. A key's first line is not a message.
      if (!looks_like_prose(literal) || literal == ": cannot be read" ||
          literal.starts_with("-----BEGIN")) {
        continue;
      }
      // These are attribute values that `plan` shows, not messages.
      if (literal == "all hosts") continue;
      ++messages;
      EXPECT_TRUE(occurs_in(golden, literal)) << file << ": no golden file has: " << literal;
    }
  }
  EXPECT_GT(messages, 150U) << "too few messages were found";
}

}  // namespace
}  // namespace cierzo::test::messages_test
