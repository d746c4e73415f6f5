// The interface to the storage of one host: its retention area and its external disks. A provider
// implements it. Every call blocks and may come from any thread; none throws.
#pragma once
#include <string>

#include "resources/common/outcome.hpp"
#include "resources/model/disk.hpp"

namespace cierzo {

// Prefix of the identity of a file whose directory has no marker yet. It is good for finding two
// names of one file on one host, but no VM is started on it.
inline constexpr const char* unmarked_identity = "unmarked:";

class HostStorage {
 public:
  HostStorage() = default;
  HostStorage(const HostStorage&) = delete;
  HostStorage& operator=(const HostStorage&) = delete;
  virtual ~HostStorage() = default;

  // Deletes a retained disk. Fails with `not_found` when there is no such disk.
  [[nodiscard]] virtual Outcome purge(const InstanceName& instance, const std::string& id) = 0;

  // The identity of the storage behind the source of an external disk; empty when the host has no
  // such disk. A local or unmarked identity lacks the host's id, which the caller adds. Only with
  // `mark` may the call create a marker file. It hangs as long as the storage does.
  [[nodiscard]] virtual std::string identify(const std::string& source, bool mark) = 0;
};

}  // namespace cierzo
