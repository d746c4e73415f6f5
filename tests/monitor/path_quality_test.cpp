// Tests which results of probes blame a host. The cluster simulator has the ordinary faults.
#include "monitor/health/path_quality.hpp"

#include <gtest/gtest.h>

namespace cierzo::path_quality_test {
namespace {

using namespace std::chrono_literals;

constexpr HostId a{1}, b{2}, c{3};

PathQuality measure(ProbeCount answered, Duration round_trip = 200us, int rounds = 20) {
  PathHistory history;
  history.record({{1, 1}, {1, 1}, 200us, 9000});
  for (int i = 0; i < rounds; ++i) history.record({{10, 6}, answered, round_trip, 9000});
  return history.quality().value();
}

// The views of a and b, whose paths to c are `bad`.
std::map<HostId, PathQualities> accuse_c(const PathQuality& bad) {
  return {{a, {{b, {}}, {c, bad}}}, {b, {{a, {}}, {c, bad}}}};
}

TEST(PathQuality, loss_is_no_fault_if_it_is_brief_or_the_link_is_saturated) {
  EXPECT_TRUE(measure({8, 5}).is_faulty());
  EXPECT_FALSE(measure({8, 5}, 200us, 11).is_faulty());
  EXPECT_FALSE(measure({8, 5}, 20ms).is_faulty());
  EXPECT_FALSE(measure({10, 0}, 20ms).is_faulty());
}

TEST(PathQuality, a_path_without_answers_is_unknown) {
  PathHistory history;
  for (int i = 0; i < 30; ++i) history.record({{1, 1}});
  EXPECT_FALSE(history.quality());
  EXPECT_FALSE(history.has_recent_probe_loss());
}

TEST(PathQuality, dropped_jumbo_frames_are_attributed_without_a_report_of_their_host) {
  const HostFaults faults = attribute_path_faults(accuse_c(measure({10, 0})));
  ASSERT_EQ(faults.size(), 1U);
  EXPECT_EQ(faults.at(c).measurement,
            "its network drops packets of 9000 bytes and passes small ones (wrong MTU)");
}

TEST(PathQuality, a_firewall_that_limits_incoming_pings_is_no_packet_loss) {
  const PathQuality lossy = measure({8, 5});
  auto views = accuse_c(lossy);
  EXPECT_TRUE(attribute_path_faults(views).empty());
  views[c] = {{a, {}}, {b, {}}};
  EXPECT_TRUE(attribute_path_faults(views).empty());
  views[c] = {{a, lossy}, {b, lossy}};
  EXPECT_EQ(attribute_path_faults(views).at(c).kind, HostFault::Kind::packet_loss);
}

}  // namespace
}  // namespace cierzo::path_quality_test
