#include "resources/backup/extract/libguestfs.hpp"

#include <fmt/core.h>

#include <filesystem>
#include <random>
#include <sstream>
#include <utility>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "resources/common/text.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo {
namespace {

constexpr std::size_t guestfish_answer_bytes_max = 32 << 20;  // About a million names.
constexpr std::size_t logical_volumes_max = 128, logical_name_bytes_max = 255;
constexpr std::uint64_t appliance_bytes = 1 << 30;

std::string make_answer_marker() {
  std::random_device random;
  return fmt::format("end{:08x}{:08x}{:08x}{:08x}\n", random(), random(), random(), random());
}

template <class Number>
Number number_after(const std::string& text, const std::string& label) {
  return manifests::parse_number<Number>(word_after(text, label)).value_or(0);
}

std::string appliance_device(const GuestPartition& partition) {
  if (partition.is_whole_disk()) return "/dev/sda";
  return guestfish_quote((partition.is_logical() ? "/dev/" : "/dev/sda") + partition.name);
}

}  // namespace

class Libguestfs::FileSystem : public GuestFileSystem {
 public:
  FileSystem(Libguestfs& owner, std::string device) : owner_(owner), device_(std::move(device)) {}

  GuestEntry look_up(const std::string& path, std::string& problem) override {
    GuestEntry entry;
    const Outcome outcome = guarded([&] {
      owner_.mount(device_);
      if (owner_.run("exists " + guestfish_quote(path)) == "true\n") {
        entry = read_entry(path);
      } else {
        problem = "does not have it";
      }
    });
    if (!outcome.ok()) problem = "cannot be opened: " + outcome.text;
    return entry;
  }

  void list(const std::vector<GuestEntry>& directories, const Visitor& visitor) override {
    owner_.mount(device_);
    for (const GuestEntry& directory : directories) {
      std::istringstream names(owner_.run("ls0 " + guestfish_quote(directory.path) + " -"));
      for (std::string name; std::getline(names, name, '\0');) {
        if (visitor.wants(directory, name)) visitor.take(read_entry(directory.path_of(name)));
      }
    }
  }

  void read(const std::vector<GuestEntry>& files, const GuestFileSink& sink) override {
    owner_.mount(device_);
    for (const GuestEntry& file : files) {
      sink.begin(file);
      std::uint64_t left = file.bytes;
      owner_.run("download " + guestfish_quote(file.path) + " -", [&](std::string_view piece) {
        if (piece.size() > left) refuse("its file system is damaged: a file exceeds its size");
        left -= piece.size();
        sink.append(piece);
      });
      if (left > 0) refuse("its file system is damaged: a file is incomplete");
    }
  }

 private:
  GuestEntry read_entry(const std::string& path) {
    const std::string status = owner_.run("lstatns " + guestfish_quote(path));
    return {path, number_after<std::uint64_t>(status, "st_ino:"),
            number_after<std::uint32_t>(status, "st_mode:"),
            number_after<std::uint32_t>(status, "st_mtime_sec:"),
            number_after<std::uint64_t>(status, "st_size:")};
  }

  Libguestfs& owner_;
  const std::string device_;
};

std::string find_libguestfs() {
  std::error_code ignored;
  if (!std::filesystem::exists("/usr/bin/guestfish", ignored)) return {};
  for (const auto& architecture : std::filesystem::directory_iterator("/usr/lib", ignored)) {
    const std::filesystem::path input = architecture.path() / "guestfs/supermin.d";
    if (std::filesystem::exists(input, ignored)) return input;
  }
  return {};
}

std::string guestfish_quote(std::string_view text) {
  if (text.size() > guest_path_bytes_max) refuse("a path is too long");
  std::string word = "\"";
  for (const char c : text) word += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
  return word + "\"";
}

Libguestfs::Libguestfs(const ConfinedDisk& disk, std::string installation, TaskControl& control)
    : disk_(disk),
      installation_(std::move(installation)),
      appliance_(disk.root + "/appliance"),
      marker_(make_answer_marker()),
      control_(control) {}

