#include "resources/storage/replica/undo_log.hpp"

#include <filesystem>
#include <thread>

#include "resources/common/json.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/replica/nbd_server.hpp"

namespace cierzo {
namespace {

constexpr auto undo_flush_limit = std::chrono::seconds(35);  // With the kill, it fits into a step.
constexpr auto undo_stall_limit = std::chrono::minutes(10);  // For the flush at the end.
constexpr auto undo_job_poll_interval = std::chrono::milliseconds(10);

// The name of a log's node and of its job, as JSON.
std::string undo_node(std::size_t position) {
  return json_string("undo-" + std::to_string(position));
}

void end_undo_job(const std::string& directory, const std::string& node) {
  const auto is_listed = [&](const char* query) {
    return call_nbd_server(directory, query, "{}").find(node) != std::string::npos;
  };
  const auto until = std::chrono::steady_clock::now() + undo_flush_limit;
  if (is_listed("query-jobs")) call_nbd_server(directory, "job-cancel", R"({"id":)" + node + "}");
  while (is_listed("query-jobs") && std::chrono::steady_clock::now() < until)
    std::this_thread::sleep_for(undo_job_poll_interval);  // No connection stays open for events.
  if (is_listed("query-named-block-nodes"))
    call_nbd_server(directory, "blockdev-del", R"({"node-name":)" + node + "}");
}

}  // namespace

// The log of the root disk is made first and removed last.
bool UndoLog::exists() const { return path_exists(undo_log_path(replica.path, "")); }

void UndoLog::create() const {
  for (const auto& [volume, path] : replica.files())
    create_qcow2(undo_log_path(replica.path, volume), nullptr, virtual_size(path), "the undo log");
}

// Such a job copies a block before its first change, and fails that change if it cannot.
void UndoLog::begin() const {
  sync_directory(replica.path + nbd_run_directory);  // The PID file is the sign of a power cut.
  std::size_t position = 0;
  for (const auto& [volume, path] : replica.files()) {
    const std::string node = undo_node(position), disk = json_string(nbd_node_name(position++));
    const std::vector<BackingFile> log{{undo_log_path(replica.path, volume), "qcow2"}};
    call_nbd_server(replica.path, "blockdev-add",
                    chain_options(log).insert(1, R"("node-name":)" + node + ","));
    call_nbd_server(replica.path, "blockdev-backup",
                    R"({"sync":"none","job-id":)" + node + R"(,"target":)" + node +
                        R"(,"device":)" + disk + "}");
  }
}

void UndoLog::apply() const {
  stop_nbd_server(replica.path, undo_flush_limit);
  if (replica.marker().value().port == 0) return;  // No client has ever got the key.
  if (has_nbd_server_crashed(replica.path))
    refuse(FailureKind::unfit, "the server of " + replica.path + " has crashed during a catch-up");
  replica.require_plain_headers();
  for (const auto& [volume, path] : replica.files()) {
    const std::string log = undo_log_path(replica.path, volume);
    require_standalone(log, "qcow2", log, FailureKind::unfit);
    const std::vector<BackingFile> chain{{log, "qcow2"}, {path, "qcow2"}};
    run_disk_tool({"qemu-img", "commit", "-q", "-d", "-f", "qcow2", chain_name(chain)},
                  undo_stall_limit, "cannot undo the catch-up of " + path);
  }
}

void UndoLog::remove() const {
  if (!exists()) return;
  const VolumePaths files = replica.files();
  for (std::size_t i = 0; i < files.size() && is_nbd_server_running(replica.path); ++i)
    end_undo_job(replica.path, undo_node(i));
  for (auto file = files.rbegin(); file != files.rend(); ++file) {
    const std::string log = undo_log_path(replica.path, file->first);
    std::error_code missing;
    std::filesystem::resize_file(log, 0, missing);  // The server's mount may keep the inode.
    remove_file(log);
  }
  sync_directory(replica.path);
}

}  // namespace cierzo
