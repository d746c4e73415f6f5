// The store of a real host, in SQLite: WAL and synchronous=FULL, so that what was committed
// survives a power cut, and what was torn is rolled back.
//
// The folder also holds the lock of rule 8: as long as one agent lives, no other can open it. The
// file is opened close-on-exec, so no child inherits it.
//
// Its mode is 0711, since the disks of VMs and by default the images lie below it, and Debian's
// QEMU runs as libvirt-qemu, which must pass through. Every file of the store is 0600: they hold
// secrets.
#pragma once
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "agent/store/store.hpp"

namespace boost::asio {
class io_context;
}

namespace cierzo {

class Database;

class SqliteStore : public Store {
 public:
  using Failed = std::function<void(const std::string& reason)>;

  // Makes the folder and the database where there are none, takes the lock, reads everything.
  // `boot` is noted as the last one. Throws StoreError. `failed` is called at most once, on the
  // loop: a commit was impossible (disk full, read-only), and the agent must stop: promises that
  // cannot be kept must not be made.
  SqliteStore(boost::asio::io_context& io, const std::string& folder, const std::string& boot,
              Failed failed);
  ~SqliteStore() override;  // Writes what was handed over, then gives the lock back.

  [[nodiscard]] const StoredState& loaded() const override { return loaded_; }

  // By one writer thread; batches that queued up meanwhile share a sync.
  void commit(Batch batch, std::function<void()> done) override;

 private:
  struct Waiting {
    Batch batch;
    std::function<void()> done;
  };

  void run();
  std::vector<Waiting> take();
  void fail(const std::string& why);

  boost::asio::io_context& io_;
  const Failed failed_;
  const std::unique_ptr<Database> database_;
  const StoredState loaded_;

  std::mutex mutex_;  // Of what follows.
  std::condition_variable wake_;
  std::vector<Waiting> waiting_;
  bool closing_ = false;
  bool failed_once_ = false;

  std::thread writer_;
};

}  // namespace cierzo
