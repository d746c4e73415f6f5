#include "resources/backup/extract/confined_program.hpp"

#include <chrono>

#include "resources/common/text.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

constexpr Duration confined_silence_limit = std::chrono::minutes(10);
constexpr std::size_t confined_buffer_bytes = 256 << 10, confined_field_bytes_max = 4096;
constexpr std::size_t confined_errors_bytes_max = 4096;  // All that Child::errors() returns.
constexpr int confinement_failed = 125, program_not_found = 127;

// Debian reserves the ID 65533, so no other process of the host has it. Arguments: the root
// directory, the disk, and the command.
constexpr const char* confinement_script = R"sh(set -e
trap 'exit 125' EXIT
root=$1 disk=$2
shift 2
mount -t tmpfs -o mode=755,size=64k confined "$root"
cd "$root"
umask 022
mkdir usr
mount --bind -o ro,nosuid,nodev /usr usr
ln -s usr/bin usr/sbin usr/lib usr/lib64 .
: >disk
mount --bind "$disk" disk
chown 65533 disk
exec chroot . setpriv --reuid=65533 --regid=65533 --clear-groups --no-new-privs \
  --bounding-set=-all --inh-caps=-all --pdeathsig=KILL \
  prlimit --nproc=0 --core=0 --as=2147483648 -- "$@"
)sh";

Time confined_now() { return std::chrono::steady_clock::now().time_since_epoch(); }

std::vector<std::string> confined_command(const ConfinedDisk& disk,
                                          const std::vector<std::string>& words) {
  std::vector<std::string> all = disk.prefix;
  all.insert(all.end(), {"unshare", "--mount", "--net", "sh", "-c", confinement_script, "confine",
                         disk.root, disk.file});
  all.insert(all.end(), words.begin(), words.end());
  return all;
}

}  // namespace

ConfinedProgram::ConfinedProgram(const ConfinedDisk& disk, const std::vector<std::string>& words,
                                 const std::string& input, const TaskControl& control)
    : name_(words.front()),
      root_(disk.root),
      control_(control),
      child_(confined_command(disk, words),
             {.environment = {"PATH=/usr/sbin:/usr/bin", "LC_ALL=C"}, .input = input}),
      buffer_(confined_buffer_bytes) {}

// The error messages are kept in memory, so a flood of them ends the program.
void ConfinedProgram::watch(Time since) const {
  control_.check();
  require_free_space(root_);  // The replay of a crafted journal writes many times its size.
  if (errors().size() >= confined_errors_bytes_max)
    refuse(name_ + " reports too many errors: " + brief(errors()));
  if (confined_now() - since > confined_silence_limit)
    refuse(name_ + " has made no progress for " + format_duration(confined_silence_limit));
}

bool ConfinedProgram::fill() {
  for (const Time since = confined_now(); unread_.empty(); watch(since)) {
    const auto count = child_.read(buffer_);
    if (!count) return false;
    unread_ = {buffer_.data(), *count};
  }
  return true;
}

std::optional<std::string> ConfinedProgram::read_until(char delimiter) {
  for (std::string field; fill(); unread_ = {}) {
    const std::size_t end = unread_.find(delimiter);
    field += unread_.substr(0, end).substr(0, confined_field_bytes_max - field.size());
    if (end == unread_.npos) continue;
    unread_.remove_prefix(end + 1);
    return field;
  }
  return std::nullopt;
}

std::string_view ConfinedProgram::read_some(std::size_t count) {
  const std::string_view piece = fill() ? unread_.substr(0, count) : std::string_view();
  unread_.remove_prefix(piece.size());
  return piece;
}

int ConfinedProgram::finish() {
  const Time since = confined_now();
  for (; fill(); watch(since)) unread_ = {};
  std::optional<int> status;
  while (!(status = child_.wait(Child::pipe_wait))) watch(since);
  if (*status == program_not_found)
    refuse(name_ + " is not installed; install the packages e2fsprogs and util-linux");
  // The error of unshare has the status 1, which a program can also have.
  if (*status == confinement_failed || errors().starts_with("unshare:"))
    refuse(name_ + " cannot be confined on this host, and was not run: " + brief(errors()));
  return *status;
}

}  // namespace cierzo
