// A backup repository, through the program restic (0.14 or later). It is the only code that knows
// restic. Every call blocks, obeys the task's cancellation, and throws Refused with a text that
// names the repository and the next step. One thread uses it.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "resources/backup/inventory.hpp"
#include "resources/common/secret.hpp"
#include "resources/os/child.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/transfers.hpp"

namespace cierzo {

struct RepositoryAccess {
  std::string name, url;
  // restic gets these in its environment, never as arguments.
  Secret password;
  Secrets credentials{};
  std::uint64_t rate = 0;  // The repository's own limit, in bytes per second; 0 means none.
  // The task's part of the host's bandwidth. Without it, nothing is limited.
  std::shared_ptr<Transfer> transfer{};
};

class Restic {
 public:
  using Words = std::vector<std::string>;
  using Consumer = std::function<void(std::span<const char>)>;
  // A file in the root directory of a snapshot.
  struct File {
    std::string name;
    std::uint64_t bytes = 0;
    std::int64_t time = 0;  // The time of the file's last change, in seconds since 1970.
  };
  // A file to store. Its time also becomes that of the snapshot.
  struct Source {
    File file;
    std::function<void(const Consumer&)> produce;  // The function must pass exactly `file.bytes`.
    std::function<void()> watch;  // The function is called ten times a second, and may throw.
  };
  struct Stored {
    std::string snapshot;           // A prefix of its ID.
    std::uint64_t added_bytes = 0;  // New data, before compression.
  };

  // `directory` gets restic's cache and its temporary files. `control` must outlive this object.
  Restic(RepositoryAccess access, std::string directory, TaskControl& control);

  // Checks the password, or creates the repository if there is none. Returns true in that case.
  bool open_or_create();
  // Asks a REST server whether it refuses deletions. Any other repository counts as allowing them.
  [[nodiscard]] bool is_append_only() const;
  // If a snapshot cannot be read, it is left out, and `damage` receives a message.
  [[nodiscard]] std::vector<StoredSnapshot> snapshots(std::string& damage);

  // Stores the file without a copy on this host. Runs of zeros do not count against the rate.
  Stored store_stream(const Source& source, const Words& tags);
  // Stores a snapshot with the new file and with `kept`, which are all files of the snapshot
  // `parent`. Those are not transferred, yet the new snapshot does not depend on the parent. It
  // fails with `damaged` if the repository no longer has all of them. `directory` must be empty,
  // and receives a copy of the new file.
  Stored store_file_on_top_of_snapshot(const std::string& parent, const std::vector<File>& kept,
                                       const Source& source, const Words& tags,
                                       const std::string& directory);
  // Stores files under their absolute paths. It fails unless all of them can be read.
  Stored store_files(const Words& paths, const Words& tags);
  // Calls `store`, and meanwhile checks that the repository has every pack of its index. Otherwise
  // the new snapshots may lack data: it then fails with `damaged`, after repairing the index of a
  // repository that is not append-only.
  void with_pack_check(const std::function<void()>& store);

  // The next three functions read a file of a snapshot, and fail if a checksum is wrong. The first
  // is for small files.
  [[nodiscard]] std::string read(const std::string& snapshot, const std::string& path);
  void read(const std::string& snapshot, const std::string& path, const Consumer& consume);
  // Writes a new, sparse file with mode 0600, and returns its size. It keeps the reserve of
  // require_free_space().
  std::uint64_t fetch(const std::string& snapshot, const std::string& path, const std::string& to);

  // Starts to mount the snapshots with this tag at `directory`, where each is ids/SHORT-ID/. The
  // mount is in a new mount namespace, and ends with the returned program or with this thread.
  [[nodiscard]] std::unique_ptr<Child> mount(const std::string& tag, const std::string& directory);
  // Throws if the restic process from mount() has reported a problem of the repository.
  void check_mount(const Child& restic) const;

  // Forgets the snapshots, but leaves their data in the repository.
  void forget(const Words& snapshots);
  // Removes the snapshots, and then the data that no snapshot needs.
  void remove(const Words& snapshots);
  // Removes all locks, also those of programs that still run.
  void remove_locks();
  // Removes the locks of dead processes of this host, and those that nobody has refreshed for
  // 30 minutes.
  void remove_stale_locks() const;

 private:
  [[nodiscard]] Words environment() const;
  [[nodiscard]] std::string request_status(const std::string& path,
                                           const std::string& option) const;
  // `wrapper` is a command that runs restic.
  [[nodiscard]] std::unique_ptr<Child> start(const Words& arguments, Words wrapper = {}) const;
  void watch_program(const Child& restic, Time since, Duration limit) const;
  void finish(Child& restic, Duration limit, const Consumer& consume) const;
  std::string run(const Words& arguments, Duration limit, std::string* errors = nullptr) const;
  [[nodiscard]] std::uint64_t current_rate() const;
  void pace(Pacer& pacer, std::span<const char> bytes, const std::function<void()>& watch) const;
  std::string upload(Words arguments, Words wrapper, const std::function<void()>& watch) const;
  void read_source(const Source& source, const std::function<void()>& watch,
                   const Consumer& consume) const;
  Stored copy_stream(const Source& source, const Words& arguments) const;
  [[nodiscard]] UniqueFd stage(const Source& source, const std::string& directory) const;
  [[nodiscard]] bool has_lost_packs() const;
  void retry_after_unlock(const std::function<void()>& work) const;
  [[noreturn]] void fail(const std::string& output) const;

  const RepositoryAccess access_;
  const std::string directory_;
  TaskControl& control_;
};

}  // namespace cierzo
