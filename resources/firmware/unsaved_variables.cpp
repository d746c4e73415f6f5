#include "resources/firmware/unsaved_variables.hpp"

#include <algorithm>

#include "manifests/number.hpp"
#include "resources/common/digest.hpp"

namespace cierzo::firmware {
namespace {

// A patch has a line with the digest of its result, and one with those of the variables that it
// fits. Each changed sector follows after a line with its offset.
constexpr std::size_t patch_sector_bytes = 512;

std::string digest_for(const std::string& uuid, const std::string& variables) {
  return sha256(uuid + variables);
}

std::string_view take_patch_line(std::string_view& text) {
  const std::string_view line = text.substr(0, text.find('\n'));
  text.remove_prefix(std::min(line.size() + 1, text.size()));
  return line;
}

}  // namespace

std::string make_patch(const std::string& uuid, std::vector<std::string> saved,
                       const std::string& last) {
  std::erase_if(saved, [&](const std::string& version) {
    return version.size() != last.size() || version == last;
  });
  if (saved.empty()) return {};
  std::string patch = digest_for(uuid, last) + "\n";
  for (const std::string& version : saved) patch += digest_for(uuid, version) + " ";
  patch += "\n";
  for (std::size_t at = 0; at < last.size(); at += patch_sector_bytes) {
    const std::string sector = last.substr(at, patch_sector_bytes);
    const auto differs = [&](const std::string& version) {
      return version.compare(at, sector.size(), sector) != 0;
    };
    if (std::ranges::any_of(saved, differs)) patch += std::to_string(at) + "\n" + sector;
  }
  return patch;
}

std::optional<std::string> apply_patch(std::string_view patch, const std::string& uuid,
                                       std::string variables) {
  const std::string_view result = take_patch_line(patch), fits = take_patch_line(patch);
  if (!fits.contains(digest_for(uuid, variables))) return std::nullopt;
  while (!patch.empty()) {
    const auto at = manifests::parse_number<std::size_t>(std::string(take_patch_line(patch)));
    if (!at || *at >= variables.size()) return std::nullopt;
    const std::string_view sector =
        patch.substr(0, std::min(patch_sector_bytes, variables.size() - *at));
    variables.replace(*at, sector.size(), sector);
    patch.remove_prefix(sector.size());
  }
  if (digest_for(uuid, variables) != result) return std::nullopt;
  return variables;
}

}  // namespace cierzo::firmware
