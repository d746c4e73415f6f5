// The shared steps of apply, rollback and restore. On a terminal, the changes are shown and
// confirmed first. They are then stored atomically, unless a resource has changed since it was
// shown.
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

enum class WithoutTerminal {
  proceed,  // The manifest is consent enough.
  refuse,   // Nothing is changed unless --yes is given.
};

// Stores the declarations and waits until they have converged. `command` is the command line that a
// refusal suggests, without "agentctl": "rollback --yes myweb". Returns the exit code.
int apply_declarations(Context& context, const ChangeOptions& options, Declarations request,
                       WithoutTerminal unasked, const std::string& command);

// What was stored, and the states to wait for.
struct Stored {
  api::ApplyAnswer answer;
  Goals goals;
};

// The same as apply_declarations() without the waiting. Returns the exit code after a failure.
[[nodiscard]] std::variant<Stored, int> store_declarations(Context& context,
                                                           const ChangeOptions& options,
                                                           Declarations request,
                                                           WithoutTerminal unasked,
                                                           const std::string& command);

// Replaces a file atomically. The file has mode 0600 from the start, because it may contain
// secrets. Returns the error, or an empty string.
[[nodiscard]] std::string write_private(const std::string& file, const std::string& text);

}  // namespace cierzo::ctl
