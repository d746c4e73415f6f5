// How a live migration treats a busy guest.
#include "resources/providers/libvirt/convergence.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <random>

namespace cierzo::convergence_test {
namespace {

constexpr double mib = 1 << 20, gib = 1 << 30;

// A migration from the moment at which it reaches full throttle. Rates are in bytes a second.
struct Model {
  bool syncs_by_timer = false;  // As QEMU 10.0 does, unlike 7.2.
  double link = 0;
  double working_set = 0;  // The backlog at the beginning, and its limit.
  double dirty_rate = 0;
  double sample_seconds = 1.1;
  double wire_share = 1;  // The bytes that are sent for one of memory; few for zeros.
  // The link has a tenth of its speed between these times.
  double congested_from = 0, congested_until = 0;
};

struct Ending {
  enum class Kind { switched_over, aborted, endless } kind;
  double seconds = 0;
};
using enum Ending::Kind;

Ending migrate(const Model& model) {
  constexpr double sync_timer_seconds = 5, step = 0.1, passes_max = 300;
  const double limit = passes_max * std::max(model.working_set / model.link, sync_timer_seconds);
  Convergence convergence;
  double remaining = model.working_set, unsynced = 0, sent = 0;
  double next_sample = 0, next_timer = sync_timer_seconds;
  std::uint64_t syncs = 20, syncs_at_timer = 0;
  const auto sync = [&] {
    remaining = std::min(remaining + unsynced, model.working_set);
    unsynced = 0;
    ++syncs;
  };
  for (double now = 0; now < limit; now += step) {
    if (now >= next_sample) {
      next_sample += model.sample_seconds;
      convergence.observe({99, syncs, static_cast<std::uint64_t>(sent * model.wire_share),
                           static_cast<std::uint64_t>(remaining)});
      if (convergence.cannot_converge()) return {aborted, now};
    }
    const bool is_congested = now >= model.congested_from && now < model.congested_until;
    const double link = is_congested ? model.link / 10 : model.link;
    const double copied = std::min(remaining, link * step);
    remaining -= copied;
    sent += copied;
    unsynced += model.dirty_rate * step;
    // QEMU syncs when the rest seems to fit into the downtime, and switches over if it still does.
    const double fits = link * std::chrono::duration<double>(convergence.downtime()).count();
    if (remaining < fits) sync();
    if (remaining < fits) return {switched_over, now};
    if (model.syncs_by_timer && now >= next_timer) {
      next_timer += sync_timer_seconds;
      if (syncs == syncs_at_timer) sync();
      syncs_at_timer = syncs;
    }
  }
  return {endless, limit};
}

TEST(Convergence, TheDowntimeRisesOnlyForAGuestThatIsSlowedDownMuch) {
  Convergence run;
  for (const auto& [throttle, ms] :
       {std::pair{0, 300}, {40, 300}, {60, 1150}, {80, 2000}, {99, 2000}, {0, 2000}}) {
    run.observe({throttle, 1, 0, 0});
    EXPECT_EQ(run.downtime().count(), ms) << throttle;
  }
}

TEST(Convergence, AMigrationIsGivenUpOnlyAfterTenFutilePassesAtTheLowestSpeed) {
  Convergence run;
  std::uint64_t syncs = 0, sent = 0;
  const auto run_passes = [&](int passes, int throttle, std::uint64_t backlog) {
    for (; passes > 0; --passes, ++syncs) {
      for (std::uint64_t left = backlog; left > 0; left -= 100, sent += 100) {
        run.observe({throttle, syncs, sent, left});
        run.observe({});  // libvirt has no figures.
      }
    }
  };
  run_passes(1000, 90, 1000);
  run_passes(11, 99, 1000);  // The first one sets the standard, and the last has yet to end.
  EXPECT_FALSE(run.cannot_converge());
  run_passes(1, 99, 1000);
  EXPECT_TRUE(run.cannot_converge());
  run_passes(5, 99, 500);
  EXPECT_TRUE(run.cannot_converge()) << "the abort's message depends on it";
}

TEST(Convergence, ALargeVmIsNotAbortedInTheMiddleOfAPass) {
  for (const bool by_timer : {false, true}) {
    const Model model{by_timer, 110 * mib, 200 * gib, 20 * mib};
    EXPECT_EQ(migrate(model).kind, switched_over) << by_timer;
  }
}

TEST(Convergence, AMigrationRecoversFromACongestedLink) {
  for (const bool by_timer : {false, true}) {
    Model model{by_timer, 100 * mib, 8 * gib, 90 * mib};
    model.congested_from = 600;
    model.congested_until = 720;
    EXPECT_EQ(migrate(model).kind, switched_over) << by_timer;
  }
}

TEST(Convergence, AGuestThatWritesZerosTooFastIsGivenUpAsSoon) {
  for (const bool by_timer : {false, true}) {
    Model model{by_timer, 100 * mib, 8 * gib, 200 * mib};
    model.wire_share = 0.002;
    const Ending ending = migrate(model);
    EXPECT_EQ(ending.kind, aborted) << by_timer;
    EXPECT_LT(ending.seconds, 25 * model.working_set / model.link) << by_timer;
  }
}

TEST(Convergence, EveryMigrationEndsAndOnlyOneThatCannotConvergeIsAborted) {
  for (unsigned seed = 0; seed < 400; ++seed) {
    std::mt19937 random(seed);
    const auto between = [&](double low, double high) {  // Each magnitude is equally likely.
      return low * std::pow(high / low, static_cast<double>(random()) / std::mt19937::max());
    };
    const bool converges = seed % 4 < 2;
    const double link = between(mib, 3 * gib), pass_seconds = between(3, 600);
    const double load = converges ? 1 - between(0.04, 1) : 1 + between(0.01, 20);
    const Ending ending =
        migrate({seed % 2 == 0, link, link * pass_seconds, link * load, between(1, 2)});
    EXPECT_EQ(ending.kind, converges ? switched_over : aborted) << "seed " << seed;
    if (converges) continue;
    EXPECT_LT(ending.seconds, std::max(40 * pass_seconds, 600.0)) << "seed " << seed;
  }
}

}  // namespace
}  // namespace cierzo::convergence_test
