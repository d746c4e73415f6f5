// The guard's logger, on standard error. It never blocks: a full pipe, a stopped journald or a
// paused terminal loses lines, but cannot delay self-fencing.
#pragma once

namespace cierzo::guard {

class StderrLog {
 public:
  StderrLog();
  StderrLog(const StderrLog&) = delete;
  StderrLog& operator=(const StderrLog&) = delete;
  ~StderrLog();

  // Writes "cierzo-guard: ..." and a newline, or drops the line if it would block. Allocates
  // nothing.
  void write_line(const char* what, const char* about = "", const char* hint = "") const;

 private:
  int own_ = -1;  // A non-blocking descriptor for standard error.
  bool socket_ = false;
};

}  // namespace cierzo::guard
