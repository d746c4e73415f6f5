#include "resources/storage/local/disk_format.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <functional>

#include "resources/common/json.hpp"
#include "resources/desired/host_access.hpp"
#include "resources/model/storage/metadata_cache.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo {
namespace {

constexpr std::size_t backing_files_max = 32;

std::optional<Qcow2Links> links_of(const std::string& path) {
  return read_qcow2_links(first_bytes(path, image_header_bytes));
}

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

// Gets a file, the name in its header, and the path for which that name stands.
using LinkCheck = std::function<void(const std::string& above, const std::string& name,
                                     const std::filesystem::path& below)>;

// Returns `top` and the files below it. It reads none of those before `check` has accepted it.
std::vector<BackingFile> follow_headers(const BackingFile& top, const LinkCheck& check) {
  std::vector<BackingFile> chain{top};
  while (chain.back().format == "qcow2") {
    const std::string path = chain.back().path;
    const auto links = links_of(path);
    if (!links && ::access(path.c_str(), R_OK) != 0) refuse_errno(path);
    // The guest of a raw disk may have written the header.
    if (!links || (links->has_backing_file && recorded_format(path) == "raw")) {
      refuse(path +
             " is not a qcow2 file. If you have converted it, correct disk_format, or delete " +
             format_record_of(path));
    }
    if (links->has_data_file) refuse_other_file(path, "an external data file");
    if (!links->has_backing_file) break;
    if (chain.size() > backing_files_max) refuse_other_file(top.path, "too many backing files");
    const std::filesystem::path below =
        (std::filesystem::path(path).parent_path() / links->backing_file).lexically_normal();
    if (check) check(path, links->backing_file, below);
    const std::string stated = links->backing_format, recorded = recorded_format(below);
    if ((stated != "raw" && stated != "qcow2") || (!recorded.empty() && recorded != stated))
      refuse_other_file(path, below.string() + ", and does not state its format correctly");
    chain.push_back({below, stated});
  }
  return chain;
}

// The leader has authorized only the name `top`, so a file below it must belong to no resource.
void require_unowned(const std::string& top, const std::string& below) {
  if (is_imported_image(below) && !is_imported_image(top)) {
    refuse(top + " needs " + below +
           ", which has the data of an imported VM. If you trust it, add " +
           std::string(imported_image_mark) + " to its name");
  }
  if (!recorded_format(below).empty()) {
    refuse(top + " needs " + below +
           ", which is the shared disk of a VM. If that disk has become an image for every "
           "resource, delete " +
           format_record_of(below));
  }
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
  return links_of(path) ? "qcow2" : "raw";
}

std::vector<BackingFile> backing_chain(const std::string& path, const std::string& format,
                                       const std::string& images_directory) {
  const auto check = [&](const std::string& above, const std::string& name,
                         const std::filesystem::path& below) {
    const std::filesystem::path directory = std::filesystem::path(above).parent_path();
    // QEMU takes a name with a colon for a protocol, such as json: or nbd:.
    const bool is_image = !name.contains(':') && is_image_name(below.filename()) &&
                          is_plain_path(name, directory, images_directory) &&
                          (is_directly_in(below, images_directory) ||
                           (above.ends_with(".qcow2") && is_directly_in(below, directory)));
    if (!is_image) {
      refuse_other_file(above, "the backing file " + json_string(name) +
                                   ", which is not an image in " + images_directory);
    }
    require_unowned(path, below);
  };
  const std::vector<BackingFile> chain = follow_headers({path, format}, check);
  return {chain.begin() + 1, chain.end()};
}

std::vector<BackingFile> read_chain(const std::string& path, const std::string& format) {
  return follow_headers({path, format}, {});
}

std::string chain_options(std::span<const BackingFile> chain) {
  if (chain.empty()) return "null";
  const auto& [path, format] = chain.front();
  const std::uint64_t cache = format == "qcow2" ? metadata_cache_bytes(virtual_size(path)) : 0;
  return R"({"driver":)" + json_string(format) + R"(,"file":{"driver":"file","filename":)" +
         json_string(path) + "}" + (cache == 0 ? "" : R"(,"cache-size":)" + std::to_string(cache)) +
         (format == "raw" ? "" : R"(,"backing":)" + chain_options(chain.subspan(1))) + "}";
}

std::string chain_name(const std::vector<BackingFile>& chain, const std::string& option) {
  return "json:" + chain_options(chain).insert(1, option.empty() ? "" : option + ",");
}

std::string without_image(const std::string& path, const std::string& option) {
  return chain_name({{path, "qcow2"}}, option);
}

void require_standalone(const std::string& path, const std::string& format, const std::string& what,
                        FailureKind kind) {
  const Qcow2Links links = links_of(path).value_or(Qcow2Links{});
  if (format == "qcow2" && (links.has_backing_file || links.has_data_file))
    refuse(kind, what + " names other files, and only standalone images are accepted");
}

std::string backing_file(const std::string& path) {
  return links_of(path).value_or(Qcow2Links{}).backing_file;
}

}  // namespace cierzo
