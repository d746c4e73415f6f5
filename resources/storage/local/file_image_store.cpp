#include "resources/storage/local/file_image_store.hpp"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <fstream>

#include "manifests/print.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/external_disks.hpp"
#include "resources/storage/local/image_bases.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t hash_step_bytes = 8 * 1024 * 1024;  // Per call of hash_next().
constexpr std::size_t piece_bytes = 64 * 1024;            // Per read().
// An image is hashed only after it has been unchanged for this time plus the time to read it.
// Otherwise a shared disk that is in use would be hashed again and again.
constexpr std::chrono::seconds quiet_for{10};
constexpr std::int64_t read_per_second = 100 * 1024 * 1024;
// Frequent syncs keep the writes of the state database fast, which may share the disk.
constexpr std::uint64_t sync_every = 16 * 1024 * 1024;
constexpr int niceness = 10;  // The other threads of the agent come first.
constexpr std::string_view partial_copy_suffix = ".copy";

// Hashes up to hash_step_bytes more, and returns false at the end of the file. The buffer is small,
// because each pool thread would keep a large one.
bool hash_some(int fd, const std::string& path, Sha256& hash) {
  std::array<char, piece_bytes> piece;
  for (std::size_t done = 0; done < hash_step_bytes;) {
    const ssize_t got = ::read(fd, piece.data(), piece.size());
    if (got < 0) refuse_errno(path);
    if (got == 0) return false;
    hash.add(std::string_view(piece.data(), static_cast<std::size_t>(got)));
    done += static_cast<std::size_t>(got);
  }
  return true;
}

std::string identity_of(const std::vector<std::string>& paths) {
  std::string text;
  for (const std::string& path : paths) text += file_identity(path) + " ";
  return text;
}

bool is_quiet(const std::string& path) {
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0) return false;
  const auto age = std::chrono::system_clock::now().time_since_epoch() -
                   std::chrono::seconds(status.st_mtim.tv_sec);
  const auto needed = quiet_for + std::chrono::seconds(status.st_size / read_per_second);
  return age >= needed || age < -needed;
}

const char* suffix_of(ImagePart part) {
  switch (part) {
    case ImagePart::disk:
      return "";
    case ImagePart::kernel:
      return ".kernel";
    case ImagePart::initrd:
      return ".initrd";
  }
  return "";
}

// Returns the sidecar of a copied image, whose kernel and initrd have new names.
std::string sidecar_text(const std::string& image, const ImageContent& content) {
  manifests::Hash fields;
  for (const ImageFile& file : content.files) {
    if (file.part == ImagePart::disk) continue;
    fields.push_back({file.part == ImagePart::kernel ? "kernel" : "initrd",
                      {image + suffix_of(file.part), {}},
                      {}});
  }
  if (!content.cmdline.empty()) fields.push_back({"cmdline", {content.cmdline, {}}, {}});
  return manifests::to_yaml({std::move(fields), {}});
}

// Returns the problem of a file in the image directory. The directory also holds kernels, sidecars
// and checksums, so a file with another name than an image's counts only if it looks like a disk.
std::string directory_entry_problem(const fs::path& path) {
  if (is_image_name(path.filename())) return image_file_problem(path);
  const auto extension = path.extension();
  std::error_code error;
  if (extension == ".kernel" || extension == ".initrd" || !fs::is_regular_file(path, error))
    return {};
  const std::string header = first_bytes(path, image_header_bytes);
  if (header.size() < image_header_bytes && extension != ".vmdk") return {};
  const ImageFormat format = detect_image_format(header);
  if (std::string problem = format_problem(format, path); !problem.empty()) return problem;
  const bool has_boot_sector = header.size() >= 512 && header.substr(510, 2) == "\x55\xaa" &&
                               fs::file_size(path, error) % 512 == 0;
  if (format.name == "raw" && !has_boot_sector) return {};
  return "its name does not end in .qcow2, .raw or .img. Rename it, or copy it with: " +
         import_command(path);
}

