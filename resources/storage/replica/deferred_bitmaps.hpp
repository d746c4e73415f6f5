// The empty bitmaps that the large files of a former replica get from their first VM (rule 25.11:
// dirty bitmaps). qemu-img would first search all reference counts for a free cluster, while the VM
// is down. They are kept in memory, because a missing bitmap costs only a comparison. Thread-safe.
#pragma once
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo {

struct DeferredBitmap {
  std::string path;
  std::uint64_t generation = 0;
  std::string identity;  // The file_identity() after the promotion.

  // False if the start has put another file in its place, such as the root disk of a new image.
  [[nodiscard]] bool has_same_file() const;
};

class DeferredBitmaps {
 public:
  // Defers the empty bitmap of a large file. A small file gets its bitmap at once, which may throw
  // Refused.
  void add(const InstanceName& name, const std::string& path, std::uint64_t generation);
  // Forgets the instance's bitmaps, and returns those whose files have not changed since add().
  // Call it before a start stamps the files.
  [[nodiscard]] std::vector<DeferredBitmap> take(const InstanceName& name);

 private:
  std::mutex mutex_;
  std::map<InstanceName, std::vector<DeferredBitmap>> bitmaps_;
};

}  // namespace cierzo
