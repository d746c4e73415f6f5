#include "monitor/events/event_log.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include "manifests/ascii.hpp"
#include "resources/common/script_output.hpp"

namespace cierzo {
namespace {

constexpr std::size_t processes_known_max = 256;

bool in_name(char c) { return manifests::is_word_character(c) || c == '-' || c == '.'; }

// "start x-web-1 on node2" names node2, and not node.
bool names(std::string_view text, std::string_view word) {
  for (std::size_t at = text.find(word); at != text.npos; at = text.find(word, at + 1)) {
    const std::size_t end = at + word.size();
    const bool begins = at == 0 || !in_name(text[at - 1]);
    // A full stop may end a sentence.
    const bool ends = end == text.size() || !in_name(text[end]) || text.substr(end) == ".";
    if (begins && ends) return true;
  }
  return false;
}

}  // namespace

EventLog::EventLog(std::string source, std::string host, std::function<Duration()> clock,
                   std::function<void(const Event&)> logger)
    : source_(std::move(source)),
      host_(std::move(host)),
      clock_(std::move(clock)),
      logger_(std::move(logger)) {}

void EventLog::add(const std::string& kind, const std::string& subject,
                   const std::string& message) {
  emit(kind, subject, message, false);
}

void EventLog::note(const std::string& kind, const std::string& subject,
                    const std::string& message) {
  emit(kind, subject, message, true);
}

void EventLog::emit(const std::string& kind, const std::string& subject, const std::string& message,
                    bool note) {
  // Notes are numbered separately, because other agents would wait for the missing numbers.
  const std::uint64_t number = note ? ++notes_ : ++own_;
  Event event{note ? source_ + "-note" : source_, number, host_, clock_(), kind, subject, message};
  if (logger_) logger_(event);
  push(std::move(event), note);
}

bool EventLog::take(Event event) {
  if (event.process.empty() || event.process == source_ || event.number == 0) return false;
  const auto known = numbers_.find(event.process);
  if (known != numbers_.end() && known->second.contains(event.number)) return false;
  push(std::move(event), false);
  return true;
}

void EventLog::push(Event event, bool note) {
  if (event.message.size() > event_bytes_max) {
    event.message.resize(event_bytes_max);
    event.message += "...";
  }
  // A quoted name must not look like a further event.
  for (std::string* text : {&event.subject, &event.message}) std::ranges::replace(*text, '\n', ' ');
  if (!note) numbers_[event.process].insert(event.number);
  rows_.push_back({next_++, std::move(event), note});
  if (rows_.size() > events_kept_max) {
    const Event& oldest = rows_.front().event;
    const auto numbers = rows_.front().note ? numbers_.end() : numbers_.find(oldest.process);
    if (numbers != numbers_.end() && numbers->second.erase(oldest.number) > 0 &&
        numbers->second.empty()) {
      numbers_.erase(numbers);
    }
    rows_.pop_front();
  }
  for (const auto& [id, call] : std::exchange(waiting_, {})) call();
}

std::uint64_t EventLog::call_on_next_event(std::function<void()> call) {
  waiting_[next_waiting_] = std::move(call);
  return next_waiting_++;
}

std::vector<LoggedEvent> EventLog::list(const Filter& wanted) const {
  std::vector<LoggedEvent> found;
  for (const Row& row : rows_) {
    if (row.sequence <= wanted.after || row.event.at < wanted.since) continue;
    if (row.note && !wanted.notes) continue;
    if (!wanted.only || wanted.only(row.event)) found.push_back({row.event, row.sequence});
  }
  std::ranges::stable_sort(found, {}, &Event::at);
  return found;
}

std::vector<Event> EventLog::events_after(std::uint64_t after, bool own_only, bool notes) const {
  std::vector<Event> found;
  for (auto row = rows_.rbegin(); row != rows_.rend() && row->sequence > after; ++row) {
    const bool wanted = row->note ? notes : !own_only || row->event.process == source_;
    if (wanted) found.push_back(row->event);
  }
  std::ranges::reverse(found);
  return found;
}

// Gaps count only after the oldest event in the log, because all agents may have dropped the rest.
std::vector<EventsKnown> EventLog::known() const {
  std::vector<EventsKnown> all;
  std::set<std::string> seen;
  for (auto row = rows_.rbegin(); row != rows_.rend() && all.size() < processes_known_max; ++row) {
    if (row->note || !seen.insert(row->event.process).second) continue;
    const std::set<std::uint64_t>& numbers = numbers_.at(row->event.process);
    std::uint64_t up_to = *numbers.begin();
    while (numbers.contains(up_to + 1)) ++up_to;
    all.push_back({row->event.process, up_to});
  }
  return all;
}

bool is_about(const Event& event, const std::string& name,
              const std::vector<std::string>& resources,
              const std::map<std::string, std::string>& owners) {
  // A search must not tell a reader what a script has printed.
  if (event.subject == name || names(hide_output(event.message), name)) return true;
  if (const auto owner = owners.find(event.subject); owner != owners.end())
    return owner->second == name;
  if (const auto owner = owners.find(name);
      owner != owners.end() && owner->second == event.subject) {
    // A backup or a snapshot covers each VM of its resource, unless its event names other ones.
    const auto is_named = [&](const auto& other) {
      return other.second == event.subject && names(event.message, other.first);
    };
    return (event.kind == "job" || event.kind.starts_with("backup")) &&
           std::ranges::none_of(owners, is_named);
  }
  if (!event.subject.starts_with(name + "-")) return false;
  return std::ranges::none_of(resources, [&](const std::string& other) {
    return other.size() > name.size() &&
           (event.subject == other || event.subject.starts_with(other + "-"));
  });
}

}  // namespace cierzo
