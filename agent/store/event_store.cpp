#include "agent/store/event_store.hpp"

#include <SQLiteCpp/SQLiteCpp.h>
#include <SQLiteCpp/VariadicBind.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <exception>
#include <utility>

namespace cierzo {
namespace {

constexpr std::size_t waiting_max = 10'000;  // The limit on events queued for writing.

constexpr const char* table = R"(
CREATE TABLE IF NOT EXISTS events(
  arrived INTEGER PRIMARY KEY, process TEXT NOT NULL, number INTEGER NOT NULL, host TEXT NOT NULL,
  at INTEGER NOT NULL, kind TEXT NOT NULL, subject TEXT NOT NULL, message TEXT NOT NULL,
  UNIQUE(process, number));
)";

// Creates the file itself to set its mode, which SQLite copies to the -wal and -shm files.
SQLite::Database open(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (fd >= 0) ::close(fd);
  SQLite::Database database(path, SQLite::OPEN_READWRITE);
  database.exec("PRAGMA journal_mode=WAL");
  database.exec("PRAGMA synchronous=NORMAL");  // A power cut loses only the latest events.
  database.exec(table);
  return database;
}

std::vector<Event> read(SQLite::Database& database) {
  std::vector<Event> events;
  SQLite::Statement rows(
      database,
      "SELECT process, number, host, at, kind, subject, message FROM events ORDER BY arrived");
  while (rows.executeStep()) {
    Event event;
    event.process = rows.getColumn(0).getString();
    event.number = static_cast<std::uint64_t>(rows.getColumn(1).getInt64());
    event.host = rows.getColumn(2).getString();
    event.at = Duration(rows.getColumn(3).getInt64());
    event.kind = rows.getColumn(4).getString();
    event.subject = rows.getColumn(5).getString();
    event.message = rows.getColumn(6).getString();
    events.push_back(std::move(event));
  }
  return events;
}

void write(SQLite::Database& database, const std::vector<Event>& events, std::size_t rows_max) {
  SQLite::Transaction transaction(database);
  SQLite::Statement insert(database,
                           "INSERT OR IGNORE INTO events(process, number, host, at, kind, subject, "
                           "message) VALUES(?, ?, ?, ?, ?, ?, ?)");
  for (const Event& event : events) {
    SQLite::bind(insert, event.process, static_cast<std::int64_t>(event.number), event.host,
                 static_cast<std::int64_t>(event.at.count()), event.kind, event.subject,
                 event.message);
    insert.exec();
    insert.reset();
  }
  SQLite::Statement trim(
      database, "DELETE FROM events WHERE arrived <= (SELECT max(arrived) FROM events) - ?");
  trim.bind(1, static_cast<std::int64_t>(rows_max));
  trim.exec();
  transaction.commit();
}

}  // namespace

EventStore::EventStore(const std::string& directory, std::size_t rows_max,
                       std::function<void(const std::string&)> warn, const std::string& name)
    : path_(directory + "/" + name + ".db"), rows_max_(rows_max), warn_(std::move(warn)) {
  try {
    begin();
  } catch (const std::exception& error) {
    warn_("the stored events in " + path_ +
          " are unreadable and were discarded: " + std::string(error.what()));
    database_.reset();
    for (const char* more : {"", "-wal", "-shm"}) ::unlink((path_ + more).c_str());
    try {
      begin();
    } catch (const std::exception& again) {
      disable(again.what());
    }
  }
}

EventStore::~EventStore() { writer_.join(); }

void EventStore::store_events(std::vector<Event> events) {
  if (events.empty() || waiting_ + events.size() > waiting_max) return;
  waiting_ += events.size();
  asio::post(writer_, [this, taken = std::move(events)] {
    waiting_ -= taken.size();
    try {
      if (database_) write(*database_, taken, rows_max_);
    } catch (const std::exception& error) {
      disable(error.what());
    }
  });
}

void EventStore::begin() {
  database_ = std::make_unique<SQLite::Database>(open(path_));
  loaded_ = read(*database_);
}

void EventStore::disable(const std::string& why) {
  database_.reset();
  warn_("cannot store events on this host: " + why);
}

}  // namespace cierzo
