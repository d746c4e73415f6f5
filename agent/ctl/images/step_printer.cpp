#include "agent/ctl/images/step_printer.hpp"

namespace cierzo::ctl {
namespace {

constexpr Duration progress_in_place_every = std::chrono::milliseconds(200);
constexpr Duration progress_line_every = std::chrono::seconds(10);

}  // namespace

void StepPrinter::print(const std::string& step, const std::string& progress) {
  const bool in_place = context_.live && context_.output == Output::table;
  const Duration every = in_place ? progress_in_place_every : progress_line_every;
  if (step != step_) {
    step_ = step;
    lines_.print_line(step);
  } else if (progress.empty() || lines_.elapsed() - printed_at_ < every) {
    return;
  } else if (in_place) {
    lines_.overwrite("        " + progress);
  } else {
    lines_.print_line(step + ": " + progress);
  }
  printed_at_ = lines_.elapsed();
}

}  // namespace cierzo::ctl
