// Handles fatal signals, and so failed assertions and uncaught exceptions: it logs a stack trace,
// and leaves a note for the next process on what the thread was working on (WorkScope).
#pragma once
#include "resources/common/ids.hpp"

namespace cierzo {

// Installs the handlers. Call it on the main thread. The process still ends by its signal. If
// `note_fd` is an open file, a crash replaces its content by the lines CAUSE, KIND, SUBJECT and
// ROUTE. KIND and SUBJECT are those of the innermost scope, and ROUTE names the request for which
// the work was done. Each of the three can be empty.
void install_crash_handler(int note_fd = -1);

// Logs a stack trace and writes the note if the calling thread uses that much CPU time before its
// next call, which removes the note again. The guard ends a stalled agent with SIGKILL, which no
// handler sees. Main thread only.
void expect_progress_within(Duration cpu_time);

// Writes the cause, the current scope and the stack to stderr. It is async-signal-safe once the
// handlers are installed.
void log_stack_trace(const char* cause);

// The stack on which this thread handles a fatal signal, so that a stack overflow leaves a note
// too.
class SignalStack {
 public:
  SignalStack();
  ~SignalStack();
  SignalStack(const SignalStack&) = delete;
  SignalStack& operator=(const SignalStack&) = delete;

 private:
  void* const stack_;
};

}  // namespace cierzo
