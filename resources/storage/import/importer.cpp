#include "resources/storage/import/importer.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <sstream>
#include <thread>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/print.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/json.hpp"
#include "resources/common/text.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t import_piece_bytes = 1024 * 1024;
// The limit applies to `qemu-img info` and `tar --list`.
constexpr std::size_t tool_output_bytes_max = 1024 * 1024;
constexpr int layers_max = 4;  // A compressed disk in a compressed archive.
constexpr std::uint64_t sector_bytes = 512;

bool is_disk_member(std::string name) {
  if (fs::path(name).filename().string().starts_with("._")) return false;  // From macOS.
  name = manifests::to_lowercase(std::move(name));
  if (name.ends_with(".gz")) name.resize(name.size() - 3);  // An OVA may compress its disks.
  const std::string extension = fs::path(name).extension();
  const auto known = {".vmdk", ".qcow2", ".raw", ".img", ".vdi", ".vhd", ".vhdx"};
  return std::ranges::find(known, extension) != known.end();
}

// Any file is a raw image to QEMU, so this tells a disk from other files as far as possible.
bool may_be_raw_disk(const StagedFile& file) {
  const std::string start = first_bytes(file.path(), sector_bytes);
  const auto is_text = [](char c) {
    return (c >= ' ' && c <= '~') || c == '\n' || c == '\r' || c == '\t';
  };
  return file.size() % sector_bytes == 0 && !std::ranges::all_of(start, is_text);
}

// True if the file starts with a partition table, ext4, XFS or LUKS.
bool has_known_layout(const StagedFile& file) {
  std::string start = first_bytes(file.path(), image_header_bytes);
  start.resize(image_header_bytes);
  return start.substr(510, 2) == "\x55\xaa" || start.substr(0x438, 2) == "\x53\xef" ||
         start.starts_with("XFSB") || start.starts_with("LUKS");
}

// `qemu-img check` does not compare a VDI image with the size in its header (QEMU's block/vdi.c).
bool is_truncated_vdi(const StagedFile& file) {
  const std::string header = first_bytes(file.path(), sector_bytes);
  const auto field = [&](std::size_t offset) {
    std::uint64_t value = 0;
    for (std::size_t i = 4; i-- > 0;)
      value = value << 8 | static_cast<unsigned char>(header.at(offset + i));
    return value;
  };
  constexpr std::size_t data_offset = 0x158, block_size = 0x178, blocks_allocated = 0x184;
  return file.size() < field(data_offset) + field(block_size) * field(blocks_allocated);
}

// Returns a file name with which QEMU opens these files, whatever their headers say.
std::string name_chain(const BackingFile& top, const std::vector<BackingFile>& backing) {
  const auto describe = [](const BackingFile& file) {
    return nlohmann::json{{"driver", file.format}, {"file", {{"filename", file.path}}}};
  };
  nlohmann::json chain = describe(top);
  nlohmann::json* layer = &chain;
  for (const BackingFile& file : backing) {
    const std::string format = layer->at("driver");
    if (!format.starts_with("qcow") && format != "qed" && format != "vmdk") break;
    layer = &((*layer)["backing"] = nullptr);
    if (file.path.empty()) break;
    *layer = describe(file);
  }
  return "json:" + chain.dump();
}

// Returns the last figure of `qemu-img -p`, which prints "(45.00/100%)", or an empty string.
std::string last_percentage(std::string_view output) {
  const std::size_t end = output.rfind('.'), begin = output.rfind('(', end);
  if (end == output.npos || begin == output.npos) return {};
  return std::string(output.substr(begin + 1, end - begin - 1)) + " %";
}

// Lets a confined program open a staged file while this object exists. A file that has a name stays
// private, because other users could reach it too.
class LentFile {
 public:
  LentFile(const std::string& path, mode_t for_others) {
    struct stat status {};
    if (::stat(path.c_str(), &status) != 0 || status.st_nlink != 0) return;
    mode_ = status.st_mode & ACCESSPERMS;
    if (::chmod(path.c_str(), mode_ | for_others) == 0) path_ = path;
  }
  LentFile(const LentFile&) = delete;
  LentFile& operator=(const LentFile&) = delete;
  ~LentFile() {
    if (!path_.empty()) ::chmod(path_.c_str(), mode_);
  }

