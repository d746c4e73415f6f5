// Parses the manifests in corpus/good and corpus/bad against the built-in types, and the types in
// corpus/types. The diagnostics or instances must match each .expected file, which CIERZO_REWRITE=1
// updates. In a manifest, a line "== /path" starts the content of a file that it names.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "manifests/parse.hpp"
#include "resources/desired/expand.hpp"
#include "resources/model/instance.hpp"
#include "resources/schema/conflicts.hpp"
#include "resources/schema/export/validation.hpp"
#include "resources/schema/resource_parser.hpp"
#include "resources/schema/type_parser.hpp"
#include "tests/resources/read.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::test::corpus_test {
namespace {

namespace fs = std::filesystem;

std::string text_of(const fs::path& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), {}};
}

fs::path corpus(const std::string& directory) {
  return fs::path(source_path()) / "tests/resources/corpus" / directory;
}

std::vector<std::string> inputs_in(const std::string& directory) {
  std::vector<std::string> names;
  for (const auto& entry : fs::directory_iterator(corpus(directory))) {
    if (entry.path().extension() != ".expected") names.push_back(entry.path().filename());
  }
  std::sort(names.begin(), names.end());
  return names;
}

void compare(const fs::path& golden, const std::string& actual) {
  if (std::getenv("CIERZO_REWRITE")) std::ofstream(golden, std::ios::binary) << actual;
  ASSERT_TRUE(fs::exists(golden)) << golden << " is missing; CIERZO_REWRITE=1 writes it";
  EXPECT_EQ(actual, text_of(golden));
}

// Splits a corpus file into the manifest (key "") and the files that follow it.
std::map<std::string, std::string> split(const std::string& text) {
  std::map<std::string, std::string> parts;
  std::string* part = &parts[""];
  for (std::size_t begin = 0; begin < text.size();) {
    const std::size_t end = std::min(text.find('\n', begin), text.size() - 1) + 1;
    const std::string line = text.substr(begin, end - begin);
    if (line.starts_with("== /")) {
      part = &parts[line.substr(3, line.find_last_not_of("\r\n") - 2)];
    } else {
      *part += line;
    }
    begin = end;
  }
  return parts;
}

// The diagnostics of a corpus file, and one line for each VM of its valid resources.
struct Outcome {
  std::string messages, instances;
};

Outcome outcome_of(const std::string& text, const std::string& name) {
  const auto parts = split(text);
  const FileReader reader = [&](const std::string& path, std::string& error) {
    const auto found = parts.find(path);
    if (found != parts.end()) return std::optional<std::string>(found->second);
    error = "No such file or directory";
    return std::optional<std::string>{};
  };
  Outcome outcome;
  const manifests::Parsed parsed = manifests::parse(parts.at(""), name);
  for (const auto& diagnostic : parsed.diagnostics)
    outcome.messages += to_string(diagnostic) + "\n";
  std::vector<ResourceRead> all;
  for (const auto& declaration : parsed.declarations) {
    const Type& type = built_in(declaration.type);
    all.push_back(read_resource(declaration, type, reader));
    for (const auto& each : all.back().diagnostics) outcome.messages += to_string(each) + "\n";
    if (!all.back().resource) continue;
    const Type& own = all.back().own_type ? *all.back().own_type : type;
    EXPECT_EQ(find_record_errors(*all.back().resource, own), std::vector<std::string>{});
    for (const Instance& i : expand(*all.back().resource, own)) {
      outcome.instances += i.name.value + " " + i.address + " " + i.mac + " " + i.image + " " +
                           std::to_string(i.memory_kib) + " KiB\n";
    }
  }
  std::vector<ConflictCandidate> candidates;
  for (const ResourceRead& each : all) {
    if (each.draft.ensure != Ensure::absent) candidates.push_back({&each.draft, &each.places});
  }
  for (const std::string& conflict : conflicts(candidates)) outcome.messages += conflict + "\n";
  return outcome;
}

class Good : public testing::TestWithParam<std::string> {};
class Bad : public testing::TestWithParam<std::string> {};
class TypeFile : public testing::TestWithParam<std::string> {};

TEST_P(Good, HasTheExpectedInstances) {
  const fs::path path = corpus("good") / GetParam();
  const Outcome outcome = outcome_of(text_of(path), GetParam());
  EXPECT_EQ(outcome.messages, "");
  compare(path.string() + ".expected", outcome.instances);
}

TEST_P(Bad, HasTheExpectedDiagnostics) {
  const fs::path path = corpus("bad") / GetParam();
  const Outcome outcome = outcome_of(text_of(path), GetParam());
  EXPECT_NE(outcome.messages, "");
  EXPECT_EQ(outcome.messages.find("hunter2"), std::string::npos) << "a message quotes a password";
  compare(path.string() + ".expected", outcome.messages);
}

TEST_P(TypeFile, HasTheExpectedDiagnostics) {
  const fs::path path = corpus("types") / GetParam();
  const TypeRead read = read_type({{"type.yaml", text_of(path)}, {"go", "#!/bin/sh\n"}}, "t");
  std::string messages;
  for (const auto& diagnostic : read.diagnostics) messages += to_string(diagnostic) + "\n";
  EXPECT_EQ(read.type.has_value(), GetParam() == "good.yaml");
  compare(path.string() + ".expected", messages);
}

std::string test_name(const testing::TestParamInfo<std::string>& info) {
  std::string name = info.param;
  std::replace_if(
      name.begin(), name.end(), [](char c) { return c == '-' || c == '.'; }, '_');
  return name;
}

INSTANTIATE_TEST_SUITE_P(Corpus, Good, testing::ValuesIn(inputs_in("good")), test_name);
INSTANTIATE_TEST_SUITE_P(Corpus, Bad, testing::ValuesIn(inputs_in("bad")), test_name);
INSTANTIATE_TEST_SUITE_P(Corpus, TypeFile, testing::ValuesIn(inputs_in("types")), test_name);

}  // namespace
}  // namespace cierzo::test::corpus_test