// Returns what needs the file at `path` as its base, its target or its kernel, or an empty string.
std::string find_file_user(const Disks& disks, const std::string& path, const std::string& image) {
  const auto is_it = [&](const fs::path& other) {
    std::error_code missing;
    return fs::equivalent(other, path, missing);
  };
  for (const auto& [name, use] : disks.overlays()) {
    if (needs_image_file(disks.overlay_path(name), path)) return "the disk of " + name.value;
  }
  UnreadableFiles unreadable;
  const std::vector<RetainedDisk> retained = disks.retention().list(&unreadable);
  if (!unreadable.empty()) refuse(unreadable.begin()->second);  // That disk may need the file.
  for (const RetainedDisk& disk : retained) {
    if (needs_image_file(disks.retention().disk_path(disk.instance, disk.id), path))
      return "the retained disk " + disk.id + " of " + disk.instance.value;
  }
  for (const auto& [name, identity] : disks.images()) {
    if (name == image || name.starts_with('/')) continue;
    const std::string other = disks.image_path(name);
    const DirectKernel boot = read_sidecar(other + ".yaml").value_or(DirectKernel{});
    if ((is_it(other) ? fs::is_symlink(other) : needs_image_file(other, path)) ||
        is_it(boot.kernel) || is_it(boot.initrd))
      return "the image " + name;
  }
  // QEMU locks the files that it has open, also for a VM that is not Cierzo's.
  struct flock lock {};
  lock.l_type = F_WRLCK;
  const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  const bool is_locked =
      file && ::fcntl(file.get(), F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
  return is_locked ? "a running VM or replica" : "";
}

// True when the image's sidecar names a kernel or an initrd that does not exist.
bool lacks_boot_file(const std::string& path) {
  bool lacks = false;
  (void)guarded([&] {
    const auto boot = read_sidecar(path + ".yaml");
    lacks = boot &&
            (!path_exists(boot->kernel) || (!boot->initrd.empty() && !path_exists(boot->initrd)));
  });
  return lacks;
}

bool is_complete(const ImageContent& content) {
  constexpr ImagePart order[] = {ImagePart::disk, ImagePart::kernel, ImagePart::initrd};
  const auto& files = content.files;
  return !files.empty() && files.size() <= std::size(order) &&
         std::equal(files.begin(), files.end(), order,
                    [](const ImageFile& file, ImagePart part) { return file.part == part; });
}

}  // namespace

FileImageStore::FileImageStore(const Disks& disks, std::string images_directory,
                               const std::string& state_directory)
    : disks_(disks),
      directory_(std::move(images_directory)),
      digests_path_(state_directory + "/images.digests"),
      checksums_directory_(state_directory + "/image-checksums") {
  for (const fs::path& file : try_list_directory(directory_)) {
    const std::string name = file.filename();
    std::error_code ignored;
    if (name.starts_with('.') && name.ends_with(partial_copy_suffix)) fs::remove(file, ignored);
  }
  load_digests();
}

// ---- Local images

const FileImageStore::Known* FileImageStore::current(const std::string& image) const {
  const auto known = known_.find(image);
  if (known == known_.end()) return nullptr;
  return identity_of(known->second.watched) == known->second.identity ? &known->second : nullptr;
}

// Maps the names of the files that no VM can use to their problems.
std::map<std::string, std::string> FileImageStore::unusable_files() const {
  std::unique_lock lock(mutex_);
  const std::map<std::string, std::string> before = examined_;
  lock.unlock();
  std::map<std::string, std::string> examined, unusable;
  for (const fs::path& file : try_list_directory(directory_)) {
    const std::string name = file.filename();
    if (name.starts_with('.') || name.ends_with(".yaml")) continue;
    const std::string identity = file_identity(file), key = identity + " " + name;
    const auto known = before.find(key);
    const std::string problem =
        known == before.end() ? directory_entry_problem(file) : known->second;
    if (!identity.empty()) examined[key] = problem;
    if (!problem.empty()) unusable[name] = problem;
  }
  lock.lock();
  examined_ = std::move(examined);
  return unusable;
}

