// An LD_PRELOAD library that shifts the wall clock of one agent.
//
// WALL_CLOCK names a file with the offset in seconds. Every clock call reads the file, so writing
// it makes the clock jump. Monotonic clocks and timers are unchanged. libfaketime is unsuitable: it
// always changes timers too, and none of them fires after a backward jump.
#include <dlfcn.h>
#include <sys/time.h>
#include <time.h>

#include <cstdio>
#include <cstdlib>

namespace {

long difference() {
  static const char* const path = std::getenv("WALL_CLOCK");
  long seconds = 0;
  std::FILE* const file = path != nullptr ? std::fopen(path, "re") : nullptr;
  if (file == nullptr || std::fscanf(file, "%ld", &seconds) != 1) {
    std::fputs("WALL_CLOCK: not a file with a number of seconds\n", stderr);
    std::abort();
  }
  std::fclose(file);
  return seconds;
}

}  // namespace

extern "C" int clock_gettime(clockid_t which, timespec* at) noexcept {
  static const auto real = reinterpret_cast<int (*)(clockid_t, timespec*)>(  //
      dlsym(RTLD_NEXT, "clock_gettime"));
  const int result = real(which, at);
  const bool is_wall = which == CLOCK_REALTIME || which == CLOCK_REALTIME_COARSE;
  if (result == 0 && is_wall) at->tv_sec += difference();
  return result;
}

extern "C" int gettimeofday(timeval* at, void*) noexcept {
  timespec now{};
  if (clock_gettime(CLOCK_REALTIME, &now) != 0) return -1;
  *at = {now.tv_sec, now.tv_nsec / 1000};
  return 0;
}

extern "C" time_t time(time_t* at) noexcept {
  timespec now{};
  if (clock_gettime(CLOCK_REALTIME, &now) != 0) return -1;
  if (at != nullptr) *at = now.tv_sec;
  return now.tv_sec;
}
