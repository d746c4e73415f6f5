#include "agent/runtime/log.hpp"

#include <poll.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <chrono>
#include <climits>
#include <cstdlib>
#include <map>
#include <mutex>
#include <utility>

#include "resources/common/script_output.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::log {
namespace {

using Clock = std::chrono::steady_clock;

struct Bucket {
  double tokens = lines_burst;
  Clock::time_point filled = Clock::now();
  std::uint64_t suppressed = 0;
};

static_assert(line_max <= PIPE_BUF);

// Writes to stderr only if that does not block, unlike spdlog's own sinks. stderr may be a pipe
// whose reader hangs. A full disk only loses lines.
class StderrSink : public spdlog::sinks::base_sink<std::mutex> {
 public:
  // Returns whether the last line was written.
  [[nodiscard]] bool written() const { return written_; }

 protected:
  void sink_it_(const spdlog::details::log_msg& message) override {
    spdlog::memory_buf_t line;
    formatter_->format(message, line);
    if (line.size() > line_max) {
      line.resize(line_max);
      line[line_max - 1] = '\n';
    }
    pollfd ready{STDERR_FILENO, POLLOUT, 0};
    written_ =
        ::poll(&ready, 1, 0) == 1 && (ready.revents & POLLOUT) != 0 &&
        ::write(STDERR_FILENO, line.data(), line.size()) == static_cast<ssize_t>(line.size());
  }
  void flush_() override {}

 private:
  bool written_ = true;
};

// The logger's state. It needs a mutex because libvirt's threads log too.
struct State {
  std::mutex mutex;
  Level least = Level::info;
  UniqueFd journal;  // Our own socket, because libsystemd blocks while journald does not read.
  std::shared_ptr<StderrSink> sink = std::make_shared<StderrSink>();
  Fields always;
  std::uint64_t unwritten = 0;  // Lines dropped since the last successful write.
  std::shared_ptr<spdlog::logger> text;
  std::map<std::pair<std::string, std::uint_least32_t>, Bucket> buckets;  // By call site.
};

State& state() {
  static State* const only = [] {  // Never destroyed: threads may log while the process ends.
    auto* made = new State;
    made->text = std::make_shared<spdlog::logger>("cierzo", made->sink);
    made->text->set_pattern("%Y-%m-%dT%H:%M:%S.%e%z %-7l %v");
    return made;
  }();
  return *only;
}

// Returns whether stderr is the journal's stream. JOURNAL_STREAM alone is not enough, because a
// child with a redirected stderr inherits it. (systemd.exec(5))
bool stderr_is_journal() {
  const char* named = std::getenv("JOURNAL_STREAM");
  struct stat found {};
  if (named == nullptr || ::fstat(STDERR_FILENO, &found) != 0) return false;
  return std::to_string(found.st_dev) + ":" + std::to_string(found.st_ino) == named;
}

std::string one_line(std::string_view text) {
  constexpr char digits[] = "0123456789abcdef";
  std::string out;
  out.reserve(text.size());
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= 0x20 && byte != 0x7f) {
      out += c;
    } else if (c == '\n') {
      out += "\\n";
    } else {
      out += {'\\', 'x', digits[byte >> 4], digits[byte & 15]};
    }
  }
  return out;
}

// Returns how many lines of this call site were suppressed before this one, or -1 to suppress it.
std::int64_t admit(Bucket& bucket, Clock::time_point now) {
  const double seconds = std::chrono::duration<double>(now - bucket.filled).count();
  bucket.tokens = std::min(lines_burst, bucket.tokens + seconds * lines_per_second);
  bucket.filled = now;
  if (bucket.tokens < 1) {
    ++bucket.suppressed;
    return -1;
  }
  bucket.tokens -= 1;
  return static_cast<std::int64_t>(std::exchange(bucket.suppressed, 0));
}

// Both tables are indexed by Level.
constexpr int priorities[] = {LOG_INFO, LOG_WARNING, LOG_ERR};
constexpr spdlog::level::level_enum text_levels[] = {spdlog::level::info, spdlog::level::warn,
                                                     spdlog::level::err};

// Sends an entry with one field per line, so no value may contain a newline. (systemd.io, "Native
// Journal Protocol")
bool to_journal(const State& s, Level level, const std::string& message, const Fields& own,
                const std::source_location& at) {
  std::string entry =
      "MESSAGE=" + message + "\nPRIORITY=" + std::to_string(priorities[static_cast<int>(level)]) +
      "\nSYSLOG_IDENTIFIER=" + program_invocation_short_name + "\nCODE_FILE=" + at.file_name() +
      "\nCODE_LINE=" + std::to_string(at.line()) + "\nCODE_FUNC=" + at.function_name() + "\n";
  Fields fields = s.always;
  fields.insert(fields.end(), own.begin(), own.end());
  for (const Field& field : fields) {
    entry += "CIERZO_";
    for (const char c : field.name) {
      entry += static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
    }
    entry += "=" + one_line(field.value) + "\n";
  }
  return ::send(s.journal.get(), entry.data(), entry.size(), MSG_DONTWAIT | MSG_NOSIGNAL) ==
         static_cast<ssize_t>(entry.size());
}

UniqueFd connect_journal(const char* path) {
  UniqueFd fd(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::string_view(path).copy(address.sun_path, sizeof address.sun_path - 1);
  if (::connect(fd.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) return {};
  return fd;
}

bool to_stderr(State& s, Level level, std::string line, const Fields& fields) {
  for (const Field& field : fields) {
    line += " " + std::string(field.name) + "=" + one_line(field.value);
  }
  s.text->log(text_levels[static_cast<int>(level)], "{}", line);
  return s.sink->written();
}

}  // namespace

void start(Level least, const char* journal) {
  State& s = state();
  const std::lock_guard lock(s.mutex);
  s.least = least;
  s.journal = stderr_is_journal() ? connect_journal(journal) : UniqueFd();
}

void on_every_line(Field field) {
  State& s = state();
  const std::lock_guard lock(s.mutex);
  s.always.push_back(std::move(field));
}

void write(Level level, std::string_view message, const Fields& fields,
           const std::source_location& at) {
  State& s = state();
  const std::lock_guard lock(s.mutex);
  if (level < s.least) return;
  const std::int64_t suppressed = admit(s.buckets[{at.file_name(), at.line()}], Clock::now());
  if (suppressed < 0) return;
  std::string line = one_line(hide_output(message));
  if (suppressed > 0) line += " (" + std::to_string(suppressed) + " similar lines were suppressed)";
  if (s.unwritten > 0) {
    line += " (" + std::to_string(s.unwritten) +
            " earlier lines were dropped because the log was not writable)";
  }
  const bool journalled = s.journal && to_journal(s, level, line, fields, at);
  // A busy journald only loses this line. If journald is gone, stderr is the fallback.
  const bool waits = !journalled && s.journal && (errno == EAGAIN || errno == EWOULDBLOCK);
  const bool written = journalled || (!waits && to_stderr(s, level, std::move(line), fields));
  s.unwritten = written ? 0 : s.unwritten + 1;
}

}  // namespace cierzo::log