 private:
  std::string path_;
  mode_t mode_ = 0;
};

// How qemu-img gets at a disk.
struct ConfinedSource {
  Confinement confinement;
  std::string name;
};

// A staged file stands alone. The disk of a VM may have extents and backing files anywhere.
ConfinedSource confine_source(const BackingFile& top,
                              const std::vector<BackingFile>& backing = {}) {
  if (StagedFile::is_staged(top.path)) return {{.source = top.path}, confined_source};
  Confinement confinement{Confinement::Kind::reader, {{top.path}}};
  for (const BackingFile& file : backing) {
    if (!file.path.empty()) confinement.files.push_back({file.path});
  }
  return {confinement, backing.empty() ? top.path : name_chain(top, backing)};
}

// tar reads the archive as its standard input, where it detects no compression.
std::vector<std::string> tar_command(const std::string& archive, std::vector<std::string> words) {
  const ImageFormat format = detect_image_format(first_bytes(archive, image_header_bytes));
  if (format.kind == ImageFormat::Kind::compressed) words.insert(words.begin(), "--" + format.name);
  words.insert(words.begin(), {"tar", "--file=-"});
  return words;
}

}  // namespace

// The sink is also called while the program prints nothing.
ProgramResult ImageImporter::run(const Confinement& confinement,
                                 const std::vector<std::string>& words, const Sink& sink,
                                 const std::string& input) const {
  const std::string& name = words.front();
  const LentFile source(confinement.source, S_IROTH), target(confinement.target, S_IROTH | S_IWOTH);
  ProgramResult ended = stream_program(confined_command(confinement, words), sink, input);
  require_confined(name, ended.status, ended.output);
  constexpr int not_found = 127;
  if (ended.status == not_found) refuse(FailureKind::not_found, name + " is not installed");
  return ended;
}

std::string ImageImporter::output_of(const Confinement& confinement,
                                     const std::vector<std::string>& words,
                                     const std::string& step) const {
  std::string output;
  const ProgramResult ended = run(confinement, words, [&](std::string_view bytes) {
    output += bytes;
    if (output.size() > tool_output_bytes_max) refuse(words.front() + " printed too much");
    observer_(step, {});
  });
  if (ended.status != 0) refuse(step + " failed: " + ended.output);
  return output;
}

HashedFile ImageImporter::capture(const Confinement& confinement,
                                  const std::vector<std::string>& words, const std::string& step,
                                  const std::string& input, std::uint64_t bytes_max) const {
  StagedFile file(directory_);
  Sha256 hash;
  const auto keep = [&](std::string_view bytes) {
    file.append(bytes);
    if (file.size() > bytes_max) refuse("it is larger than " + format_bytes(bytes_max));
    hash.add(bytes);
    observer_(step, format_bytes(file.size()));
  };
  const ProgramResult ended = run(confinement, words, keep, input);
  if (ended.status != 0) refuse(step + " failed: " + ended.output);
  return {std::move(file), hash.end()};
}

void ImageImporter::read(const std::string& path, const std::string& step, const Sink& sink) const {
  const UniqueFd file = open_disk_source(path);
  const off_t size = ::lseek(file.get(), 0, SEEK_END);
  std::string piece(import_piece_bytes, '\0');
  for (off_t done = 0;;) {
    const ssize_t count = ::pread(file.get(), piece.data(), piece.size(), done);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) refuse_errno(path);
    if (count == 0) return;
    sink(std::string_view(piece).substr(0, static_cast<std::size_t>(count)));
    done += count;
    observer_(step, progress(static_cast<std::uint64_t>(done), static_cast<std::uint64_t>(size)));
  }
}

