// A backup repository, through the program restic (0.14 or later). It is the only code that knows
// restic. Every call blocks, obeys the task's cancellation, and throws Refused with a text that
// names the repository and the next step. One thread uses it.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "resources/backup/inventory.hpp"
#include "resources/os/child.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo {

struct RepositoryAccess {
  std::string name, url;
  // restic gets these in its environment, never as arguments.
  std::string password;
  std::map<std::string, std::string> credentials{};
  std::uint64_t rate = 0;     // The limit for store_stream() in bytes per second; 0 means none.
  bool limits_fetch = false;  // The rate also applies to fetch().
};

class Restic {
 public:
  using Words = std::vector<std::string>;
  struct Stored {
    std::string snapshot;           // A prefix of its ID.
    std::uint64_t added_bytes = 0;  // New data, before compression.
  };

  // `directory` gets restic's cache and its temporary files. `control` must outlive this object.
  Restic(RepositoryAccess access, std::string directory, TaskControl& control);

  // Checks the password, or creates the repository if there is none. Returns true in that case.
  bool open_or_create();
  // If a snapshot cannot be read, it is left out, and `damage` receives a message.
  [[nodiscard]] std::vector<StoredSnapshot> snapshots(std::string& damage);

  // Stores the output of the program `reader` as the file /`name`. It fails unless the program
  // succeeds and prints exactly `bytes`. `watch` is called ten times a second, and may throw.
  // Runs of zeros do not count against the rate.
  Stored store_stream(const Words& reader, std::uint64_t bytes, const std::string& name,
                      const Words& tags, const std::function<void()>& watch);
  // Stores files under their absolute paths. It fails unless all of them can be read.
  Stored store_files(const Words& paths, const Words& tags);

  // These two fail if a checksum is wrong. The first is for small files.
  [[nodiscard]] std::string read(const std::string& snapshot, const std::string& path);
  // Writes a new, sparse file with mode 0600, and returns its size. It keeps the reserve of
  // require_free_space().
  std::uint64_t fetch(const std::string& snapshot, const std::string& path, const std::string& to);

  // Removes the snapshots, and then the data that no snapshot needs.
  void remove(const Words& snapshots);
  // Removes all locks, also those of programs that still run.
  void remove_locks();

 private:
  using Consumer = std::function<void(std::span<const char>)>;
  [[nodiscard]] std::unique_ptr<Child> start(const Words& arguments) const;
  void watch_program(const Child& restic, Time since, Duration limit) const;
  void finish(Child& restic, Duration limit, const Consumer& consume) const;
  std::string run(const Words& arguments, Duration limit, std::string* errors = nullptr) const;
  Stored copy_stream(const Words& reader, std::uint64_t bytes, const Words& arguments,
                     const std::function<void()>& watch) const;
  void retry_after_unlock(const std::function<void()>& work) const;
  [[noreturn]] void fail(const std::string& errors) const;

  const RepositoryAccess access_;
  const std::string directory_;
  TaskControl& control_;
};

}  // namespace cierzo
