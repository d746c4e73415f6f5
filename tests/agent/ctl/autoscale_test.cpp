// agentctl autoscale simulate, and the plot that it shares with describe.
#include "agent/ctl/output/plot.hpp"
#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::autoscale_test {
namespace {

constexpr const char* autoscaled_web =
    "web:\n  shop:\n    ensure: running\n    balancer: [10.0.0.1, a]\n    database: [10.0.0.2, a]\n"
    "    server: {ips: 10.0.0.11-10.0.0.18, image: a, autoscale: {headroom: 0%}}\n";

TEST_F(Ctl, SimulateReplaysATraceWithoutAnAgent) {
  const std::string manifest = file("web.yaml", autoscaled_web);
  const std::string trace = file("t.csv", "second,requests\n0,180000\n1800,540000\n");
  ASSERT_EQ(run({"autoscale", "simulate", manifest, trace, "--boot-time", "105s"}), 0) << err_;
  EXPECT_TRUE(
      out_.ends_with("VM-hours:   2.0 (the demand fills 2.0; always 8 would take 8.0)\n"
                     "shortfall:  2.0 min with too few ready instances (3.33 % of the time)\n"
                     "VM starts:  2, with a peak of 3 instances\n"
                     "peak rate:  300.00 per second (the trace's values are read as counts)\n"))
      << out_;
  EXPECT_EQ(requests(), "");
}

TEST_F(Ctl, SimulateRefusesAnInvalidOrUnsuitableTrace) {
  const std::string manifest = file("web.yaml", autoscaled_web);
  EXPECT_EQ(run({"autoscale", "simulate", manifest, "-"}, "0,1\n60,many\n"), 2);
  EXPECT_NE(err_.find("-:2:4: the value: must be a number"), std::string::npos) << err_;
  EXPECT_EQ(run({"autoscale", "simulate", manifest, "-"}, "1 0 -1 60 8\n"), 2);
  EXPECT_NE(err_.find("use a CSV trace for a policy with metric"), std::string::npos) << err_;
}

TEST(Plot, ShowsDemandShortfallBootsAndMissingMetrics) {
  const auto row = message<api::AutoscaleRow>(
      "history {demand: 0.5 desired: 2 ready: 2} history {demand: 2.5 desired: 4 ready: 2}"
      "history {demand: 2.5 desired: 4 ready: 4} history {desired: 4 ready: 4}");
  EXPECT_EQ(plot_scaling(row.history(), 80, "then", "now"),
            "     4 | .::\n"
            "     3 | !*:\n"
            "     2 |::::\n"
            "     1 |*:::\n"
            "     0 +---?\n"
            "        then  now\n"
            "  * demand   ! demand above ready   : ready   . starting   ? no metric\n");
}

}  // namespace
}  // namespace cierzo::ctl::autoscale_test
