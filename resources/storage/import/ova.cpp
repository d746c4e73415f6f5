#include "resources/storage/import/ova.hpp"

#include <fmt/core.h>
#include <unistd.h>

#include <sstream>

#include <nlohmann/json.hpp>
#include "manifests/ascii.hpp"
#include "resources/common/json.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(ApplianceDisk, file, bytes)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Appliance, error, xml, disks, warnings, file_bytes, cdroms,
                                   has_secure_boot, is_windows)

namespace {

// A descriptor may contain licenses.
constexpr std::uint64_t descriptor_bytes_max = 4 * 1024 * 1024;

constexpr ChildLimits descriptor_limits{.time = std::chrono::seconds(60),
                                        .memory_bytes = 512 * 1024 * 1024,
                                        .output_bytes = 4 * descriptor_bytes_max};

// The result comes as CBOR, because JSON cannot carry names that are not UTF-8.
Appliance read_ovf_in_child(const std::string& text, const std::string& file) {
  const ChildResult child = compute_in_child(
      [&] {
        std::string bytes;
        nlohmann::json::to_cbor(read_ovf(text, file), bytes);
        return bytes;
      },
      descriptor_limits);
  if (child.end == ChildResult::End::not_started)
    refuse("cannot start a confined process to read " + file);
  if (child.end != ChildResult::End::done)
    refuse(file + " cannot be read within the limits on time and memory; export the VM again");
  return nlohmann::json::from_cbor(child.output).get<Appliance>();
}

// The descriptor names a file by a URL, so "my%20vm.vmdk" may be "my vm.vmdk" in the archive.
std::string plain_member(const std::string& member) {
  std::string name;
  for (std::size_t at = member.starts_with("./") ? 2 : 0; at < member.size(); ++at) {
    const std::string code = manifests::to_lowercase(member.substr(at + 1, 2));
    const bool is_escape = member[at] == '%' && code.size() == 2 &&
                           manifests::consists_of(code, manifests::hex_digits);
    name += is_escape ? static_cast<char>(std::stoi(code, nullptr, 16)) : member[at];
    if (is_escape) at += 2;
  }
  return name;
}

// DSP0243, section 7.1.
std::string chunk_name(const std::string& file, std::size_t number) {
  return fmt::format("{}.{:09}", file, number);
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
      if (!members_.emplace(plain_member(member), member).second)
        refuse("it contains " + shown_member(member) + " twice");
    }
  });
  if (!listed.ok()) refuse("it is no valid OVA: " + brief(strip_control_characters(listed.text)));
  const auto text_of = [&](const std::string& file) {
    return about_member(file, [&] {
      require_checksum(file);
      return file_text(extract(file, importer, descriptor_bytes_max).file.path());
    });
  };
  const std::string descriptor = find_by_suffix(".ovf"), listing = find_by_suffix(".mf");
  if (descriptor.empty())
    refuse("it has no .ovf file, and so is no OVA; import a disk with: agentctl image import");
  if (!listing.empty()) read_checksums(listing, text_of(listing));
  appliance_ = read_ovf_in_child(text_of(descriptor), brief(strip_control_characters(descriptor)));
  if (!appliance_.error.empty()) refuse(appliance_.error);
  if (listing.empty())
    appliance_.warnings.push_back("it has no .mf file, so its checksums cannot be compared");
}

std::string OvaArchive::find_by_suffix(const std::string& suffix) const {
  std::string found;
  for (const auto& [file, member] : members_) {
    // macOS adds a hidden file for each member.
    if (file.starts_with('.') || file.contains('/')) continue;
    if (!manifests::to_lowercase(file).ends_with(suffix)) continue;
    if (!found.empty()) refuse("it has several " + suffix + " files; export one VM at a time");
    found = file;
  }
  return found;
}

// A line is "SHA256(disk1.vmdk)= 0123...", with optional blanks.
void OvaArchive::read_checksums(const std::string& file, const std::string& text) {
  std::istringstream lines(text.substr(text.starts_with("\xef\xbb\xbf") ? 3 : 0));  // From Windows.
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
        !checksums_.emplace(plain_member(line.substr(open + 1, close - open - 1)), sum).second) {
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
  HashedFile content = importer.extract(path_, *member, bytes_max);
  if (content.file.size() == 0) refuse("it is empty, or is not a regular file");
  compare_checksum(file, content, importer);
  return content;
}

void OvaArchive::require_checksum(const std::string& file) const {
  if (!checksums_.empty() && members_.contains(file) && !checksums_.contains(file))
    refuse("the .mf file has no checksum for it");
}

void OvaArchive::compare_checksum(const std::string& file, const HashedFile& content,
                                  const ImageImporter& importer) const {
  const Checksum* expected = find_value(checksums_, file);
  if (expected == nullptr) return;
  const std::string actual = expected->algorithm == "sha256"
                                 ? content.sha256
                                 : importer.checksum_of(content.file, expected->algorithm);
  if (actual != expected->value)
    refuse("its checksum differs from that in the .mf file; fetch the OVA again");
}

// The .mf file lists the chunks, the whole file, or both.
HashedFile OvaArchive::join_chunks(const std::string& file, std::uint64_t bytes,
                                   const ImageImporter& importer) const {
  std::size_t count = 0;
  while (members_.contains(chunk_name(file, count))) ++count;
  HashedFile whole = importer.join(count, [&](std::size_t number) {
    const std::string chunk = chunk_name(file, number);
    return about_member(chunk, [&] {
      if (!checksums_.contains(file)) require_checksum(chunk);
      return extract(chunk, importer, appliance_disk_bytes_max).file;
    });
  });
  const auto later = members_.upper_bound(chunk_name(file, count));
  const bool has_gap = later != members_.end() && later->first.starts_with(file + ".0");
  if (has_gap || whole.file.size() < bytes || checksums_.contains(chunk_name(file, count)))
    refuse("its chunk " + shown_member(chunk_name(file, count)) + " is missing");
  compare_checksum(file, whole, importer);
  return whole;
}

HashedFile OvaArchive::extract_whole(const std::string& file, const ImageImporter& importer) const {
  const std::string name = plain_member(file);
  if (!members_.contains(name) && members_.contains(chunk_name(name, 0)))
    return join_chunks(name, value_or(appliance_.file_bytes, file), importer);
  require_checksum(name);
  return extract(name, importer, appliance_disk_bytes_max);
}

CheckedDisk OvaArchive::unpack(const std::string& file, const ImageImporter& importer) const {
  return about_member(plain_member(file),
                      [&] { return importer.unpack(extract_whole(file, importer)); });
}

std::optional<HashedFile> OvaArchive::unpack_iso(const std::string& file,
                                                 const ImageImporter& importer) const {
  const std::string name = plain_member(file);
  if (!members_.contains(name) && !members_.contains(chunk_name(name, 0))) return std::nullopt;
  return about_member(name, [&]() -> std::optional<HashedFile> {
    HashedFile content = extract_whole(file, importer);
    const ImageFormat format =
        detect_image_format(first_bytes(content.file.path(), image_header_bytes));
    if (!format.is_iso && format.kind != ImageFormat::Kind::compressed) return std::nullopt;
    return importer.to_iso(std::move(content));
  });
}

}  // namespace cierzo
