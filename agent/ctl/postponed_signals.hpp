// Lets a subcommand clean up before a signal ends it.
#pragma once
#include <csignal>

namespace cierzo::ctl {

// Postpones Ctrl-C, a hangup and SIGTERM until its destruction.
class PostponedSignals {
 public:
  PostponedSignals() {
    sigemptyset(&held_);
    for (const int number : {SIGINT, SIGHUP, SIGTERM}) {
      struct sigaction action {};
      ::sigaction(number, nullptr, &action);
      if (action.sa_handler != SIG_IGN) sigaddset(&held_, number);  // nohup ignores one.
    }
    ::pthread_sigmask(SIG_BLOCK, &held_, &former_);
  }
  PostponedSignals(const PostponedSignals&) = delete;
  ~PostponedSignals() {
    if (taken_ != 0) std::raise(taken_);
    ::pthread_sigmask(SIG_SETMASK, &former_, nullptr);
  }

  // Returns whether a signal has arrived since the last call.
  bool take() {
    const timespec no_wait{};
    const int number = ::sigtimedwait(&held_, nullptr, &no_wait);
    if (number > 0) taken_ = number;
    return number > 0;
  }

 private:
  sigset_t held_{}, former_{};
  int taken_ = 0;
};

}  // namespace cierzo::ctl