std::vector<GuestPartition> Libguestfs::list_logical_volumes() {
  boot_if_needed();
  std::vector<GuestPartition> volumes;
  std::istringstream lines(run("lvs"));
  std::string line;
  for (std::size_t count = 0; count < logical_volumes_max && std::getline(lines, line); ++count) {
    GuestPartition volume{word_after(line, "/dev/").substr(0, logical_name_bytes_max), {}};
    if (!volume.is_logical() || !manifests::is_alnum_or(volume.name, "+_.-/")) continue;
    // A volume without a device, such as a thin pool, must not hide the others.
    const Outcome probe = guarded([&] {
      const std::string device = appliance_device(volume);
      volume.type = word_after(run("vfs-type " + device), "").substr(0, 40);
      volume.bytes = number_after<std::uint64_t>(run("blockdev-getsize64 " + device), "");
    });
    if (!guestfish_) refuse(probe.text);
    if (probe.ok() && !volume.type.empty()) volumes.push_back(std::move(volume));
  }
  return volumes;
}

std::unique_ptr<GuestFileSystem> Libguestfs::open(const GuestPartition& partition) {
  return std::make_unique<FileSystem>(*this, appliance_device(partition));
}

// guestfish would do this itself, but it sees neither the host's kernel nor its list of packages.
// Each disk gets its own appliance, so that no guest can leave anything in that of another.
void Libguestfs::build_appliance() {
  require_free_space(disk_.root, appliance_bytes);
  run_to_end({"env", "TMPDIR=" + disk_.root, "supermin", "--build", "--copy-kernel", "-f", "ext2",
              installation_, "-o", appliance_},
             control_, disk_.root);
  write_whole_file(appliance_ + "/README.fixed", "");
}

void Libguestfs::boot_if_needed() {
  if (guestfish_) return;
  if (!boot_ || boot_->ok()) {
    boot_ = guarded([&] {
      control_.begin_step("starting libguestfs");
      if (!boot_) build_appliance();
      Confinement confinement{Confinement::Kind::emulator};
      for (const std::string file : {"/kernel", "/initrd", "/root", "/README.fixed"})
        confinement.files.push_back(
            {appliance_ + file, Confinement::File::Access::own, "/appliance" + file});
      const std::vector<std::string> words{"env",
                                           "TMPDIR=/scratch",
                                           "XDG_RUNTIME_DIR=/scratch",
                                           "LIBGUESTFS_PATH=/appliance",
                                           "LIBGUESTFS_BACKEND=direct",
                                           "LIBGUESTFS_MEMSIZE=512",
                                           "guestfish"};
      guestfish_ =
          std::make_unique<ConfinedProgram>(disk_, words, std::nullopt, control_, confinement);
      mounted_.clear();
      run("set-recovery-proc false");  // QEMU ends with the PID namespace.
      // libguestfs takes any /dev/kvm, even one with which no kernel boots.
      if (!find_kvm_problem().empty()) run("set-backend-setting force_tcg 1");
      run(fmt::format("add {} format:raw cachemode:unsafe", confined_disk_path));
      run("run");
    });
  }
  if (boot_->ok()) return;
  guestfish_.reset();
  refuse("libguestfs has not started (" + boot_->text + "); check it with libguestfs-test-tool");
}

// The device is writable, so the kernel replays the journal even of a read-only file system.
void Libguestfs::mount(const std::string& device) {
  boot_if_needed();
  if (mounted_ == device) return;
  if (!std::exchange(mounted_, {}).empty()) run("umount-all");
  run("mount-ro " + device + " /");
  mounted_ = device;
}

// With the hyphen, guestfish goes on after an error, and only its message shows the failure.
void Libguestfs::run(const std::string& command,
                     const std::function<void(std::string_view)>& consume) {
  std::unique_ptr<ConfinedProgram> program = std::move(guestfish_);
  const std::size_t known = program->errors().size();
  program->write("-" + command + "\necho " + marker_);
  if (!program->read_answer(marker_, consume))
    refuse("guestfish has ended: " + brief(program->errors()));
  const std::string errors = program->errors(), label = "error: ";
  guestfish_ = std::move(program);
  if (const std::size_t at = errors.find(label, known); at != errors.npos)
    refuse(brief(errors.substr(at + label.size())));
}

std::string Libguestfs::run(const std::string& command) {
  std::string answer;
  run(command, [&](std::string_view piece) {
    if (answer.append(piece).size() > guestfish_answer_bytes_max)
      refuse("a directory has too many files");
  });
  return answer;
}

}  // namespace cierzo
