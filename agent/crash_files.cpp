#include "agent/crash_files.hpp"

#include <fcntl.h>
#include <unistd.h>

#include "agent/runtime/clock.hpp"
#include "agent/runtime/crash_handler.hpp"
#include "agent/runtime/log.hpp"
#include "resources/os/files.hpp"

namespace cierzo {

CrashFiles::CrashFiles(const std::string& guard_memory, const std::string& boot)
    : path_(guard_memory + ".starts") {
  const std::string note = guard_memory + ".crash";
  history_ = CrashHistory::after(file_text(path_), file_text(note), boot, Clock().now());
  if (const auto& [cause, kind, subject, route] = history_.last; !cause.empty()) {
    log::warning("the last agent died of " + cause +
                 (subject.empty() ? "" : " (" + kind + ": " + subject + ")"));
  }
  const Outcome written = guarded([&] { write_whole_file(path_, history_.to_text(boot)); });
  if (!written.ok()) log::warning("repeated crashes will not lead to safe mode: " + written.text);
  // The descriptor stays open for the life of the process.
  install_crash_handler(
      ::open(note.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600));
}

CrashFiles::~CrashFiles() { ::unlink(path_.c_str()); }

}  // namespace cierzo
