#include "resources/backup/extract/mounted_disk.hpp"

#include <fmt/core.h>

#include <chrono>
#include <filesystem>

#include "manifests/ascii.hpp"
#include "resources/backup/layer.hpp"
#include "resources/common/json.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr Duration mount_limit = std::chrono::minutes(10);  // restic loads its whole index.
constexpr Duration mount_poll_interval = std::chrono::milliseconds(20);
constexpr std::size_t short_id_digits = 8;

// The layer below is given, so that QEMU opens no file that a header names. The first has none.
std::string layer_node(std::size_t number, const std::string& path, bool is_writable) {
  return fmt::format(R"({{"driver":"qcow2","node-name":"layer{}","read-only":{},"backing":{},)"
                     R"("file":{{"driver":"file","locking":"off","filename":{}}}}})",
                     number, !is_writable,
                     number == 0 ? "null" : json_string(fmt::format("layer{}", number - 1)),
                     json_string(path));
}

}  // namespace

MountedDisk::MountedDisk(Restic& repository, const LayeredDisk& disk, const std::string& directory,
                         const TaskControl& control)
    : repository_(repository), control_(control), file_(directory + "/mounted.raw") {
  const std::string mount = directory + "/repository", overlay = directory + "/overlay.qcow2";
  std::vector<std::string> paths;
  for (const std::string& layer : disk.layers) {
    if (!manifests::is_alnum_or(layer, "-_.") ||
        !manifests::consists_of(disk.snapshot, manifests::hex_digits))
      refuse("the manifest of the backup names an invalid file");
    paths.push_back(mount + "/ids/" + disk.snapshot.substr(0, short_id_digits) + "/" + layer);
  }
  make_private_directory(mount);
  restic_ = repository.mount(disk.tag, mount);
  await_mount(*restic_, mount);
  check_headers(paths, disk.bytes);

  write_whole_file(file_, "");
  write_whole_file(overlay, "");  // Creating the file first makes it private from the start.
  run_to_end({"qemu-img", "create", "-q", "-f", "qcow2", overlay, std::to_string(disk.bytes)},
             control);
  std::vector<std::string> words = prefix();
  words.insert(words.end(), {"setpriv", "--pdeathsig=KILL", "qemu-storage-daemon"});
  for (std::size_t i = 0; i < paths.size(); ++i)
    words.insert(words.end(), {"--blockdev", layer_node(i, paths[i], false)});
  words.insert(words.end(),
               {"--blockdev", layer_node(paths.size(), overlay, true), "--export",
                fmt::format(R"({{"type":"fuse","id":"disk","node-name":"layer{}","mountpoint":{},)"
                            R"("writable":true,"allow-other":"on"}})",
                            paths.size(), json_string(file_))});
  qemu_ = std::make_unique<Child>(words);
  await_mount(*qemu_, file_);
}

std::vector<std::string> MountedDisk::prefix() const {
  return {"nsenter", "--mount", "--target=" + std::to_string(restic_->pid())};
}

// This thread never touches the mounts, because it could not be canceled while they hang.
void MountedDisk::await_mount(const Child& program, const std::string& path) const {
  const std::filesystem::path whole = path;
  const std::string entry =
      "/" + whole.parent_path().filename().string() + "/" + whole.filename().string() + " fuse";
  const std::string table = "/proc/" + std::to_string(restic_->pid()) + "/mounts";
  for (Duration waited{}; !file_text(table).contains(entry); waited += mount_poll_interval) {
    if (!program.is_running() || waited > mount_limit)
      refuse(program.errors().empty() ? "the mount timed out" : brief(program.errors()));
    control_.pause(mount_poll_interval);
  }
}

// QEMU runs as root, and a header or a symbolic link could make it read any file as the disk's
// data.
void MountedDisk::check_headers(const std::vector<std::string>& paths, std::uint64_t bytes) const {
  std::vector<std::string> words = prefix();
  words.emplace_back("find");
  words.insert(words.end(), paths.begin(), paths.end());
  words.insert(words.end(), {"-maxdepth", "0", "-type", "f", "-exec", "head", "-q", "-c",
                             std::to_string(layer_header_bytes), "--", "{}", "+"});
  const auto until = std::chrono::steady_clock::now() + mount_limit;
  std::string headers;
  const ProgramResult ended = stream_program(words, [&](std::string_view piece) {
    control_.check();
    check();
    if (std::chrono::steady_clock::now() > until) refuse("the mounted repository does not respond");
    headers += piece;
  });
  if (!ended.ok) refuse(ended.output);
  bool is_valid = !paths.empty() && headers.size() == paths.size() * layer_header_bytes;
  for (std::size_t at = 0; is_valid && at < headers.size(); at += layer_header_bytes)
    is_valid = is_layer_header(std::span<const char>(headers).subspan(at), bytes);
  if (!is_valid) refuse("a layer of the disk is not valid");
}

}  // namespace cierzo
