#include "resources/storage/local/disk_format.hpp"

#include <sys/stat.h>

#include <filesystem>

#include "resources/common/json.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {
namespace {

constexpr std::string_view qcow2_magic{"QFI\xfb", 4};
constexpr std::size_t backing_files_max = 32;

// The offsets are those of docs/interop/qcow2.txt in QEMU.
class Qcow2Header {
 public:
  explicit Qcow2Header(const std::string& path) : bytes_(first_bytes(path, image_header_bytes)) {}

  [[nodiscard]] bool is_valid() const { return bytes_.starts_with(qcow2_magic); }
  [[nodiscard]] bool has_backing_file() const { return is_valid() && number(8, 8) != 0; }
  [[nodiscard]] bool has_data_file() const { return number(4, 4) >= 3 && (number(72, 8) & 4) != 0; }
  // It is empty if the name does not lie in the part that was read.
  [[nodiscard]] std::string backing_file() const {
    return has_backing_file() ? text(number(8, 8), number(16, 4)) : "";
  }
  // It is empty if the header does not say.
  [[nodiscard]] std::string backing_format() const {
    constexpr std::uint64_t format_extension = 0xe2792aca;
    for (std::uint64_t at = number(4, 4) >= 3 ? number(100, 4) : 72; number(at, 4) != 0;
         at += 8 + (number(at + 4, 4) + 7) / 8 * 8) {
      if (number(at, 4) == format_extension) return text(at + 8, number(at + 4, 4));
    }
    return {};
  }

 private:
  [[nodiscard]] std::string text(std::uint64_t at, std::uint64_t size) const {
    return at > bytes_.size() || size > bytes_.size() - at ? "" : bytes_.substr(at, size);
  }
  [[nodiscard]] std::uint64_t number(std::uint64_t at, std::uint64_t size) const {
    std::uint64_t value = 0;
    for (const char byte : text(at, size)) value = value << 8 | static_cast<unsigned char>(byte);
    return value;
  }

  std::string bytes_;
};

// Every name of a disk must lead to the same record.
std::string format_record_of(const std::string& path) {
  std::error_code error;
  const std::filesystem::path real = std::filesystem::weakly_canonical(path, error);
  return (error ? path : real.string()) + ".format";
}

bool is_directly_in(const std::filesystem::path& file, const std::filesystem::path& directory) {
  std::error_code error;
  return std::filesystem::equivalent(file.parent_path(), directory, error);
}

// A link on any other way to the file could be changed between our check and QEMU's use.
bool is_plain_path(const std::string& name, const std::filesystem::path& beside,
                   const std::filesystem::path& images) {
  const std::filesystem::path file = std::filesystem::path(name).filename();
  std::error_code error;
  return name == file || name == "./" + file.string() || name == beside / file ||
         name == images / file || name == std::filesystem::weakly_canonical(images, error) / file;
}

[[noreturn]] void refuse_other_file(const std::string& what, const std::string& need) {
  refuse(what + " needs " + need +
         ". If a guest has written to it as a raw disk, set disk_format: raw. If you trust it, "
         "make a standalone image with: qemu-img convert -f qcow2 -O qcow2 FILE NEW.qcow2");
}

}  // namespace

std::string recorded_format(const std::string& path) {
  const std::string record = format_record_of(path);
  if (!path_exists(record)) return {};
  const std::string text = file_text(record);
  const std::string format = text.substr(0, text.find('\n'));
  if (format != "raw" && format != "qcow2")
    refuse(record + " cannot be read; it must have the word raw or qcow2");
  return format;
}

void record_format(const std::string& path, const std::string& format) {
  const std::string record = format_record_of(path);
  if (file_text(record) == format + "\n") return;
  write_whole_file(record, format + "\n");
  // A server that maps root to another user may give each host another one.
  if (::chmod(record.c_str(), 0644) != 0) refuse_errno(record);
}

std::string format_of(const std::string& path) {
  const std::string recorded = recorded_format(path);
  if (!recorded.empty()) return recorded;
  return Qcow2Header(path).is_valid() ? "qcow2" : "raw";
}

std::vector<BackingFile> backing_chain(const std::string& path, const std::string& format,
                                       const std::string& images_directory) {
  std::vector<BackingFile> chain;
  for (BackingFile at{path, format}; at.format == "qcow2"; at = chain.back()) {
    const Qcow2Header header(at.path);
    if (!header.is_valid()) {
      refuse(at.path +
             " is not a qcow2 file. If you have converted it, correct disk_format, or delete " +
             format_record_of(at.path));
    }
    if (header.has_data_file()) refuse_other_file(at.path, "an external data file");
    if (!header.has_backing_file()) break;
    const std::string name = header.backing_file();
    const std::filesystem::path directory = std::filesystem::path(at.path).parent_path();
    const std::filesystem::path below = (directory / name).lexically_normal();
    // QEMU takes a name with a colon for a protocol, such as json: or nbd:.
    const bool is_image = name.find_first_of(std::string(":\0", 2)) == name.npos &&
                          is_image_name(below.filename()) &&
                          is_plain_path(name, directory, images_directory) &&
                          (is_directly_in(below, images_directory) ||
                           (at.path.ends_with(".qcow2") && is_directly_in(below, directory)));
    if (!is_image || chain.size() == backing_files_max) {
      refuse_other_file(at.path, "the backing file " + json_string(name) +
                                     ", which is not an image in " + images_directory);
    }
    // QEMU's tools follow the header, so it must not lead them to probe or to misread that file.
    const std::string stated = header.backing_format(), recorded = recorded_format(below);
    if ((stated != "raw" && stated != "qcow2") || (!recorded.empty() && recorded != stated))
      refuse_other_file(at.path, below.string() + ", and does not state its format correctly");
    chain.push_back({below, stated});
  }
  return chain;
}

void require_standalone(const std::string& path, const std::string& format, const std::string& what,
                        FailureKind kind) {
  const Qcow2Header header(path);
  if (format == "qcow2" && (header.has_backing_file() || header.has_data_file()))
    refuse(kind, what + " names other files, and only standalone images are accepted");
}

std::string backing_file(const std::string& path) { return Qcow2Header(path).backing_file(); }

}  // namespace cierzo
