// The state database: one SQLite file, read once, then only written. Gate file: SQLite's types stay
// in this folder.
#pragma once
#include <SQLiteCpp/Database.h>

#include <string>
#include <vector>

#include "agent/store/store.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {

class Database {
 public:
  // Locks the folder, and opens or makes the file. Throws StoreError for what is torn, of a newer
  // version, or another's.
  explicit Database(const std::string& folder);

  [[nodiscard]] StoredState read();
  void note_boot(const std::string& boot);

  // All of the batches in one transaction; on disk when it returns. Throws std::exception and has
  // written nothing.
  void write(const std::vector<Batch>& batches);

 private:
  // Under another name first: whatever has the name is whole, so an empty or torn one was not left
  // by making it. False: there is one already.
  [[nodiscard]] static bool make(const std::string& folder);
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