HashedFile ImageImporter::download(const std::string& url, bool allow_http,
                                   std::uint64_t bytes_max) const {
  // The URL may contain a password or a token, so it is no argument. --disable ignores ~/.curlrc.
  return capture(
      {Confinement::Kind::client},
      {"curl", "--disable", "--silent", "--show-error", "--fail", "--location", "--globoff",
       "--proto", allow_http ? "=http,https" : "=https", "--connect-timeout", "30", "--speed-limit",
       "1", "--speed-time", "60", "--config", "-"},
      "downloading", "url = " + json_string(url) + "\n", bytes_max);
}

HashedFile ImageImporter::copy(const std::string& path, const std::string& what) const {
  StagedFile file(directory_);
  Sha256 hash;
  read(path, "copying the " + what, [&](std::string_view bytes) {
    file.append(bytes);
    hash.add(bytes);
  });
  return {std::move(file), hash.end()};
}

std::string ImageImporter::checksum_of(const StagedFile& file, const std::string& algorithm) const {
  const std::string line =
      output_of({.input = file.path()}, {algorithm + "sum"}, "computing the checksum");
  return line.substr(0, line.find(' '));
}

std::vector<std::string> ImageImporter::list_archive(const std::string& path) const {
  std::istringstream listing(output_of(
      {.input = path}, tar_command(path, {"--list", "--quoting-style=literal"}), "unpacking"));
  std::vector<std::string> members;
  for (std::string member; std::getline(listing, member);) members.push_back(member);
  return members;
}

HashedFile ImageImporter::extract(const std::string& path, const std::string& member,
                                  std::uint64_t bytes_max) const {
  return capture({.input = path},
                 tar_command(path, {"--extract", "--to-stdout", "--no-recursion", "--no-wildcards",
                                    "--no-unquote", "--", member}),
                 "unpacking", {}, bytes_max);
}

HashedFile ImageImporter::join(std::size_t count,
                               const std::function<StagedFile(std::size_t)>& part) const {
  StagedFile file(directory_);
  Sha256 hash;
  for (std::size_t i = 0; i < count; ++i) {
    read(part(i).path(), "unpacking", [&](std::string_view bytes) {
      file.append(bytes);
      hash.add(bytes);
    });
  }
  return {std::move(file), hash.end()};
}

HashedFile ImageImporter::extract_disk(const StagedFile& archive) const {
  std::vector<std::string> disks = list_archive(archive.path());
  std::erase_if(disks, [](const std::string& member) { return !is_disk_member(member); });
  if (disks.empty()) refuse("the archive contains no disk image");
  if (disks.size() > 1) {
    refuse("the archive contains several disks: " + brief(manifests::join(disks, ", ")) +
           ". Import an OVA with `agentctl import`, or unpack it and import the boot disk");
  }
  return extract(archive.path(), disks.front());
}

// `qemu-img info` opens no backing file, and detect_image_format() has refused the images for which
// it would open a data file or extents. Every later call does open the backing file.
void ImageImporter::verify(const StagedFile& file, const std::string& format) const {
  const std::string step = "checking the image";
  const auto [confinement, source] = confine_source({file.path(), format});
  const auto info = nlohmann::json::parse(
      output_of(confinement, {"qemu-img", "info", "-f", format, "--output=json", source}, step));
  const auto details = info.value("/format-specific/data"_json_pointer, nlohmann::json::object());
  std::string other = info.value("backing-filename", details.value("data-file", ""));
  for (const auto& extent : details.value("extents", nlohmann::json::array())) {
    if (extent.value("filename", "") != source) other = extent.value("filename", "an extent");
  }
  if (!other.empty()) {
    refuse("it needs the file " + json_string(other) +
           ", and only standalone images are imported. If you trust it, make one with: qemu-img "
           "convert -O qcow2 FILE NEW.qcow2");
  }
  require_standalone(file.path(), format, "it");  // The image may have taken qemu-img over.
  // qemu-img would read the missing end of a truncated image as zeros.
  if (format == "vdi" && is_truncated_vdi(file)) refuse("it is incomplete: its end is missing");
  constexpr int only_leaks = 3, no_checks = 63;
  const ProgramResult checked = run(confinement, {"qemu-img", "check", "-f", format, source},
                                    [&](std::string_view) { observer_(step, {}); });
  if (checked.status == 0 || checked.status == only_leaks || checked.status == no_checks) return;
  refuse("it is damaged or truncated; fetch it again. qemu-img reports: " + checked.output);
}

