#include "agent/store/sqlite_store.hpp"

#include <exception>
#include <utility>

#include "agent/runtime/priority.hpp"
#include "agent/store/database.hpp"

namespace cierzo {
namespace {

// Keeps a transaction short. The main loop rarely queues this many during one sync.
constexpr std::size_t batches_in_transaction_max = 256;

}  // namespace

SqliteStore::SqliteStore(asio::io_context& io, const std::string& directory,
                         const std::string& boot, Failed failed)
    : io_(io),
      failed_(std::move(failed)),
      database_(std::make_unique<Database>(directory)),
      loaded_(database_->read()) {
  database_->note_boot(boot);
  // The leases of a new term wait for this thread. (rule 20: catalog writes)
  asio::post(writer_, [] { raise_priority([] {}); });
}

SqliteStore::~SqliteStore() { finish_writes(); }

void SqliteStore::finish_writes() { writer_.join(); }

void SqliteStore::commit(Batch batch, std::function<void()> done) {
  const std::lock_guard guard(mutex_);
  if (failed_once_) return;
  waiting_.push_back({std::move(batch), std::move(done)});
  asio::post(writer_, [this] { write_waiting(); });
}

// Runs on the writer thread, once for each batch. After the constructor, only that thread uses the
// database.
void SqliteStore::write_waiting() {
  std::vector<Waiting> taken = take();
  if (taken.empty()) return;  // An earlier transaction has included the batch.
  std::vector<Batch> batches;
  for (Waiting& waiting : taken) batches.push_back(std::move(waiting.batch));
  try {
    database_->write(batches);
  } catch (const std::exception& error) {
    return fail(error.what());
  }
  asio::post(io_, [taken = std::move(taken)] {
    for (const Waiting& waiting : taken) waiting.done();
  });
}

std::vector<SqliteStore::Waiting> SqliteStore::take() {
  const std::lock_guard guard(mutex_);
  std::vector<Waiting> taken;
  if (waiting_.size() <= batches_in_transaction_max) return std::exchange(waiting_, {});
  const auto end = waiting_.begin() + batches_in_transaction_max;
  taken.assign(std::make_move_iterator(waiting_.begin()), std::make_move_iterator(end));
  waiting_.erase(waiting_.begin(), end);
  return taken;
}

void SqliteStore::fail(const std::string& why) {
  {
    const std::lock_guard guard(mutex_);
    failed_once_ = true;
    waiting_.clear();
  }
  asio::post(io_, [failed = failed_, why] {
    failed("cannot write the state: " + why + "; is the disk full or read-only?");
  });
}

}  // namespace cierzo
