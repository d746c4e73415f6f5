#include "agent/usage/files.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cmath>
#include <fstream>
#include <functional>

#include "resources/os/files.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {
namespace {

// A slot is in the host's byte order, and never crosses a sector.
struct RingSlot {
  std::uint32_t interval = 0;                 // The sample's time in intervals since 1970.
  std::array<float, Figure::count> values{};  // An unknown figure is not a number.
};
static_assert(sizeof(RingSlot) == 32);

constexpr std::uint32_t ring_slots = usage_kept_s / usage_interval_s;
// The format number shifts the slots, so that those of another format look outdated and are
// ignored.
constexpr std::uint32_t ring_format = 1;

std::uint32_t index_of(const RingSlot& slot) { return (slot.interval + ring_format) % ring_slots; }

}  // namespace

void UsageFiles::write(const std::string& series, std::int64_t time,
                       const UsageValues& values) const {
  RingSlot slot{static_cast<std::uint32_t>(time / usage_interval_s)};
  if (values == UsageValues{}) return;
  for (std::size_t figure = 0; figure < Figure::count; ++figure)
    slot.values[figure] = static_cast<float>(values[figure].value_or(std::nan("")));
  const std::string path = directory_ + "/" + series;
  constexpr int flags = O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW;
  UniqueFd file(::open(path.c_str(), flags, 0600));
  if (!file && errno == ENOENT) {
    make_private_directory(directory_);
    file = UniqueFd(::open(path.c_str(), flags, 0600));
  }
  const auto offset = static_cast<off_t>(index_of(slot) * sizeof slot);
  if (!file || ::pwrite(file.get(), &slot, sizeof slot, offset) < 0) refuse_errno(path);
}

void UsageFiles::read(const std::string& series, std::int64_t shift, UsageHistory& history) const {
  if (series.contains('/')) return;  // The name comes from another host.
  std::ifstream file(directory_ + "/" + series, std::ios::binary);
  RingSlot slot;
  for (std::uint32_t index = 0;
       index < ring_slots && file.read(reinterpret_cast<char*>(&slot), sizeof slot); ++index) {
    if (slot.interval == 0 || index_of(slot) != index) continue;
    UsageValues values;
    for (std::size_t figure = 0; figure < Figure::count; ++figure) {
      if (!std::isnan(slot.values[figure])) values[figure] = slot.values[figure];
    }
    history.add(slot.interval * usage_interval_s + shift, values);
  }
}

void UsageFiles::prune(std::size_t most) const {
  namespace fs = std::filesystem;
  std::error_code error;
  std::multimap<fs::file_time_type, fs::path, std::greater<>> newest_first;
  for (const fs::path& path : try_list_directory(directory_))
    newest_first.emplace(fs::last_write_time(path, error), path);
  const auto expired = fs::file_time_type::clock::now() - std::chrono::seconds(usage_kept_s);
  std::size_t count = 0;
  for (const auto& [written, path] : newest_first) {
    if (++count > most || written < expired) fs::remove(path, error);
  }
}

}  // namespace cierzo