ImageInventory FileImageStore::list() const {
  ImageInventory images;
  images.digests = disks_.images();
  for (const auto& [name, problem] : unusable_files()) {
    images.digests.erase(name);
    images.digests.erase(fs::absolute(directory_ + "/" + name).lexically_normal().string());
    images.contents[name].problem = problem;
  }
  const std::lock_guard lock(mutex_);
  for (const auto& [name, identity] : images.digests) {
    if (name.starts_with('/')) continue;
    if (const Known* known = current(name)) {
      images.contents[name] = known->content;
    } else if (is_quiet(directory_ + "/" + name)) {
      images.needs_hashing = true;
    }
  }
  return images;
}

bool FileImageStore::has_path(const std::string& path) const {
  return path.starts_with('/') && guarded([&] {
                                    if (!find_block_device(path)) (void)disks_.find(path);
                                  }).ok();
}

std::string FileImageStore::path_problem(const std::string& path) const {
  if (std::string problem = image_file_problem(path); !problem.empty()) return problem;
  const Outcome outcome = guarded([&] { (void)disks_.find(path); });
  return outcome.ok() || outcome.kind == FailureKind::not_found ? "" : outcome.text;
}

// Opens a regular file inside the image directory. It checks the descriptor's path, so that a
// concurrent change of a symlink cannot escape.
UniqueFd FileImageStore::open_inside(const std::string& path) const {
  UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY));
  if (!file) refuse_errno(path);
  struct stat status {};
  if (::fstat(file.get(), &status) != 0 || !S_ISREG(status.st_mode)) {
    refuse(path + " is not a regular file");
  }
  const fs::path real = fs::read_symlink("/proc/self/fd/" + std::to_string(file.get()));
  const fs::path real_directory = fs::canonical(directory_);
  const auto parts =
      std::mismatch(real_directory.begin(), real_directory.end(), real.begin(), real.end());
  if (parts.first != real_directory.end()) {
    refuse(path + " is outside " + directory_ + ": it resolves to " + real.string());
  }
  return file;
}

// Describes an image with its cached checksums. Sets `content.problem` if it cannot be copied.
FileImageStore::Known FileImageStore::inspect(const std::string& image) const {
  const std::string path = directory_ + "/" + image;
  Known known;
  known.watched = {path, path + ".yaml"};
  const Outcome outcome = guarded([&] {
    const Image found = disks_.find(image);
    std::vector<std::pair<ImagePart, std::string>> parts = {{ImagePart::disk, path}};
    if (found.kernel) {
      parts.emplace_back(ImagePart::kernel, found.kernel->kernel);
      if (!found.kernel->initrd.empty()) {
        parts.emplace_back(ImagePart::initrd, found.kernel->initrd);
      }
      known.content.cmdline = found.kernel->cmdline;
    }
    for (const auto& [part, where] : parts) {
      if (part != ImagePart::disk) known.watched.push_back(where);
      const UniqueFd file = open_inside(where);
      struct stat status {};
      if (::fstat(file.get(), &status) != 0) refuse_errno(where);
      if (part == ImagePart::disk) known.content.mode = status.st_mode & 0777;
      const auto digest = digests_.find(file_identity(where) + " " + where);
      known.paths.push_back(where);
      known.content.files.push_back({part, static_cast<std::uint64_t>(status.st_size),
                                     digest == digests_.end() ? "" : digest->second});
    }
    if (!found.backing.empty()) {
      refuse("the image is an overlay of " + found.backing.front().path +
             ", and only standalone images are copied; flatten it with: qemu-img convert -O qcow2");
    }
  });
  if (!outcome.ok()) {
    known.paths.clear();
    known.content = {};
    known.content.problem = outcome.text;
    known.content.lacks_boot_file = lacks_boot_file(path);
  }
  known.identity = identity_of(known.watched);
  return known;
}

// Selects the next image to hash, and returns false if there is none.
bool FileImageStore::begin_reading() {
  const auto images = disks_.images();
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(known_, [&](const auto& entry) { return !images.contains(entry.first); });
  }
  for (const auto& [name, identity] : images) {
    if (name.starts_with('/') || !is_quiet(directory_ + "/" + name)) continue;
    const std::lock_guard lock(mutex_);
    if (current(name)) continue;
    reading_.emplace(Reading{name, inspect(name)});
    return true;
  }
  return false;
}

