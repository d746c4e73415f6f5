// The Store of a real host. SQLite with WAL and synchronous=FULL makes each commit survive a power
// cut, and rolls back a partial one. A lock keeps a second agent out of the directory.
// (rule 8: releasing a term)
//
// The directory has mode 0711, because QEMU's user must reach the disks and images below it. The
// store's files have mode 0600, because they contain secrets.
#pragma once
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "agent/runtime/asio.hpp"
#include "agent/store/store.hpp"

namespace cierzo {

class Database;

class SqliteStore : public Store {
 public:
  using Failed = std::function<void(const std::string& reason)>;

  // Creates the directory and the database if needed, takes the lock, loads the state and records
  // `boot`. Throws StoreError. `failed` is called at most once, on the main loop, when a commit
  // fails. The agent must then stop, because it can no longer persist its votes.
  SqliteStore(boost::asio::io_context& io, const std::string& directory, const std::string& boot,
              Failed failed);
  ~SqliteStore() override;  // Writes the queued batches, then releases the lock.

  [[nodiscard]] const StoredState& loaded() const override { return loaded_; }

  // Queues the batch for the writer thread. Batches that are queued together share one sync.
  void commit(Batch batch, std::function<void()> done) override;

  // Blocks until the queued batches are written. No commit may follow.
  void finish_writes();

 private:
  struct Waiting {
    Batch batch;
    std::function<void()> done;
  };

  void write_waiting();
  std::vector<Waiting> take();
  void fail(const std::string& why);

  boost::asio::io_context& io_;
  const Failed failed_;
  const std::unique_ptr<Database> database_;
  const StoredState loaded_;

  std::mutex mutex_;  // Guards the members below.
  std::vector<Waiting> waiting_;
  bool failed_once_ = false;

  asio::thread_pool writer_{1};
};

}  // namespace cierzo
