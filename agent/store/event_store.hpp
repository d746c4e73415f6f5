// Stores the cluster's events in events.db. It has its own file and writer thread and rarely syncs,
// so that it can neither delay nor damage the state database. A failure only loses history.
//
// An administrator can read it with: sqlite3 events.db 'SELECT * FROM events'
#pragma once
#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "agent/proto/messages.hpp"
#include "agent/runtime/asio.hpp"
#include "agent/store/store.hpp"

namespace SQLite {
class Database;
}

namespace cierzo {

class EventStore final : public EventArchive {
 public:
  // Opens the file, and recreates it if it is missing or unreadable. Keeps the newest `rows_max`
  // events. `warn` reports an error, from any thread. After a write error nothing more is stored.
  // The file is NAME.db.
  EventStore(const std::string& directory, std::size_t rows_max,
             std::function<void(const std::string&)> warn, const std::string& name = "events");
  ~EventStore() override;  // Writes the queued events.
  EventStore(const EventStore&) = delete;
  EventStore& operator=(const EventStore&) = delete;

  [[nodiscard]] std::vector<Event> loaded() override { return std::exchange(loaded_, {}); }
  void store_events(std::vector<Event> events) override;

 private:
  void begin();
  void disable(const std::string& why);

  const std::string path_;
  const std::size_t rows_max_;
  const std::function<void(const std::string&)> warn_;
  std::unique_ptr<SQLite::Database> database_;  // Used only by the writer thread once it runs.
  std::vector<Event> loaded_;
  std::atomic<std::size_t> waiting_ = 0;  // The number of events that are queued for writing.
  asio::thread_pool writer_{1};
};

}  // namespace cierzo