bool FileImageStore::hash_next() {
  // Linux has a nice value per thread, so this affects only the calling one.
  static thread_local const bool nice =
      ::setpriority(PRIO_PROCESS, static_cast<id_t>(::gettid()), niceness) == 0;
  (void)nice;
  bool more = false;
  const Outcome outcome = guarded([&] {
    more = reading_ || begin_reading();
    if (more) return continue_hashing();
    if (std::exchange(digests_changed_, false)) save_digests();
  });
  if (!outcome.ok() && reading_) {  // Report the problem until the image changes.
    reading_->known.paths.clear();
    reading_->known.content = {};
    reading_->known.content.problem = outcome.text;
    publish();
  }
  return more;
}

void FileImageStore::publish() {
  reading_->known.digest = digest_of(reading_->known.content);
  if (identity_of(reading_->known.watched) == reading_->known.identity) {
    // After a failure, a lost image must be restored by hand.
    if (reading_->known.content.problem.empty())
      (void)guarded([&] { remember_checksum(reading_->image, reading_->known.digest); });
    const std::lock_guard lock(mutex_);
    known_[reading_->image] = std::move(reading_->known);
  }
  reading_.reset();
}

void FileImageStore::continue_hashing() {
  Reading& reading = *reading_;
  auto& files = reading.known.content.files;
  while (reading.at < files.size() && !files[reading.at].sha256.empty()) ++reading.at;
  if (reading.at < files.size()) {
    const std::string& path = reading.known.paths[reading.at];
    if (!reading.file) {
      reading.file = open_inside(path);
      reading.hash = Sha256();
    }
    if (hash_some(reading.file.get(), path, reading.hash)) return;
    files[reading.at].sha256 = reading.hash.end();
    reading.file = UniqueFd();
    digests_[file_identity(path) + " " + path] = files[reading.at].sha256;
    digests_changed_ = true;
    return;
  }
  publish();
}

// The file is only a cache. Without it, the images are hashed again.
void FileImageStore::load_digests() {
  std::ifstream in(digests_path_);
  for (std::string line; std::getline(in, line);) {
    if (line.size() > 65 && line[64] == ' ') digests_[line.substr(65)] = line.substr(0, 64);
  }
}

void FileImageStore::save_digests() {
  std::map<std::string, std::string> now;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [image, known] : known_) {
      for (std::size_t i = 0; i < known.paths.size(); ++i) {
        const std::string& path = known.paths[i];
        now[file_identity(path) + " " + path] = known.content.files[i].sha256;
      }
    }
  }
  digests_ = std::move(now);
  std::string text;
  for (const auto& [file, digest] : digests_) text += digest + " " + file + "\n";
  write_whole_file(digests_path_, text);
}

Outcome FileImageStore::read(const std::string& image, const std::string& digest,
                             std::uint64_t offset, std::size_t count, std::string& bytes) {
  return guarded([&] {
    std::string path;
    {
      const std::lock_guard lock(mutex_);
      const Known* known = current(image);
      if (!known)
        refuse(FailureKind::not_found,
               "image " + image + " is not on this host, or has no checksum yet");
      if (!known->content.problem.empty()) refuse(known->content.problem);
      if (known->digest != digest) refuse("image " + image + " has changed on the source");
      std::size_t at = 0;
      const auto& files = known->content.files;
      while (at < files.size() && offset >= files[at].bytes) offset -= files[at++].bytes;
      if (at == files.size()) refuse("cannot read past the end of image " + image);
      path = known->paths[at];
      count = std::min<std::uint64_t>(count, files[at].bytes - offset);
    }
    const UniqueFd file = open_inside(path);
    bytes.resize(count);
    const ssize_t got = ::pread(file.get(), bytes.data(), count, static_cast<off_t>(offset));
    if (got <= 0) refuse("cannot read " + path);
    bytes.resize(static_cast<std::size_t>(got));
  });
}

// ---- Incoming copies

std::string FileImageStore::part_path(const std::string& image, ImagePart part) const {
  return directory_ + "/." + image + suffix_of(part) + std::string(partial_copy_suffix);
}

