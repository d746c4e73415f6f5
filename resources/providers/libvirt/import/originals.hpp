// Watches the originals of imported VMs, and locks their disks so that they cannot start. It only
// reads from libvirt. One thread at a time may use it.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/model/storage/original_vm.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/providers/libvirt/connection.hpp"

namespace cierzo::libvirt {

class Originals {
 public:
  // See ComputeDriver::lock_originals_of_imported_vms().
  [[nodiscard]] std::vector<OriginalVm> hold(Link& link, const std::vector<std::string>& uuids);

 private:
  [[nodiscard]] std::optional<OriginalVm> lock_original_vm(const Connection& connection,
                                                           const std::string& uuid);

  struct Locks {
    std::map<std::string, UniqueFd> by_path;
    std::string complete_for;  // The domain's XML, if all of its files are locked.
  };
  static void lock_files(const Connection& connection, const std::string& xml, Locks& held);

  std::map<std::string, Locks> locks_;  // By UUID.
};

}  // namespace cierzo::libvirt
