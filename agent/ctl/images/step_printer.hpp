// Prints the steps of a long command: a line for each, and its progress in place. Without a
// terminal the progress gets a line now and then.
#pragma once
#include <string>

#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {

class StepPrinter {
 public:
  explicit StepPrinter(const Context& context) : context_(context), lines_(context, {}) {}

  void print(const std::string& step, const std::string& progress = {});
  // Prints a line that does not begin a step.
  void print_line(const std::string& text) { lines_.print_line(text); }

 private:
  const Context& context_;
  Waiting lines_;
  std::string step_;
  Duration printed_at_{};
};

}  // namespace cierzo::ctl