HashedFile ImageImporter::to_qcow2(HashedFile source) const {
  CheckedDisk disk = unpack(std::move(source));
  if (disk.format == "qcow2") return std::move(disk.content);
  return with_checksum(flatten(disk.content.file.path(), disk.format));
}

HashedFile ImageImporter::to_iso(HashedFile source) const {
  ImageFormat format = detect_image_format(first_bytes(source.file.path(), image_header_bytes));
  if (format.kind == ImageFormat::Kind::compressed) {
    source =
        capture({.input = source.file.path()}, {format.name, "-d", "-c", "-f"}, "decompressing");
    format = detect_image_format(first_bytes(source.file.path(), image_header_bytes));
  }
  if (!format.is_iso)
    refuse("it is " + format.description +
           ", and no ISO image; the name of a disk must end in .qcow2");
  return source;
}

CheckedDisk ImageImporter::unpack(HashedFile source) const {
  using Kind = ImageFormat::Kind;
  for (int layer = 0; layer < layers_max; ++layer) {
    const std::string path = source.file.path();
    const ImageFormat format = detect_image_format(first_bytes(path, image_header_bytes));
    if (format.kind == Kind::refused) refuse("it is " + format.description + ". " + format.advice);
    if (format.kind == Kind::tar) {
      source = extract_disk(source.file);
    } else if (format.kind == Kind::compressed) {
      source = capture({.input = path}, {format.name, "-d", "-c", "-f"}, "decompressing");
    } else if (format.name == "raw" && !may_be_raw_disk(source.file)) {
      refuse("it is no disk image in any of the formats qcow2, raw, VMDK, VDI, VHD and VHDX");
    } else {
      if (format.name == "raw" && !has_known_layout(source.file))
        observer_(
            "warning: the file has no partition table or known file system, and may not be a disk",
            {});
      verify(source.file, format.name);
      return {std::move(source), format.name};
    }
  }
  refuse("it is an archive within too many other archives");
}

StagedFile ImageImporter::flatten(const std::string& path, const std::string& format,
                                  const std::vector<BackingFile>& backing) const {
  StagedFile file(directory_);
  const std::string step =
      format == "qcow2" ? "copying the disk" : "converting " + format + " to qcow2";
  auto [confinement, source] = confine_source({path, format}, backing);
  confinement.target = file.path();
  std::string done;
  const ProgramResult ended =
      run(confinement,
          {"qemu-img", "convert", "-p", "-f", format, "-O", "qcow2", source, confined_target},
          [&](std::string_view output) {
            if (std::string now = last_percentage(output); !now.empty()) done = now;
            require_free_space(directory_);
            observer_(step, done);
          });
  if (ended.status != 0) refuse(step + " failed: " + ended.output);
  require_standalone(file.path(), "qcow2", "the converted disk");  // qemu-img is not trusted.
  return file;
}

HashedFile ImageImporter::with_checksum(StagedFile file) const {
  Sha256 digest;
  read(file.path(), "computing the checksum", [&](std::string_view bytes) { digest.add(bytes); });
  return {std::move(file), digest.end()};
}

std::uint64_t ImageImporter::space_for(const std::string& path, const std::string& format) const {
  const auto [confinement, source] = confine_source({path, format});
  return nlohmann::json::parse(output_of(confinement,
                                         {"qemu-img", "measure", "--force-share", "-f", format,
                                          "-O", "qcow2", "--output=json", source},
                                         "measuring the disk"))
      .at("required")
      .get<std::uint64_t>();
}

