// The state database: one SQLite file that is read at the start and then only written.
#pragma once
#include <cstdint>  // Debian 12's SQLiteCpp uses these types without including them.

#include <SQLiteCpp/Database.h>

#include <string>
#include <vector>

#include "agent/store/store.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {

class Database {
 public:
  // Locks the directory, and opens or creates the file. Throws StoreError if it is locked, corrupt
  // or of another version, and FormatLevelError before it reads or changes anything else.
  explicit Database(const std::string& directory);

  [[nodiscard]] StoredState read();
  void note_boot(const std::string& boot);

  // Writes all batches in one synced transaction, or throws std::exception and writes nothing.
  void write(const std::vector<Batch>& batches);

 private:
  // Creates the database under a temporary name and renames it, so that an empty or partial file
  // always means corruption. Returns false if it already exists.
  [[nodiscard]] static bool make(const std::string& directory);
  [[nodiscard]] static SQLite::Database open(const std::string& path);
  void write(const Batch& batch);
  void write_catalog(const election::CatalogDelta& delta);
  void set(const char* key, const std::string& value);
  [[nodiscard]] std::string get(const char* key);

  UniqueFd lock_;
  std::string path_;
  bool created_ = false;
  SQLite::Database database_;
};

}  // namespace cierzo
