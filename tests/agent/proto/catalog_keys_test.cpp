// Checks the table of the catalog's keys against the schemas, the sources and its page.
#include "agent/cluster/catalog_keys.hpp"

#include <fmt/core.h>
#include <google/protobuf/descriptor.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <regex>

#include "resources/os/files.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::catalog_keys_test {
namespace {

bool is_message(const CatalogKey& key) { return key.encoding.find('.') != key.encoding.npos; }

TEST(CatalogKeys, a_key_must_be_listed_for_its_level) {
  EXPECT_TRUE(is_listed_catalog_key("resource/shop", 1));
  EXPECT_TRUE(is_listed_catalog_key("move", 1));
  EXPECT_FALSE(is_listed_catalog_key("moved", 1));
  EXPECT_FALSE(is_listed_catalog_key("stopped/1", 1));
  EXPECT_FALSE(is_listed_catalog_key("resource/shop", 0));
}

TEST(CatalogKeys, the_rows_are_sorted_and_distinct_and_their_messages_exist) {
  EXPECT_TRUE(std::ranges::is_sorted(catalog_keys, {}, &CatalogKey::pattern));
  for (const CatalogKey& key : catalog_keys) {
    const auto overlaps = [&](const CatalogKey& other) { return other.matches(key.pattern); };
    EXPECT_EQ(std::ranges::count_if(catalog_keys, overlaps), 1) << key.pattern;
    if (!is_message(key)) continue;
    EXPECT_TRUE(google::protobuf::DescriptorPool::generated_pool()->FindMessageTypeByName(
        "cierzo." + std::string(key.encoding)))
        << key.encoding;
  }
}

// The simulation sees only the keys of the features that it has. This test finds the others by the
// names of their constants and functions, in the code that may write the catalog.
TEST(CatalogKeys, every_key_in_the_sources_is_listed) {
  const std::regex definition(
      R"re(\w+_(?:key|prefix)(?: =|\([^)]*\) \{\s+return) "([a-z][a-z/-]*)")re");
  int found = 0;
  for (const char* directory :
       {"election", "agent/api", "agent/cluster", "agent/leader", "agent/notify", "agent/proto"}) {
    for (const auto& file : std::filesystem::recursive_directory_iterator(source_path(directory))) {
      // The keys of checks.cpp name the findings of an upgrade.
      if (!file.is_regular_file() || file.path().string().ends_with("upgrade/checks.cpp")) continue;
      const std::string text = file_text(file.path());
      if (text.find("_key") == text.npos && text.find("_prefix") == text.npos) continue;
      for (std::sregex_iterator match(text.begin(), text.end(), definition), end; match != end;
           ++match, ++found) {
        EXPECT_TRUE(is_listed_catalog_key(match->str(1), UINT32_MAX))
            << file.path() << ": add " << match->str(1) << " to agent/cluster/catalog_keys.hpp";
      }
    }
  }
  EXPECT_GE(found, std::ssize(catalog_keys)) << "a listed key is no longer defined";
}

TEST(CatalogKeys, the_page_has_the_table) {
  std::string table = "| Key | Encoding | Level | Meaning |\n|---|---|---|---|\n";
  for (const CatalogKey& key : catalog_keys) {
    table += fmt::format("| `{0}` | {1}{2}{1} | {3} | {4} |\n", key.pattern,
                         is_message(key) ? "`" : "", key.encoding, key.level, key.meaning);
  }
  const std::string path = source_path("docs/design/CATALOG_KEYS.md"), page = file_text(path);
  const std::string wanted = page.substr(0, page.find("| Key |")) + table;
  if (std::getenv("CIERZO_REWRITE") != nullptr) {
    std::ofstream(path) << wanted;
    return;
  }
  EXPECT_EQ(page, wanted) << "run this test with CIERZO_REWRITE=1 to update " << path;
}

}  // namespace
}  // namespace cierzo::catalog_keys_test
