// What an `apply` has to do for its resources with `imported_from`. It throws Refusal, and can be
// repeated after an interruption at any point. (docs/design/STORAGE.md, "Imported VMs")
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "agent/ctl/images/originals.hpp"
#include "agent/proto/declarations.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::ctl {

class PendingImports {
 public:
  // Refuses if an original on this host is active, or if one that must be copied is not here.
  PendingImports(Context& context, const Declarations& request);

  // Copies the disks of the new resources. The originals cannot start while this object exists.
  void copy_disks();

 private:
  struct Import {
    const Resource* resource;
    std::optional<Original> original;  // None for an OVA.
  };

  void copy(const Import& import, const InstanceName& instance);

  Context& context_;
  const Declarations& request_;
  api::LocalHostView host_;
  std::vector<Import> imports_;
  std::vector<UniqueFd> locks_;
};

}  // namespace cierzo::ctl
