// The libvirt domains that `agentctl import` and `apply` copy. They are only read, through a
// read-only connection of virsh, so agentctl does not load libvirt for its other commands.
// Everything here throws Refusal.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "agent/ctl/wait.hpp"
#include "agent/proto/declarations.hpp"
#include "resources/domain_xml/original.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::ctl {

struct Original : OriginalDomain {
  std::string xml{};
  bool running = false, autostart = false;
  bool saved = false;  // It has a managed save, so its disks are those of a running guest.
};

// Finds a domain of this host by its name or UUID.
[[nodiscard]] std::optional<Original> find_original(const api::LocalHostView& host,
                                                    const std::string& domain);

// Returns the IPv4 address of the first interface of a running domain; empty if it is unknown.
[[nodiscard]] std::string find_address(const api::LocalHostView& host, const Original& original);

// Returns the commands that must be run before the original can be copied.
[[nodiscard]] std::vector<std::string> commands_to_retire(const Original& original);

// Returns where the copy of a disk other than the boot disk is stored.
[[nodiscard]] std::string copied_disk_path(const api::LocalHostView& host, const Original& original,
                                           const OriginalDisk& disk);

// What an `apply` has to do for its resources with `imported_from`.
class PendingImports {
 public:
  // Refuses if an original on this host is active, or if one that must be copied is not here.
  PendingImports(Context& context, const Declarations& request);

  // Copies the disks of the new resources. The originals cannot start while this object exists.
  void copy_disks();

 private:
  struct Import {
    const Resource* resource;
    std::string image;
    Original original;
  };

  void copy(const Import& import);

  Context& context_;
  const Declarations& request_;
  api::LocalHostView host_;
  std::vector<Import> imports_;
  std::vector<UniqueFd> locks_;
};

}  // namespace cierzo::ctl
