#include "resources/model/image.hpp"

#include <array>

#include "manifests/ascii.hpp"
#include "resources/common/digest.hpp"

namespace cierzo {

bool is_iso_name(const std::string& name) {
  return name.ends_with(".iso") && name.size() <= 200 && manifests::is_alnum(name.front()) &&
         manifests::is_alnum_or(name, "-_.+");
}

std::uint64_t bytes_of(const ImageContent& content) {
  std::uint64_t bytes = 0;
  for (const ImageFile& file : content.files) bytes += file.bytes;
  return bytes;
}

std::string digest_of(const ImageContent& content) {
  std::string text;
  for (const ImageFile& file : content.files) {
    append_part(text, std::to_string(static_cast<int>(file.part)));
    append_part(text, file.sha256);
  }
  append_part(text, content.cmdline);
  return sha256(text);
}

std::string format_bytes(std::uint64_t bytes) {
  constexpr std::array<const char*, 5> units = {"B", "KiB", "MiB", "GiB", "TiB"};
  std::size_t unit = 0;
  std::uint64_t tenths = bytes * 10;
  for (; tenths >= 10240 && unit + 1 < units.size(); ++unit) tenths /= 1024;
  const std::string fraction = unit == 0 || tenths >= 1000 ? "" : "." + std::to_string(tenths % 10);
  return std::to_string(tenths / 10) + fraction + " " + units[unit];
}

std::string progress(std::uint64_t done, std::uint64_t bytes) {
  const std::uint64_t percent = bytes == 0 ? 100 : done * 100 / bytes;
  return std::to_string(percent) + " % of " + format_bytes(bytes);
}

}  // namespace cierzo