void FileImageStore::check_capacity(std::uint64_t bytes) const {
  std::error_code error;
  const fs::space_info space = fs::space(directory_, error);
  check_error(error, directory_);
  const std::uint64_t free = space.available, reserved = space.capacity / kept_free_share;
  if (free >= reserved && free - reserved >= bytes) return;
  refuse(FailureKind::no_capacity,
         "not enough space for the image (" + format_bytes(bytes) + ") in " + directory_ + ": " +
             format_bytes(free) + " free, of which " + format_bytes(reserved) + " must stay free");
}

Outcome FileImageStore::begin(const std::string& image, const ImageContent& content,
                              std::uint64_t& done) {
  return guarded([&] {
    if (!is_image_name(image) || !is_complete(content)) {
      refuse("cannot copy '" + image + "': not a complete image");
    }
    const std::string path = directory_ + "/" + image, digest = digest_of(content);
    const bool exists = ::access(path.c_str(), F_OK) == 0;
    const bool is_same = file_text(checksums_directory_ + "/" + image) == digest;
    if (exists && !(is_same && lacks_boot_file(path)))
      refuse(FailureKind::already_exists, "image " + image + " already exists");
    // An overlay stores only its differences from the base image, so another image of that name
    // would corrupt it.
    if (const auto users = find_disks_based_on(image); !is_same && !users.empty()) {
      refuse(FailureKind::already_exists,
             "the disk of " + users.front().value + " is based on an earlier " + image +
                 " that is missing from this host; restore that file manually");
    }
    auto known = writing_.find(image);
    if (known == writing_.end() || known->second.digest != digest) {
      drop(image);
      check_capacity(bytes_of(content));
      Writing writing{content, digest};
      writing.has_disk = exists;
      open_part(image, writing);
      known = writing_.emplace(image, std::move(writing)).first;
    }
    done = known->second.done;
  });
}

std::vector<InstanceName> FileImageStore::find_disks_based_on(const std::string& image) const {
  const std::string path = fs::absolute(directory_ + "/" + image).lexically_normal().string();
  std::vector<InstanceName> names;
  for (const auto& [name, use] : disks_.overlays()) {
    // The start of a disk that cannot be read now notices another image.
    if (disks_.classes().available().contains(use.storage_class) &&
        backing_file(disks_.overlay_path(name)) == path)
      names.push_back(name);
  }
  return names;
}

// The checksum stays if the image has been replaced under a disk, which needs the former content.
void FileImageStore::remember_checksum(const std::string& image, const std::string& digest) const {
  const std::string path = checksums_directory_ + "/" + image;
  if (file_text(path) == digest) return;
  const std::string sample = fingerprint_image(directory_ + "/" + image);
  for (const InstanceName& name : find_disks_based_on(image)) {
    const std::string based_on = disks_.image_sample(name);
    if (!based_on.empty() && based_on != sample) return;
  }
  make_private_directory(checksums_directory_);
  write_whole_file(path, digest);
}

