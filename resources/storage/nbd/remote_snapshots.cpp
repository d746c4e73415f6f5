#include "resources/storage/nbd/remote_snapshots.hpp"

#include <algorithm>
#include <filesystem>
#include <span>
#include <vector>

#include "resources/model/storage/snapshot.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/nbd/digests.hpp"

namespace cierzo {
namespace {

constexpr auto snapshot_request_interval = std::chrono::seconds(2);
constexpr int snapshot_requests_max = 30;
// Frequent flushes keep the writes of the guests fast, which may share the drive.
constexpr int responses_per_flush = 128;

// A new disk reads as its image, and as zeros beyond it. An overlay without data does just that.
class NewDiskReader {
 public:
  NewDiskReader(const std::string& like, const TaskControl& control)
      : like_(like), control_(control) {}

  void read(std::uint64_t offset, std::span<char> block) {
    if (!client_) open();
    client_->read(offset, block);
  }

 private:
  void open() {
    const std::vector<BackingFile> chain = read_chain(like_);
    const std::string empty = like_ + ".empty";
    Image image;
    if (chain.size() > 1) image = {chain[1].path, chain[1].format, {}};
    create_qcow2(empty, chain.size() > 1 ? &image : nullptr, virtual_size(like_), empty);
    const Outcome opened = guarded([&] { client_.emplace(NbdClient::File{empty}, control_); });
    remove_file(empty);
    require_ok(opened);
  }

  const std::string& like_;
  const TaskControl& control_;
  std::optional<NbdClient> client_;
};

}  // namespace

void RemoteSnapshots::connect(Send send) {
  const std::lock_guard lock(mutex_);
  send_ = std::move(send);
}

void RemoteSnapshots::deliver(SnapshotBlocks response) {
  const std::lock_guard lock(mutex_);
  const auto awaited = awaited_.find(response.number);
  if (awaited == awaited_.end()) return;
  awaited->second = std::move(response);
  delivered_.notify_all();
}

SnapshotBlocks RemoteSnapshots::ask(HostId from, SnapshotRequest request,
                                    const TaskControl& control) {
  std::unique_lock lock(mutex_);
  request.number = ++last_number_;
  const auto awaited = awaited_.try_emplace(request.number).first;
  const auto has_ended = [&] { return awaited->second || control.is_canceled() || !send_; };
  for (int sent = 0; sent < snapshot_requests_max && !has_ended(); ++sent) {
    send_(from, request);
    delivered_.wait_for(lock, snapshot_request_interval, has_ended);
  }
  std::optional<SnapshotBlocks> response = std::move(awaited_.extract(awaited).mapped());
  control.check();
  if (!response)
    refuse(FailureKind::timeout, "the VM's host does not send them; run: agentctl doctor");
  if (!response->error.empty()) refuse(response->error);
  if (response->data.size() != response->stored.size() * block_bytes)
    refuse("the VM's host has sent a damaged response");
  return std::move(*response);
}

void RemoteSnapshots::write_changes(HostId from, SnapshotRequest request, const std::string& path,
                                    TaskControl& control) {
  NbdClient file({.path = path, .is_writable = true}, control);
  NewDiskReader new_disk(path, control);
  const std::uint64_t disk_bytes = file.size();
  const auto length_at = [&](std::uint64_t offset) {
    if (offset >= disk_bytes) refuse("a snapshot is larger than its disk");
    return std::min(block_bytes, disk_bytes - offset);
  };
  std::vector<char> block;
  for (int count = 0; count == 0 || request.offset != 0; ++count) {
    if (count % responses_per_flush == 0) {
      file.flush();
      require_free_space(std::filesystem::path(path).parent_path());
    }
    const SnapshotBlocks changes = ask(from, request, control);
    for (std::size_t i = 0; i < changes.stored.size(); ++i) {
      const std::uint64_t offset = changes.stored[i];
      file.write(offset, std::span(changes.data).subspan(i * block_bytes, length_at(offset)));
    }
    Extents zeros;
    for (const std::uint64_t offset : changes.zeroed)
      append_extent(zeros, {offset, length_at(offset)});
    file.write_zeroes(zeros);
    for (const std::uint64_t offset : changes.unwritten) {
      block.resize(length_at(offset));
      new_disk.read(offset, block);
      file.write(offset, block);
    }
    control.set_done(control.progress().done + changes.data.size());
    request.offset = changes.next;
  }
  file.flush();
}

void RemoteSnapshots::copy(HostId from, const InstanceName& name, const std::set<std::string>& ids,
                           const VolumePaths& files, TaskControl& control) {
  const Outcome copied = guarded([&] {
    std::map<std::string, std::vector<std::string>> ids_by_volume;
    std::uint64_t bytes = 0;
    for (const auto& [volume, path] : files) {
      SnapshotBlocks listed = ask(from, {.instance = name, .volume = volume}, control);
      std::erase_if(listed.snapshots, [&](const std::string& id) { return !ids.contains(id); });
      if (!listed.snapshots.empty()) bytes += listed.file_bytes;
      ids_by_volume[volume] = std::move(listed.snapshots);
    }
    control.begin_step("copying the snapshots", bytes);
    // The root disk is last, because a copy counts as having a snapshot once its root disk does.
    for (auto file = files.rbegin(); file != files.rend(); ++file) {
      SnapshotRequest request{.instance = name, .volume = file->first};
      for (const std::string& id : ids_by_volume.at(file->first)) {
        request.base = std::exchange(request.snapshot, id);
        write_changes(from, request, file->second, control);
        create_snapshot(file->second, snapshot_tag(id));
      }
    }
  });
  if (!copied.ok()) refuse(copied.kind, "cannot copy the snapshots: " + copied.text);
}

}  // namespace cierzo
