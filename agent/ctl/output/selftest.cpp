#include "agent/ctl/output/selftest.hpp"

#include <fmt/core.h>

#include "agent/ctl/output/table.hpp"
#include "agent/proto/json.hpp"

namespace cierzo::ctl {
namespace {

Row selftest_row(const api::SelftestStep& step) {
  const bool has_failed = step.result() == api::SelftestResult::failed;
  const Paint paint = has_failed                                     ? Paint::bad
                      : step.result() == api::SelftestResult::passed ? Paint::good
                                                                     : Paint::faint;
  return {{step.host()},
          {step.step()},
          {api::word(step.result()), paint},
          {step.has_pause_seconds() ? fmt::format("{:.2f} s", step.pause_seconds()) : "-"},
          {step.has_flush_seconds() ? fmt::format("{:.1f} ms", step.flush_seconds() * 1000) : "-"},
          {step.has_recovery_seconds() ? fmt::format("{:.1f} s", step.recovery_seconds()) : "-"},
          {has_failed ? "see below" : step.message()}};
}

}  // namespace

std::string show_selftest(const api::SelftestReport& report, bool color) {
  if (report.steps().empty()) return {};
  std::vector<Row> rows;
  for (const api::SelftestHost& host : report.hosts()) {
    for (const api::SelftestStep& step : report.steps()) {
      if (step.host() == host.name()) rows.push_back(selftest_row(step));
    }
  }
  std::string text = table(
      {{"HOST"}, {"STEP"}, {"RESULT"}, {"PAUSE"}, {"FLUSH"}, {"RECOVERY"}, {"NOTE"}}, rows, color);
  for (const api::SelftestStep& step : report.steps()) {
    if (step.result() != api::SelftestResult::failed) continue;
    text += "\n" + step.step() + " on " + step.host() + ": " + step.message() + "\n";
    for (const std::string& line : step.details()) text += "  | " + line + "\n";
    text += "  likely cause: " + step.hint() + "\n";
  }
  return text + fmt::format("\n{} of {} acknowledged writes were lost\n", report.lost_writes(),
                            report.acknowledged_writes());
}

}  // namespace cierzo::ctl
