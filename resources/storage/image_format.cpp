#include "resources/storage/image_format.hpp"

#include <algorithm>
#include <cstdint>

#include "manifests/ascii.hpp"
#include "manifests/text_file.hpp"
#include "resources/common/shell.hpp"
#include "resources/model/image.hpp"

namespace cierzo {
namespace {

using namespace std::string_view_literals;
using FormatKind = ImageFormat::Kind;

constexpr std::string_view qcow2_suffix = ".qcow2", iso_suffix = ".iso";
constexpr std::size_t new_name_bytes_max = 200;
constexpr const char* flatten_advice =
    "If you trust it, make a standalone image with: qemu-img convert -O qcow2 FILE NEW.qcow2";
constexpr const char* download_advice = "Check its source, and fetch it again";
constexpr const char* unpack_advice = "Unpack it, and import the disk with: agentctl image import";

struct Signature {
  std::size_t offset;
  std::string_view bytes;
  FormatKind kind;
  const char *name, *description, *advice = "";
};

// clang-format off
constexpr Signature signature_table[] = {
    {0, "QFI\xfb\0\0\0\1"sv, FormatKind::disk, "qcow", "a qcow version 1 image"},
    {0, "QFI\xfb", FormatKind::disk, "qcow2", "a qcow2 image"},
    {0, "KDMV", FormatKind::disk, "vmdk", "a VMDK image"},
    {64, "\x7f\x10\xda\xbe", FormatKind::disk, "vdi", "a VDI image"},
    {0, "vhdxfile", FormatKind::disk, "vhdx", "a VHDX image"},
    {0, "conectix", FormatKind::disk, "vpc", "a VHD image"},
    {0, "QED\0"sv, FormatKind::disk, "qed", "a QED image"},
    {0, "WithoutFreeSpace", FormatKind::disk, "parallels", "a Parallels image"},
    {0, "WithouFreSpacExt", FormatKind::disk, "parallels", "a Parallels image"},
    {0, "\x1f\x8b\x08", FormatKind::compressed, "gzip", "compressed with gzip"},
    {0, "\xfd" "7zXZ\0"sv, FormatKind::compressed, "xz", "compressed with xz"},
    {0, "\x28\xb5\x2f\xfd", FormatKind::compressed, "zstd", "compressed with zstd"},
    {4, "1AY&SY", FormatKind::compressed, "bzip2", "compressed with bzip2"},
    {257, "ustar", FormatKind::tar, "tar", "a tar or OVA archive"},
    {0, "PK\3\4", FormatKind::refused, "", "a ZIP archive", unpack_advice},
    {0, "7z\xbc\xaf\x27\x1c", FormatKind::refused, "", "a 7-Zip archive", unpack_advice},
    {0, "VMA\0"sv, FormatKind::refused, "", "a Proxmox backup",
     "Unpack it with `vma extract`, and import its raw disk"},
    {0, "COWD", FormatKind::refused, "", "a VMDK snapshot, which needs its parent", flatten_advice},
    {0, "# Disk DescriptorFile", FormatKind::refused, "",
     "a VMDK descriptor, which only names other files",
     "Import its -flat.vmdk file or, if you trust it, join its extents with: "
     "qemu-img convert -O qcow2 FILE NEW.qcow2"},
    {0x8001, "CD001", FormatKind::refused, "", "an ISO image of a CD or DVD, not a disk",
     "To install a VM from it, give it a name that ends in .iso, and set `cdrom`"},
    {0, "version https://git-lfs", FormatKind::refused, "", "a Git LFS pointer",
     "Fetch the image with: git lfs pull"},
    {0, "<!DOCTYPE", FormatKind::refused, "", "a web page", download_advice},
    {0, "<!doctype", FormatKind::refused, "", "a web page", download_advice},
    {0, "<html", FormatKind::refused, "", "a web page", download_advice},
    {0, "<?xml", FormatKind::refused, "", "an XML document", "Name the disk file instead"},
};
// clang-format on

std::string_view header_field(std::string_view header, std::size_t offset, std::size_t size) {
  return header.substr(std::min(offset, header.size()), size);
}

bool is_zero_field(std::string_view header, std::size_t offset, std::size_t size) {
  return header_field(header, offset, size).find_first_not_of('\0') == std::string_view::npos;
}

// Reads a big-endian number. Like QEMU, it finds zeros beyond the end of the file.
std::uint64_t header_number(std::string_view header, std::size_t offset, std::size_t size) {
  std::string bytes(header_field(header, offset, size));
  bytes.resize(size);
  std::uint64_t value = 0;
  for (const char byte : bytes) value = value << 8 | static_cast<unsigned char>(byte);
  return value;
}

// Returns the format that exactly one of the extensions of a qcow2 header states.
std::string stated_backing_format(std::string_view extensions) {
  constexpr std::uint64_t format_extension = 0xe2792aca;
  std::optional<std::string> format;
  while (const std::uint64_t type = header_number(extensions, 0, 4)) {
    const std::uint64_t size = header_number(extensions, 4, 4);
    if (8 + size > extensions.size() || (type == format_extension && format)) return {};
    if (type == format_extension) format = extensions.substr(8, size);
    extensions = header_field(extensions, 8 + (size + 7) / 8 * 8, extensions.npos);
  }
  return format.value_or("");
}

// Refuses the variants of a disk format that make QEMU open other files as soon as it reads the
// header, or that it cannot read. The offsets are from QEMU's docs/interop/qcow2.txt, VMware's
// "Virtual Disk Format 5.0" and Microsoft's "Virtual Hard Disk Image Format Specification".
ImageFormat check_variant(ImageFormat format, std::string_view header) {
  const auto refuse = [](const char* description, const char* advice) {
    return ImageFormat{FormatKind::refused, "", description, advice};
  };
  if (format.name == "qcow2" && header.size() >= 80) {
    if (read_qcow2_links(header)->has_data_file)
      return refuse("a qcow2 image whose data is in another file", flatten_advice);
    if (!is_zero_field(header, 32, 4))
      return refuse("an encrypted qcow2 image", "Decrypt it with: qemu-img convert");
  }
  // A hybrid ISO image also has a boot sector.
  const bool has_volume = header_field(header, 0x8001, 5) == "CD001";
  format.boots = has_volume && header_field(header, 510, 2) == "\x55\xaa";
  format.is_iso = has_volume && format.kind == FormatKind::refused;
  // A descriptor has no capacity of its own.
  if (format.name == "vmdk" && is_zero_field(header, 12, 8))
    return refuse("a VMDK descriptor, which only names other files", flatten_advice);
  // The embedded descriptor, which starts in sector 1, is empty.
  if (format.name == "vmdk" && header_field(header, 28, 4) == "\1\0\0\0"sv &&
      is_zero_field(header, 512, 512)) {
    return refuse("only one extent of a split VMDK image",
                  "If you trust the image, join its extents with: "
                  "qemu-img convert -O qcow2 DESCRIPTOR.vmdk NEW.qcow2");
  }
  if (format.name == "vpc" && header_field(header, 60, 4) == "\0\0\0\4"sv)
    return refuse("a differencing VHD image, which needs its parent", "Merge it in Hyper-V");
  return format;
}

bool is_name_character(char c) {
  return manifests::is_alnum(c) || c == '-' || c == '_' || c == '.' || c == '+';
}

}  // namespace

ImageFormat detect_image_format(std::string_view header) {
  if (header.empty()) return {FormatKind::refused, "", "empty", download_advice};
  for (const Signature& signature : signature_table) {
    if (header_field(header, signature.offset, signature.bytes.size()) != signature.bytes) continue;
    return check_variant({signature.kind, signature.name, signature.description, signature.advice},
                         header);
  }
  return {FormatKind::disk, "raw", "a raw image"};
}

std::optional<Qcow2Links> read_qcow2_links(std::string_view header) {
  if (!header.starts_with("QFI\xfb")) return std::nullopt;
  constexpr std::uint64_t external_data_file = 4;  // A bit of incompatible_features.
  const bool is_version_3 = header_number(header, 4, 4) >= 3;
  const std::uint64_t name_at = header_number(header, 8, 8), size = header_number(header, 16, 4);
  Qcow2Links links{is_version_3 && (header_number(header, 72, 8) & external_data_file) != 0,
                   name_at != 0};
  const std::string_view name = header_field(header, name_at, size);
  if (name_at == 0 || name.size() != size || name.contains('\0')) return links;
  links.backing_file = name;
  // QEMU reads no extension beyond the start of the name.
  const std::uint64_t extensions_at = is_version_3 ? header_number(header, 100, 4) : 72;
  links.backing_format =
      stated_backing_format(header_field(header.substr(0, name_at), extensions_at, header.npos));
  return links;
}

std::string import_command(const std::string& path) {
  const bool plain =
      std::ranges::all_of(path, [](char c) { return is_name_character(c) || c == '/'; });
  // The default name would be the file's own.
  const std::string name = path.ends_with(qcow2_suffix)
                               ? "--name " + next_image_name(default_image_name(path)) + " "
                               : "";
  return "agentctl image import " + name + (plain ? path : shell_quote(path));
}

std::string format_problem(const ImageFormat& format, const std::string& path) {
  if (path.ends_with(iso_suffix))
    return format.is_iso ? "" : "it is " + format.description + ", but is named like an ISO image";
  if (format.name == "raw" || format.name == "qcow2" || format.boots) return {};
  if (format.kind == FormatKind::refused)
    return "it is " + format.description + ". " + format.advice;
  return "it is " + format.description +
         ", but a VM needs qcow2 or raw. Convert it with: " + import_command(path);
}

std::string default_image_name(const std::string& source) {
  const bool is_url = source.contains("://");
  std::string name = source.substr(0, is_url ? source.find_first_of("?#") : std::string::npos);
  name.erase(0, name.rfind('/') + 1);
  for (const std::string_view suffix :
       {".xz", ".gz", ".zst", ".bz2", ".tar", ".tgz", ".ova", ".img", ".raw", ".vmdk", ".vdi",
        ".vhd", ".vhdx", ".qed", ".qcow", ".qcow2"}) {
    if (name.ends_with(suffix)) name.resize(name.size() - suffix.size());
  }
  std::ranges::replace_if(
      name, [](char c) { return !is_name_character(c); }, '-');
  name.erase(0, name.find_first_not_of(".-"));
  if (manifests::has_ending(name, iso_suffix))
    name.replace(name.size() - iso_suffix.size(), iso_suffix.size(), iso_suffix);
  if (is_iso_name(name)) return name;
  return (name.empty() ? "image" : name) + std::string(qcow2_suffix);
}

std::string next_image_name(const std::string& image) {
  std::string stem = image.substr(0, image.rfind('.'));
  // Only one digit counts as a version, because "debian-13" does not follow from "debian-12".
  const std::size_t size = stem.size();
  if (size > 2 && stem[size - 2] == '-' && stem.back() >= '1' && stem.back() <= '8') {
    ++stem.back();
  } else {
    stem += "-2";
  }
  return stem + std::string(image.ends_with(iso_suffix) ? iso_suffix : qcow2_suffix);
}

std::string new_image_name_error(const std::string& image, bool may_be_iso) {
  if (may_be_iso && is_iso_name(image)) return {};
  const bool valid = image.size() <= new_name_bytes_max && image.ends_with(qcow2_suffix) &&
                     manifests::is_alnum(image.front()) &&
                     std::ranges::all_of(image, is_name_character);
  if (valid) return {};
  return std::string(may_be_iso ? "must end in .qcow2 or .iso" : "must end in .qcow2") +
         ", and consist of letters, digits and -_.+";
}

}  // namespace cierzo
