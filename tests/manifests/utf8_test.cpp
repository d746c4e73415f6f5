#include "manifests/utf8.hpp"

#include <gtest/gtest.h>

namespace cierzo::manifests::utf8_test {
namespace {

TEST(Utf8, FindsTheFirstInvalidByte) {
  EXPECT_EQ(find_invalid_utf8("aé€\xf4\x8f\xbf\xbf"), std::string_view::npos);
  EXPECT_EQ(find_invalid_utf8("é\xe2\x82"), 2U) << "truncated";
  EXPECT_EQ(find_invalid_utf8("a\xe0\x80\xaf"), 1U) << "overlong";
  EXPECT_EQ(find_invalid_utf8("\xed\xa0\x80"), 0U) << "a surrogate";
  EXPECT_EQ(find_invalid_utf8("\xf4\x90\x80\x80"), 0U) << "beyond U+10FFFF";
}

TEST(Utf8, ReplacesEachInvalidByte) {
  EXPECT_EQ(replace_invalid_utf8("a\xe2\x82é\xff\xf0\x9f"), "a??é???");
  EXPECT_EQ(replace_invalid_utf8(""), "");
}

TEST(Utf8, MeasuresTheFirstCharacter) {
  EXPECT_EQ(utf8_length("ab"), 1U);
  EXPECT_EQ(utf8_length("€\xff"), 3U);
  EXPECT_EQ(utf8_length("\xe2\x82z"), 0U);
  EXPECT_EQ(utf8_length(""), 0U);
}

}  // namespace
}  // namespace cierzo::manifests::utf8_test
