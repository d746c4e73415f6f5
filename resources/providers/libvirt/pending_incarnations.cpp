#include "resources/providers/libvirt/pending_incarnations.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <system_error>

#include "resources/os/error.hpp"

namespace cierzo {

namespace fs = std::filesystem;

// The file is not synced, because a power loss also ends the domain that it describes.
void PendingIncarnations::write(const ProcessName& domain, const Incarnation& incarnation) const {
  std::error_code error;
  fs::create_directories(directory_, error);
  const std::string path = path_of(domain.domain), draft = directory_ + "/.new-" + domain.domain;
  std::ofstream file(draft);
  file << domain.uuid << " " << incarnation.term.counter << " " << incarnation.term.owner.value
       << " " << incarnation.sequence << "\n";
  file.close();
  if (file) fs::rename(draft, path, error);
  if (!file || error) refuse("cannot write " + path);
}

void PendingIncarnations::apply(const ProcessName& domain, VmMetadata& metadata) const {
  std::ifstream file(path_of(domain.domain));
  std::string uuid;
  Incarnation renewed;
  file >> uuid >> renewed.term.counter >> renewed.term.owner.value >> renewed.sequence;
  if (file && uuid == domain.uuid) {
    metadata.incarnation = std::max(metadata.incarnation, renewed);
  }
}

void PendingIncarnations::forget(const std::string& name) const {
  std::error_code ignored;
  fs::remove(path_of(name), ignored);
}

}  // namespace cierzo
