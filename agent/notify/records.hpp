// The catalog's entries for notifications. Pure.
//
//   notify/NAME    the target, with its secrets; every host gets it with the SharedState
//   notified/NAME  its Ledger
//   failovers      the marks of the FailoverJournal
#pragma once
#include <string>
#include <vector>

#include "agent/cluster/shared_state.hpp"
#include "monitor/notifications/journal.hpp"
#include "monitor/notifications/target.hpp"
#include "monitor/notifications/tracker.hpp"

namespace cierzo::api {
class NotifyTargetRequest;
}

namespace cierzo::notify {

[[nodiscard]] inline std::string target_key(const std::string& name) {
  return notify_target_prefix + name;
}
[[nodiscard]] inline std::string ledger_key(const std::string& name) { return "notified/" + name; }
inline constexpr const char* journal_key = "failovers";

// A target is stored as the request that has added it. The result may be invalid.
[[nodiscard]] Target target_of(const api::NotifyTargetRequest& request);
// Decodes SharedState::notify_targets. A target that this version cannot use is left out.
[[nodiscard]] std::vector<Target> decode_targets(const std::vector<std::string>& records);

[[nodiscard]] std::string encode_ledger(const Ledger& ledger);
// Returns an empty ledger for unreadable bytes, so that open problems are sent again.
[[nodiscard]] Ledger decode_ledger(const std::string& bytes);

// Also for Command::failovers. No entries are no bytes, and unreadable bytes are no entries.
[[nodiscard]] std::string encode_journal(const std::vector<JournalEntry>& entries);
[[nodiscard]] std::vector<JournalEntry> decode_journal(const std::string& bytes);

}  // namespace cierzo::notify