std::uint64_t ImageImporter::size_of(const std::string& path, const std::string& format) const {
  const auto [confinement, source] = confine_source({path, format});
  return nlohmann::json::parse(
             output_of(confinement,
                       {"qemu-img", "info", "--force-share", "-f", format, "--output=json", source},
                       "reading the size"))
      .at("virtual-size")
      .get<std::uint64_t>();
}

void ImageImporter::install(const StagedFile& disk, const std::string& name,
                            const std::optional<DirectKernel>& kernel) const {
  std::vector<std::pair<std::string, StagedFile>> companions;
  if (kernel) {
    manifests::Hash sidecar;
    const auto add = [&](const std::string& key, const std::string& path) {
      companions.emplace_back(name + "." + key, copy(path, key).file);
      sidecar.push_back({key, {name + "." + key, {}}, {}});
    };
    add("kernel", kernel->kernel);
    if (!kernel->initrd.empty()) add("initrd", kernel->initrd);
    if (!kernel->cmdline.empty()) sidecar.push_back({"cmdline", {kernel->cmdline, {}}, {}});
    companions.emplace_back(name + ".yaml", StagedFile(directory_));
    companions.back().second.append(manifests::to_yaml({std::move(sidecar), {}}));
  }
  for (const auto& [file_name, file] : companions) file.finish();
  disk.finish();

  // Another import of this name must not replace the kernel of an image that exists by then.
  const UniqueFd lock(::open(directory_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  while (lock && ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
    observer_("waiting for the lock on " + directory_, {});
    std::this_thread::sleep_for(std::chrono::milliseconds(100));  // flock() cannot be canceled.
  }
  const std::string path = directory_ + "/" + name;
  if (fs::exists(fs::symlink_status(path)))
    refuse(FailureKind::already_exists, path + " already exists");
  remove_file(path + ".yaml");  // Such a file belongs to a deleted image.
  for (const auto& [file_name, file] : companions) {
    remove_file(directory_ + "/" + file_name);
    file.link_as(file_name);
  }
  disk.link_as(name);
}

UniqueFd open_disk_source(const std::string& path) {
  UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY));
  struct stat status {};
  if (!file || ::fstat(file.get(), &status) != 0) refuse_errno(path);
  if (!S_ISREG(status.st_mode) && !S_ISBLK(status.st_mode))
    refuse(path + " is neither a file nor a block device");
  return file;
}

// The seventh of the kernel's statistics of a block device counts the written sectors, and the
// fourteenth the discarded ones (Documentation/block/stat.rst).
std::string write_mark(const std::string& path) {
  const UniqueFd file = open_disk_source(path);
  struct stat status {};
  if (::fstat(file.get(), &status) != 0) refuse_errno(path);
  if (S_ISREG(status.st_mode)) return file_identity(path);
  (void)::fsync(file.get());  // A write that is still in the page cache has not been counted.
  const std::string device = "/sys/dev/block/" + std::to_string(major(status.st_rdev)) + ":" +
                             std::to_string(minor(status.st_rdev));
  const std::string disk = path_exists(device + "/partition") ? device + "/.." : device;
  if (first_bytes(disk + "/queue/iostats", 1) == "0") return {};
  std::ifstream statistics(device + "/stat");
  std::string mark, field;
  for (int number = 1; statistics >> field; ++number) {
    if (number == 7 || number == 14) mark += field + " ";
  }
  return mark;
}

std::optional<DirectKernel> read_sidecar_kernel(const std::string& path) {
  std::optional<DirectKernel> kernel = read_sidecar(fs::absolute(path).string() + ".yaml");
  if (!kernel) return kernel;
  const fs::path directory = fs::canonical(fs::absolute(path).parent_path());
  for (const std::string& file : {kernel->kernel, kernel->initrd}) {
    if (file.empty() || *fs::weakly_canonical(file).lexically_relative(directory).begin() != "..")
      continue;
    refuse(path + ".yaml names " + file + ", which is outside " + directory.string() +
           "; copy that file next to the image");
  }
  return kernel;
}

}  // namespace cierzo
