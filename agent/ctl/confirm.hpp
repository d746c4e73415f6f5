// What apply, rollback and restore have in common: what is to change is shown and, where somebody
// can answer, asked about; then it is stored as a whole, unless it has changed since it was shown.
#pragma once

#include <string>
#include <variant>

#include "agent/ctl/output/progress.hpp"
#include "agent/ctl/wait.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/declarations.hpp"

namespace cierzo::ctl {

struct ChangeOptions : WaitOptions {
  bool yes = false;        // Skips the confirmation.
  bool new_disks = false;  // The caller passes this on as ApplyRequest's `new_disks`.
};

[[nodiscard]] Option new_disks_option(bool& new_disks);

enum class Unasked {
  goes_on,  // Without a terminal: as it stands in the manifest, which is word enough.
  refuses,  // Without one nothing is done unless --yes is given.
};

// `command` is what to type, without `agentctl`, for the refusal: "rollback --yes myweb". Returns
// the exit code.
int change_declared(Context& context, const ChangeOptions& options, Declarations request,
                    Unasked unasked, const std::string& command);

// The same without the waiting: what was stored, and what is to come of it; or the exit code.
struct Stored {
  api::ApplyAnswer answer;
  Goals goals;
};
[[nodiscard]] std::variant<Stored, int> store_declared(Context& context,
                                                       const ChangeOptions& options,
                                                       Declarations request, Unasked unasked,
                                                       const std::string& command);

// A file with secrets in it: mode 0600 from the first byte on, beside `file` and renamed when it is
// whole. Empty: it is written; otherwise why not.
[[nodiscard]] std::string write_private(const std::string& file, const std::string& text);

}  // namespace cierzo::ctl
