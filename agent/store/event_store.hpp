// The events of the cluster on this host's disk: events.db, beside the state and apart from it.
// What an agent promised must survive everything, and others wait for it; this is a history for
// people. So it has a file and a writer of its own, syncs seldom, and whatever is wrong with it
// costs the history and nothing else.
//
// An administrator may open it: sqlite3 events.db 'SELECT * FROM events'.
#pragma once
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "agent/proto/messages.hpp"
#include "agent/store/store.hpp"

namespace SQLite {
class Database;
}

namespace cierzo {

class EventStore final : public EventArchive {
 public:
  // Makes the file where there is none, and anew where it cannot be read. `warn` says what went
  // wrong, once, from any thread; then nothing is kept any more. Keeps the newest `rows_max`.
  EventStore(const std::string& folder, std::size_t rows_max,
             std::function<void(const std::string&)> warn);
  ~EventStore() override;  // Writes what it was given.
  EventStore(const EventStore&) = delete;
  EventStore& operator=(const EventStore&) = delete;

  [[nodiscard]] std::vector<Event> loaded() override { return std::exchange(loaded_, {}); }
  void keep(std::vector<Event> events) override;

 private:
  void begin();
  void give_up(const std::string& why);
  void run();

  const std::string path_;
  const std::size_t rows_max_;
  const std::function<void(const std::string&)> warn_;
  std::unique_ptr<SQLite::Database> database_;  // The writer's, once it runs.
  std::vector<Event> loaded_;

  std::mutex mutex_;  // Of what follows.
  std::condition_variable wake_;
  std::vector<Event> waiting_;
  bool closing_ = false;

  std::thread writer_;
};

}  // namespace cierzo
