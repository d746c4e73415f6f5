#include "resources/storage/local/directory_claims.hpp"

#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <set>
#include <sstream>

#include "manifests/join.hpp"
#include "resources/model/storage/storage_class.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"

namespace cierzo {
namespace {

constexpr std::size_t claim_token_digits = 16, file_server_bytes_max = 255;

// Leaves out unfinished writes, and the files that a NAS adds to each directory.
Paths list_claims(const std::string& directory) {
  Paths claims = list_directory(directory + "/claims");
  std::erase_if(claims, [](const std::filesystem::path& file) {
    return file.extension().string().size() != claim_token_digits + 1;
  });
  return claims;
}

}  // namespace

DirectoryClaims::DirectoryClaims(const std::string& state_directory, std::string host)
    : notes_directory_(state_directory + "/claimed"),
      host_(std::move(host)),
      token_(file_text(notes_directory_ + "/token")) {
  if (token_.size() != claim_token_digits) token_ = random_hex(claim_token_digits);
}

void DirectoryClaims::renew(const std::string& storage_class, const std::string& directory) const {
  const std::string own = host_ + "." + token_, path = directory + "/claims/" + own;
  const std::string note = notes_directory_ + "/" + print_class(storage_class) + ".claim";
  if (host_.empty()) return;
  // Claims are replaced only once, or two living hosts would keep removing each other's.
  if (file_text(note) != own) {
    for (const std::filesystem::path& claim : list_claims(directory)) {
      if (claim.stem() == host_ || claim.extension() == "." + token_) remove_file(claim);
    }
    make_private_directory(notes_directory_);
    write_whole_file(notes_directory_ + "/token", token_);
  } else if (path_exists(path)) {
    return;
  }
  make_private_directory(directory + "/claims");
  write_whole_file(path, "");
  sync_directory(directory);
  write_whole_file(note, own);
}

std::string DirectoryClaims::describe_sharing(const std::string& directory,
                                              Clock::time_point now) const {
  if (host_.empty()) return {};
  std::set<std::string> others;
  for (const std::filesystem::path& claim : list_claims(directory)) {
    if (claim.filename() == host_ + "." + token_) continue;
    others.insert(claim.stem() == host_ ? "another " + host_ : claim.stem().string());
  }
  const std::lock_guard lock(mutex_);
  if (!others.empty()) shared_[directory] = {manifests::join(others, ", "), now};
  const auto sharing = shared_.find(directory);
  if (sharing == shared_.end() || now >= sharing->second.seen_at + settle_time) return {};
  return directory + " is shared with " + sharing->second.hosts +
         "; give each host its own directory, as docs/guides/disks.md#storage-classes describes";
}

std::string find_file_server(const std::string& mountinfo, const std::string& device) {
  static const std::set<std::string> remote_types = {"nfs",  "nfs4",           "cifs",      "smb3",
                                                     "ceph", "fuse.glusterfs", "fuse.sshfs"};
  std::istringstream lines(mountinfo);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream fields(line);
    std::string skipped, number, type, source, options;
    fields >> skipped >> skipped >> number;
    while (fields && skipped != "-") fields >> skipped;
    fields >> type >> source >> options;
    if (number != device || !remote_types.contains(type)) continue;
    // Two hosts may use different names for one server, so its address is preferred.
    std::istringstream list(options);
    for (std::string option; std::getline(list, option, ',');) {
      if (option.starts_with("addr=")) return option.substr(option.find('=') + 1);
    }
    return source.substr(0, source.rfind(':'));
  }
  return {};
}

std::string file_server_of(const std::string& directory) {
  struct stat status {};
  // A file system without a block device has the major number 0.
  if (::stat(directory.c_str(), &status) != 0 || major(status.st_dev) != 0) return {};
  return find_file_server(file_text("/proc/self/mountinfo"),
                          "0:" + std::to_string(minor(status.st_dev)))
      .substr(0, file_server_bytes_max);
}

}  // namespace cierzo
