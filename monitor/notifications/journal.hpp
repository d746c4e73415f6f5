// Follows each failover and incident from its plan until the catalog has it. Meanwhile it travels
// with the leader's commands, so the next leader learns of it from any host that has acted on it.
// (rule N8: failover records) Pure.
#pragma once
#include <map>
#include <vector>

#include "monitor/notifications/tracker.hpp"

namespace cierzo::notify {

// The failovers that one plan has begun, and the incidents that it responds to.
struct JournalEntry {
  Stamp id;  // The sequence counts the entries of the term, from 1.
  Failovers failovers{};
  std::size_t unnamed = 0;  // The number of further ones.
  std::vector<Incident> incidents{};
};

class FailoverJournal {
 public:
  // `marks` is what marks() has returned to the last leader that stored it.
  explicit FailoverJournal(const std::vector<JournalEntry>& marks = {});

  // Returns the ID for the next entry of that term.
  [[nodiscard]] Stamp next_id(Term term) const;
  // Returns false, and adds nothing, if this leader or the catalog has the entry already. The
  // entries of a term must come in order.
  [[nodiscard]] bool add(JournalEntry entry);
  // Notes that the catalog has these marks(), and the ledgers of that moment.
  void note_stored(const std::vector<JournalEntry>& marks);

  // Returns the entries that the catalog may lack. Every command carries them, so they are at most
  // 64, and name at most 200 instances together.
  [[nodiscard]] const std::vector<JournalEntry>& unstored() const { return unstored_; }
  // Returns the last ID of each of the last 64 terms that had a failover, in otherwise empty
  // entries.
  [[nodiscard]] std::vector<JournalEntry> marks() const;

 private:
  std::map<Term, std::uint64_t> last_;
  std::vector<JournalEntry> unstored_;
};

}  // namespace cierzo::notify
