// Runs each file of tests/scenarios as a test. It compares the output line by line, and fails if a
// checker of the simulation finds a violation.
#include <gtest/gtest.h>

#include "agent/runtime/log.hpp"
#include "tests/scenarios/scenario.hpp"

namespace cierzo::simulation::scenario_test {
namespace {

class Scenarios : public testing::TestWithParam<std::filesystem::path> {
 protected:
  static void SetUpTestSuite() { log::start(log::Level::error); }
};

TEST_P(Scenarios, ReadAsWritten) {
  Scenario scenario;
  test::run_transcript(GetParam(), [&](const test::Command& command) { return scenario(command); });
  ASSERT_NE(scenario.cluster(), nullptr);
  EXPECT_EQ(scenario.cluster()->checker().failures(), std::vector<std::string>{});
  EXPECT_EQ(scenario.cluster()->checker().started_too_often(), "");
}

INSTANTIATE_TEST_SUITE_P(Simulator, Scenarios,
                         testing::ValuesIn(test::transcripts_in("tests/scenarios")),
                         [](const auto& file) { return test::transcript_name(file.param); });

}  // namespace
}  // namespace cierzo::simulation::scenario_test
