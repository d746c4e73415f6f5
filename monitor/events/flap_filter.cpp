#include "monitor/events/flap_filter.hpp"

#include <algorithm>

namespace cierzo {
namespace {

constexpr int gaps_of_a_flapping_host = 3;
constexpr Duration flapping_calm_after = std::chrono::seconds(20);

// Removes the numbers that begin a word, as in "for 2.1 s". Those in names stay.
std::string without_figures(const std::string& message) {
  std::string rest;
  for (const char c : message) {
    if (!rest.ends_with(' ') || (c != '.' && (c < '0' || c > '9'))) rest += c;
  }
  return rest;
}

}  // namespace

void FlapFilter::add(const std::string& kind, const std::string& subject,
                     const std::string& message) {
  const std::string family = kind == "host-lost" ? "host" : kind;
  const bool may_repeat = family == "host" || family == "instance" || family == "resource" ||
                          family == "disk" || family == "action";
  if (!may_repeat || (gaps_.empty() && !topics_.contains({family, subject})))
    return next_.add(kind, subject, message);
  Topic& topic = topics_[{family, subject}];
  const bool is_new = topic.recent.insert_or_assign(without_figures(message), clock_()).second;
  const auto flaps = [](const auto& entry) {
    return entry.second.count >= gaps_of_a_flapping_host;
  };
  if (!is_new && std::ranges::any_of(gaps_, flaps)) {
    topic.held = message;
    topic.held_kind = kind;
    return;
  }
  topic.held.clear();
  topic.emitted = message;
  next_.add(kind, subject, message);
}

void FlapFilter::note_host_unreachable(const std::string& host) {
  Gaps& gaps = gaps_[host];
  gaps.last = clock_();
  if (++gaps.count == gaps_of_a_flapping_host)
    next_.add("host", host, host + " is flapping; repeated events are left out until it is stable");
}

void FlapFilter::tick() {
  const Time calm = clock_() - flapping_calm_after;
  std::erase_if(gaps_, [&](const auto& entry) { return entry.second.last <= calm; });
  for (auto& [key, topic] : topics_) {
    std::erase_if(topic.recent, [&](const auto& entry) { return entry.second <= calm; });
    // An action is no state, and would seem to happen now.
    if (topic.recent.empty() && !topic.held.empty() && topic.held != topic.emitted &&
        key.first != "action")
      next_.add(topic.held_kind, key.second, topic.held);
  }
  std::erase_if(topics_, [](const auto& entry) { return entry.second.recent.empty(); });
}

}  // namespace cierzo
