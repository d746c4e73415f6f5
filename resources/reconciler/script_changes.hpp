// Compares the scripts of two revisions of a resource. Pure.
#pragma once

#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

struct ScriptChanges {
  std::vector<std::string> summary{};  // One line for each file: "script db-start: changed".
  // The lines of a unified diff, cut to 16 KiB. The secrets of both revisions are redacted, and so
  // is what looks like a password or a private key. Other text of the scripts is shown, so the diff
  // is only for clients that may read those.
  std::vector<std::string> diff{};
};

[[nodiscard]] ScriptChanges compare_scripts(const DesiredResource& before,
                                            const DesiredResource& after);

}  // namespace cierzo
