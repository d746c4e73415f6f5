#include "resources/storage/replica/undo_log.hpp"

#include <thread>

#include "resources/common/json.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/replica/nbd_server.hpp"

namespace cierzo {
namespace {

constexpr auto undo_cancel_limit = std::chrono::seconds(30);
constexpr auto undo_stall_limit = std::chrono::minutes(10);  // For the flush at the end.
constexpr auto undo_job_poll_interval = std::chrono::milliseconds(10);

// The name of a log's node and of its job, as JSON.
std::string undo_node(std::size_t position) {
  return json_string("undo-" + std::to_string(position));
}

VolumePaths undo_files(const ReplicaDirectory& replica) {
  VolumePaths logs = replica.files();
  for (auto& [volume, path] : logs)
    path = replica.path + undo_directory + "/" + nbd_export_name(volume);
  return logs;
}

void end_undo_job(const std::string& directory, const std::string& node) {
  const auto is_listed = [&](const char* query) {
    return call_nbd_server(directory, query, "{}").contains(node);
  };
  const auto until = std::chrono::steady_clock::now() + undo_cancel_limit;
  if (is_listed("query-jobs")) call_nbd_server(directory, "job-cancel", R"({"id":)" + node + "}");
  while (is_listed("query-jobs") && std::chrono::steady_clock::now() < until)
    std::this_thread::sleep_for(undo_job_poll_interval);  // No connection stays open for events.
  if (is_listed("query-named-block-nodes"))
    call_nbd_server(directory, "blockdev-del", R"({"node-name":)" + node + "}");
}

}  // namespace

bool UndoLog::exists() const { return path_exists(replica.path + undo_directory); }

void UndoLog::create() const {
  make_private_directory(replica.path + undo_directory);
  for (const auto& [volume, log] : undo_files(replica)) {
    create_qcow2(log, nullptr, virtual_size(replica.file(volume)), "the undo log");
    sync_with_mode(log, 0600);
  }
  sync_directory(replica.path);
}

// Such a job copies a block before its first change, and fails that change if it cannot.
void UndoLog::begin() const {
  const VolumePaths logs = undo_files(replica);
  const std::string socket = json_string(start_undo_server(replica.path, logs));
  for (std::size_t i = 0; i < logs.size(); ++i) {
    const std::string node = undo_node(i), disk = json_string(nbd_node_name(i));
    call_nbd_server(replica.path, "blockdev-add",
                    R"({"driver":"nbd","node-name":)" + node + R"(,"export":)" + disk +
                        R"(,"server":{"type":"unix","path":)" + socket + "}}");
    call_nbd_server(replica.path, "blockdev-backup",
                    R"({"sync":"none","job-id":)" + node + R"(,"target":)" + node +
                        R"(,"device":)" + disk + "}");
  }
}

void UndoLog::apply() const {
  for (const auto& [volume, log] : undo_files(replica)) {
    const std::string path = replica.file(volume);
    require_standalone(log, "qcow2", log, FailureKind::unfit);
    const std::vector<BackingFile> chain{{log, "qcow2"}, {path, "qcow2"}};
    run_disk_tool({"qemu-img", "commit", "-q", "-d", "-f", "qcow2", chain_name(chain)},
                  undo_stall_limit, "cannot undo the catch-up of " + path);
  }
}

void UndoLog::remove() const {
  if (!exists()) return;
  for (std::size_t i = 0; i < replica.files().size() && is_nbd_server_running(replica.path); ++i)
    end_undo_job(replica.path, undo_node(i));
  stop_nbd_server(replica.path + undo_directory);
  remove_tree(replica.path + undo_directory);
  sync_directory(replica.path);
}

}  // namespace cierzo
