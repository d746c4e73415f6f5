// Keeps the former content of the blocks that a catch-up overwrites, in a qcow2 file for each file
// of a replica. Unlike an internal snapshot, it costs no pass over the tables. A block is
// durable in the log before it changes in the replica. (docs/design/STORAGE.md, "Large disks")
//
// The functions block, and throw Refused.
#pragma once
#include "resources/storage/replica/replica_directory.hpp"

namespace cierzo {

struct UndoLog {
  ReplicaDirectory replica;

  [[nodiscard]] bool exists() const;
  // Makes the empty files. It must precede the start of the server, which sees no later log.
  void create() const;
  // Makes the replica's server log the blocks that it overwrites. Precondition: no client has
  // written yet.
  void begin() const;
  // Writes the blocks back. It can be repeated. Precondition: the servers have ended.
  void apply() const;
  // Deletes the files, whether the server runs or not. Succeeds when there are none.
  void remove() const;
};

}  // namespace cierzo
