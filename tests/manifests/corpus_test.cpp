// Each file in corpus/good must parse without diagnostics, and print as the YAML in its .expected
// file. Each file in corpus/bad must cause exactly the diagnostics in its .expected file.
// CIERZO_REWRITE=1 updates these files.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "manifests/parse.hpp"
#include "manifests/print.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::manifests::corpus_test {
namespace {

namespace fs = std::filesystem;

std::string read(const fs::path& path) {
  std::ifstream file(path, std::ios::binary);
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

fs::path corpus(const std::string& directory) {
  return fs::path(source_path()) / "tests/manifests/corpus" / directory;
}

std::vector<std::string> manifests_in(const std::string& directory) {
  std::vector<std::string> names;
  for (const auto& entry : fs::directory_iterator(corpus(directory))) {
    const fs::path extension = entry.path().extension();
    if (extension == ".pp" || extension == ".yaml") names.push_back(entry.path().filename());
  }
  std::sort(names.begin(), names.end());
  return names;
}

void compare(const fs::path& golden, const std::string& actual) {
  if (std::getenv("CIERZO_REWRITE") != nullptr) {
    std::ofstream(golden, std::ios::binary) << actual;
  }
  ASSERT_TRUE(fs::exists(golden)) << golden << " is missing; CIERZO_REWRITE=1 writes it";
  EXPECT_EQ(actual, read(golden));
}

std::string lines(const std::vector<Diagnostic>& diagnostics) {
  std::string text;
  for (const Diagnostic& diagnostic : diagnostics) text += to_string(diagnostic) + "\n";
  return text;
}

// The golden files show the number that was read.
void forget_source_text(Value& value) {
  value.typed.clear();
  if (auto* array = std::get_if<Array>(&value.data))
    std::ranges::for_each(*array, forget_source_text);
  if (auto* hash = std::get_if<Hash>(&value.data))
    std::ranges::for_each(*hash, forget_source_text, &Entry::value);
}

class Good : public testing::TestWithParam<std::string> {};
class Bad : public testing::TestWithParam<std::string> {};

TEST_P(Good, ParsesWithoutDiagnostics) {
  const fs::path path = corpus("good") / GetParam();
  Parsed parsed = parse(read(path), GetParam());
  EXPECT_EQ(lines(parsed.diagnostics), "");
  for (Declaration& declaration : parsed.declarations) {
    for (Entry& attribute : declaration.attributes) forget_source_text(attribute.value);
  }
  compare(path.string() + ".expected", print_yaml(parsed.declarations));
}

TEST_P(Bad, HasTheExpectedDiagnostics) {
  const fs::path path = corpus("bad") / GetParam();
  const Parsed parsed = parse(read(path), GetParam());
  EXPECT_FALSE(parsed.diagnostics.empty());
  compare(path.string() + ".expected", lines(parsed.diagnostics));
}

std::string test_name(const testing::TestParamInfo<std::string>& info) {
  std::string name = info.param;
  std::replace_if(
      name.begin(), name.end(), [](char c) { return c == '-' || c == '.'; }, '_');
  return name;
}

INSTANTIATE_TEST_SUITE_P(Corpus, Good, testing::ValuesIn(manifests_in("good")), test_name);
INSTANTIATE_TEST_SUITE_P(Corpus, Bad, testing::ValuesIn(manifests_in("bad")), test_name);

}  // namespace
}  // namespace cierzo::manifests::corpus_test