void FileImageStore::open_part(const std::string& image, Writing& writing) const {
  const std::string path = part_path(image, writing.content.files[writing.at].part);
  remove_file(path);
  writing.file = UniqueFd(::open(path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!writing.file) refuse_errno(path);
  writing.hash = Sha256();
  writing.offset = 0;
}

Outcome FileImageStore::append(const std::string& image, const std::string& bytes) {
  const Outcome outcome = guarded([&] {
    const auto found = writing_.find(image);
    if (found == writing_.end()) refuse(FailureKind::not_found, image + " is not being copied");
    put(image, found->second, bytes);
    if (found->second.at < found->second.content.files.size()) return;
    put_in_place(image, found->second);
    (void)guarded([&] { remember_checksum(image, found->second.digest); });
    writing_.erase(found);
  });
  if (!outcome.ok()) drop(image);
  return outcome;
}

// Chunks of zeros are skipped, which keeps raw images sparse.
void FileImageStore::put(const std::string& image, Writing& writing, std::string_view bytes) const {
  const auto& files = writing.content.files;
  while (writing.at < files.size()) {
    const ImageFile& file = files[writing.at];
    const std::string_view now = bytes.substr(0, file.bytes - writing.offset);
    const int fd = writing.file.get();
    const bool zeros = now.find_first_not_of('\0') == now.npos;
    for (std::size_t at = 0; !zeros && at < now.size();) {
      const ssize_t put =
          ::pwrite(fd, now.data() + at, now.size() - at, static_cast<off_t>(writing.offset + at));
      if (put < 0 && errno != EINTR) refuse_errno(directory_ + "/" + image);
      at += static_cast<std::size_t>(std::max<ssize_t>(put, 0));
    }
    writing.hash.add(now);
    writing.offset += now.size();
    writing.done += now.size();
    writing.unsynced += now.size();
    bytes.remove_prefix(now.size());
    if (writing.offset < file.bytes) {
      if (writing.unsynced >= sync_every && ::fdatasync(fd) != 0) refuse_errno(directory_);
      if (writing.unsynced >= sync_every) writing.unsynced = 0;
      return;
    }
    const std::string checksum = writing.hash.end();
    if (checksum != file.sha256) {
      refuse("the copy of " + image + suffix_of(file.part) +
             " has the wrong SHA-256 checksum: " + checksum + " instead of " + file.sha256);
    }
    const mode_t mode = 0600 | (writing.content.mode & 0444);
    if (::ftruncate(fd, static_cast<off_t>(file.bytes)) != 0 || ::fchmod(fd, mode) != 0 ||
        ::fsync(fd) != 0) {
      refuse_errno(directory_ + "/" + image);
    }
    if (++writing.at < files.size()) open_part(image, writing);
  }
  if (!bytes.empty()) refuse("received more data than the size of " + image);
}

// Installs the disk last, because its presence means that the image is complete.
void FileImageStore::put_in_place(const std::string& image, const Writing& writing) const {
  const std::string path = directory_ + "/" + image, disk = part_path(image, ImagePart::disk);
  if (const std::string below = backing_file(disk); !below.empty()) {
    refuse("rejected " + image + ": it is an overlay of " + below);
  }
  require_standalone(disk, format_of(disk), image);
  for (const ImageFile& file : writing.content.files) {
    if (file.part == ImagePart::disk) continue;
    rename_file(part_path(image, file.part), path + suffix_of(file.part));
  }
  // An existing sidecar belongs to a deleted image.
  const std::string sidecar = path + ".yaml";
  if (writing.content.files.size() > 1) {
    const std::string text = directory_ + "/." + image + ".yaml" + std::string(partial_copy_suffix);
    std::ofstream out(text, std::ios::trunc);
    out << sidecar_text(image, writing.content);
    out.close();
    const UniqueFd made(::open(text.c_str(), O_RDONLY | O_CLOEXEC));
    if (!out || !made || ::fsync(made.get()) != 0) refuse_errno(sidecar);
    rename_file(text, sidecar);
  } else {
    remove_file(sidecar);
  }
  // Unlike rename(), link() does not replace an image that appeared meanwhile.
  if (!writing.has_disk && ::link(disk.c_str(), path.c_str()) != 0) refuse_errno(path);
  remove_file(disk);
  sync_directory(directory_);
}

void FileImageStore::drop(const std::string& image) {
  writing_.erase(image);
  for (const ImagePart part : {ImagePart::disk, ImagePart::kernel, ImagePart::initrd}) {
    ::unlink(part_path(image, part).c_str());
  }
}

Outcome FileImageStore::remove(const std::string& image, bool dry_run) {
  return guarded([&] {
    if (!is_image_name(image)) refuse("'" + image + "' is not the name of an image");
    const std::string path = directory_ + "/" + image;
    if (!recorded_format(path).empty())
      refuse(image + " is a shared disk with the data of a VM; delete that file by hand");
    if (const std::string user = find_file_user(disks_, path, image); !user.empty())
      refuse(user + " needs " + image);
    if (dry_run) return;
    remove_file(path);
    remove_file(path + ".yaml");
    remove_file(checksums_directory_ + "/" + image);
    for (const fs::path& file : try_list_directory(directory_)) {
      const std::string suffix = file.extension();  // A restore appends a random part.
      if (file.stem() == image &&
          (suffix.starts_with(".kernel") || suffix.starts_with(".initrd")) &&
          find_file_user(disks_, file, image).empty())
        remove_file(file);
    }
    sync_directory(directory_);
  });
}

}  // namespace cierzo
