#include "resources/backup/extract/confined_program.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "resources/common/text.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

constexpr Duration confined_silence_limit = std::chrono::minutes(10);
constexpr std::size_t confined_buffer_bytes = 256 << 10, confined_field_bytes_max = 4096;
constexpr std::size_t confined_errors_bytes_max = 4096;  // All that Child::errors() returns.
constexpr int program_not_found = 127;

Time confined_now() { return std::chrono::steady_clock::now().time_since_epoch(); }

std::vector<std::string> command_for_disk(const ConfinedDisk& disk,
                                          const std::vector<std::string>& words,
                                          Confinement confinement) {
  confinement.files.push_back({disk.file, Confinement::File::Access::own, confined_disk_path});
  std::vector<std::string> all = confined_command(confinement, words);
  all.insert(all.begin(), disk.prefix.begin(), disk.prefix.end());
  return all;
}

}  // namespace

ConfinedProgram::ConfinedProgram(const ConfinedDisk& disk, const std::vector<std::string>& words,
                                 const std::optional<std::string>& input,
                                 const TaskControl& control, Confinement confinement)
    : name_(words.front() == "env" ? words.back() : words.front()),
      root_(disk.root),
      control_(control),
      child_(command_for_disk(disk, words, std::move(confinement)), {.input = input}),
      buffer_(confined_buffer_bytes) {}

// The error messages are kept in memory, so a flood of them ends the program.
void ConfinedProgram::enforce_limits(Time since) const {
  control_.check();
  require_free_space(root_);  // The replay of a crafted journal writes many times its size.
  if (errors().size() >= confined_errors_bytes_max)
    refuse(name_ + " reports too many errors: " + brief(errors()));
  if (confined_now() - since > confined_silence_limit)
    refuse(name_ + " has made no progress for " + format_duration(confined_silence_limit));
}

bool ConfinedProgram::read_more_output() {
  for (const Time since = confined_now(); unread_.empty(); enforce_limits(since)) {
    const auto count = child_.read(buffer_);
    if (!count) return false;
    unread_ = {buffer_.data(), *count};
  }
  return true;
}

void ConfinedProgram::write(std::string_view input) {
  for (const Time since = confined_now(); !input.empty(); enforce_limits(since))
    input.remove_prefix(child_.write(input).value_or(input.size()));
}

bool ConfinedProgram::read_answer(std::string_view marker,
                                  const std::function<void(std::string_view)>& consume) {
  for (std::string held; read_more_output();) {
    held += std::exchange(unread_, {});
    const std::size_t count = held.size() - std::min(held.size(), marker.size());
    if (count > 0) consume(std::string_view(held).substr(0, count));
    if (held.erase(0, count) == marker) return true;
  }
  return false;
}

std::optional<std::string> ConfinedProgram::read_until(char delimiter) {
  for (std::string field; read_more_output(); unread_ = {}) {
    const std::size_t end = unread_.find(delimiter);
    field += unread_.substr(0, end).substr(0, confined_field_bytes_max - field.size());
    if (end == unread_.npos) continue;
    unread_.remove_prefix(end + 1);
    return field;
  }
  return std::nullopt;
}

std::string_view ConfinedProgram::read_some(std::size_t count) {
  const std::string_view piece = read_more_output() ? unread_.substr(0, count) : std::string_view();
  unread_.remove_prefix(piece.size());
  return piece;
}

int ConfinedProgram::finish() {
  const Time since = confined_now();
  for (; read_more_output(); enforce_limits(since)) unread_ = {};
  std::optional<int> status;
  while (!(status = child_.wait(Child::pipe_wait))) enforce_limits(since);
  if (*status == program_not_found)
    refuse(name_ + " is not installed; install the packages e2fsprogs and util-linux");
  require_confined(name_, *status, errors());
  return *status;
}

}  // namespace cierzo
