#include "resources/storage/import/ova.hpp"

#include <unistd.h>

#include <sstream>

#include "manifests/ascii.hpp"
#include "resources/common/json.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

constexpr std::uint64_t descriptor_bytes_max = 4 * 1024 * 1024;  // It may contain licenses.

std::string without_dot(const std::string& member) {
  return member.starts_with("./") ? member.substr(2) : member;
}

std::string shown_member(const std::string& member) {
  return json_string(brief(strip_control_characters(member)));
}

// Puts the name of the file before the text of a failure.
template <class Work>
auto about_member(const std::string& file, Work work) {
  try {
    return work();
  } catch (const Refused& refused) {
    refuse(refused.outcome.kind,
           shown_member(file) + ": " + strip_control_characters(refused.outcome.text));
  }
}

}  // namespace

OvaArchive::OvaArchive(const std::string& path, const ImageImporter& importer)
    : archive_(open_disk_source(path)),
      path_("/proc/" + std::to_string(::getpid()) + "/fd/" + std::to_string(archive_.get())) {
  const Outcome listed = guarded([&] {
    for (const std::string& member : importer.list_archive(path_)) {
      if (!members_.emplace(without_dot(member), member).second)
        refuse("it contains " + shown_member(member) + " twice");
    }
  });
  if (!listed.ok()) refuse("it is no valid OVA: " + brief(strip_control_characters(listed.text)));
  const auto text_of = [&](const std::string& file) {
    return about_member(
        file, [&] { return file_text(extract(file, importer, descriptor_bytes_max).file.path()); });
  };
  const std::string descriptor = find_by_suffix(".ovf"), listing = find_by_suffix(".mf");
  if (descriptor.empty())
    refuse("it has no .ovf file, and so is no OVA; import a disk with: agentctl image import");
  if (!listing.empty()) read_checksums(listing, text_of(listing));
  appliance_ = read_ovf(text_of(descriptor), brief(strip_control_characters(descriptor)));
  if (!appliance_.error.empty()) refuse(appliance_.error);
  if (listing.empty())
    appliance_.warnings.push_back("it has no .mf file, so its checksums cannot be compared");
}

std::string OvaArchive::find_by_suffix(const std::string& suffix) const {
  std::string found;
  for (const auto& [file, member] : members_) {
    // macOS adds a hidden file for each member.
    if (!file.ends_with(suffix) || file.starts_with('.') || file.find('/') != file.npos) continue;
    if (!found.empty()) refuse("it has several " + suffix + " files; export one VM at a time");
    found = file;
  }
  return found;
}

// A line is "SHA256(disk1.vmdk)= 0123...", with optional blanks.
void OvaArchive::read_checksums(const std::string& file, const std::string& text) {
  std::istringstream lines(text);
  int number = 0;
  for (std::string line; std::getline(lines, line);) {
    ++number;
    if (trimmed(line, " \t\r").empty()) continue;
    const std::size_t open = line.find('('), close = line.rfind(')');
    const bool has_name = open < close && close != line.npos;
    const auto word = [&](std::size_t from, std::size_t count) {
      return manifests::to_lowercase(std::string(trimmed(line.substr(from, count), " \t\r=")));
    };
    Checksum sum = has_name ? Checksum{word(0, open), word(close + 1, line.npos)} : Checksum{};
    if (sum.algorithm.starts_with("sha2-")) sum.algorithm.erase(3, 2);  // From OpenSSL 3.
    const bool is_known =
        sum.algorithm == "sha1" || sum.algorithm == "sha256" || sum.algorithm == "sha512";
    if (!is_known || !manifests::consists_of(sum.value, manifests::hex_digits) ||
        !checksums_.emplace(without_dot(line.substr(open + 1, close - open - 1)), sum).second) {
      refuse(brief(strip_control_characters(file)) + ":" + std::to_string(number) +
             ":1: expected one SHA1, SHA256 or SHA512 checksum for each file");
    }
  }
  if (checksums_.empty()) refuse(shown_member(file) + " has no checksums");
}

HashedFile OvaArchive::extract(const std::string& file, const ImageImporter& importer,
                               std::uint64_t bytes_max) const {
  const std::string* member = find_value(members_, file);
  if (member == nullptr) refuse("the archive has no such file");
  const Checksum* expected = find_value(checksums_, file);
  if (expected == nullptr && !checksums_.empty()) refuse("the .mf file has no checksum for it");
  HashedFile content = importer.extract(path_, *member, bytes_max);
  if (content.file.size() == 0) refuse("it is empty, or is not a regular file");
  if (expected == nullptr) return content;
  const std::string actual = expected->algorithm == "sha256"
                                 ? content.sha256
                                 : importer.checksum_of(content.file, expected->algorithm);
  if (actual != expected->value)
    refuse("its checksum differs from that in the .mf file; fetch the OVA again");
  return content;
}

CheckedDisk OvaArchive::unpack(const std::string& file, const ImageImporter& importer) const {
  return about_member(
      file, [&] { return importer.unpack(extract(file, importer, appliance_disk_bytes_max)); });
}

}  // namespace cierzo
