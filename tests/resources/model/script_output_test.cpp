// The marks with which a script's output is hidden from readers.
#include "resources/common/script_output.hpp"

#include <gtest/gtest.h>

#include "resources/common/text.hpp"

namespace cierzo::script_output_test {
namespace {

const std::string note = "(only operators see the output)";

TEST(ScriptOutput, IsHiddenWhateverItContains) {
  for (const char* output :
       {"secret", "a › secret ‹ b", "one\nsecret", "\xe2\x80\x1b[m\xba secret"}) {
    EXPECT_EQ(hide_output("exit status 1: " + quote_output(output) + "; retry"),
              "exit status 1: " + note + "; retry");
  }
}

TEST(ScriptOutput, KeepsItsEndWhenAMessageIsShortened) {
  const std::string message = brief("failed: " + quote_output(std::string(500, 'x'))) + "; retry";
  EXPECT_EQ(hide_output(message), "failed: " + note + "; retry");
}

TEST(ScriptOutput, WithoutItsEndIsHiddenUpToTheEndOfItsJsonString) {
  EXPECT_EQ(hide_output_in_strings(R"({"a":"x ‹say \"secret\" \\","b":"‹secret› y"})"),
            R"({"a":"x )" + note + R"(","b":")" + note + R"( y"})");
}

}  // namespace
}  // namespace cierzo::script_output_test
