#include "monitor/notifications/message.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <chrono>

#include "manifests/join.hpp"
#include "resources/common/base64.hpp"
#include "resources/common/json.hpp"
#include "resources/common/script_output.hpp"
#include "resources/common/text.hpp"

namespace cierzo::notify {
namespace {

constexpr std::size_t line_bytes_max = 1000, title_bytes_max = 200, listed_max = 20;
constexpr std::size_t base64_line_bytes = 76;

std::string one_line(const std::string& whole) {
  const std::string text = hide_output(whole);
  std::string line = strip_control_characters(std::string_view(text).substr(0, line_bytes_max));
  std::ranges::replace(line, '\n', ' ');
  return text.size() > line_bytes_max ? line + "..." : line;
}

template <class Item, class ToText>
std::string text_section(const std::string& heading, const std::vector<Item>& items, ToText text,
                         std::size_t unnamed = 0) {
  if (items.empty() && unnamed == 0) return {};
  std::string out = heading + ":\n";
  const std::size_t listed = std::min(items.size(), listed_max);
  for (std::size_t i = 0; i < listed; ++i) out += "- " + text(items[i]) + "\n";
  if (const std::size_t more = items.size() - listed + unnamed; more > 0)
    out += fmt::format("- and {} more\n", more);
  return out + "\n";
}

template <class Item, class ToJson>
std::string json_array(const std::vector<Item>& items, ToJson json) {
  return "[" + manifests::join(items, ",", json) + "]";
}

std::string and_more(const std::string& first, std::size_t count) {
  return count > 1 ? fmt::format("{} (and {} more)", first, count - 1) : first;
}

std::string describe_series(const IncidentSeries& series) {
  return one_line(series.last.title) +
         (series.unsent > 1 ? fmt::format(" ({} times)", series.unsent) : "");
}

struct CivilTime {
  explicit CivilTime(std::int64_t seconds)
      : day(std::chrono::days(seconds / 86400)),
        date(day),
        clock(fmt::format("{:02}:{:02}:{:02}", seconds / 3600 % 24, seconds / 60 % 60,
                          seconds % 60)) {}

  [[nodiscard]] std::string rfc3339() const {
    return fmt::format("{}-{:02}-{:02}T{}Z", int{date.year()}, unsigned{date.month()},
                       unsigned{date.day()}, clock);
  }
  [[nodiscard]] std::string rfc5322() const {
    static constexpr std::array days{"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
    static constexpr std::array months{"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                       "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    return fmt::format("{}, {} {} {} {} +0000", days.at(std::chrono::weekday(day).c_encoding()),
                       unsigned{date.day()}, months.at(unsigned{date.month()} - 1),
                       int{date.year()}, clock);
  }

  std::chrono::sys_days day;
  std::chrono::year_month_day date;
  std::string clock;
};

// The body is in Base64, so no text can end the mail, or exceed SMTP's limits on lines and bytes.
std::string render_mail(const Target& target, const Message& message, const Envelope& envelope) {
  std::string mail = fmt::format(
      "Date: {}\r\nFrom: Cierzo <{}>\r\nTo: {}\r\nSubject: [Cierzo] {}\r\nMessage-ID: <{}{}>\r\n"
      "Auto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n"
      "Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: base64\r\n\r\n",
      CivilTime(envelope.time).rfc5322(), target.from, manifests::join(target.to, ",\r\n "),
      title_of(message), envelope.id, target.from.substr(target.from.find('@')));
  std::string text;
  for (const char c : text_of(message, envelope)) text += c == '\n' ? "\r\n" : std::string(1, c);
  const std::string body = encode_base64(text);
  for (std::size_t at = 0; at < body.size(); at += base64_line_bytes)
    mail += body.substr(at, base64_line_bytes) + "\r\n";
  return mail;
}

// Chat programs interpret `text`. A guest must not mention users there, or disguise a link.
std::string without_chat_markup(const std::string& text) {
  std::string plain;
  for (const char c : text) {
    plain += c == '<' || c == '['   ? "("
             : c == '>' || c == ']' ? ")"
             : c == '@'             ? "(at)"
                                    : std::string(1, c);
  }
  return plain;
}

std::string render_json(const Message& message, const Envelope& envelope) {
  const auto quoted = [](const std::string& text) { return json_string(one_line(text)); };
  const std::string problems = json_array(message.problems, [&](const Problem& problem) {
    return fmt::format(
        R"({{"keys":{},"text":{},"hint":{}}})",
        json_array(problem.subjects, [&](const Subject& subject) { return quoted(subject.key); }),
        quoted(problem.text), quoted(problem.hint));
  });
  const std::string failovers =
      json_array(message.failovers, [&](const Message::Failover& failover) {
        return fmt::format(R"({{"instance":{},"from":{},"state":{}}})", quoted(failover.instance),
                           quoted(failover.from), quoted(failover.state));
      });
  const std::string incidents = json_array(message.incidents, [&](const IncidentSeries& series) {
    return fmt::format(R"({{"key":{},"text":{},"count":{}}})", quoted(series.last.key),
                       quoted(series.last.title), series.unsent);
  });
  const std::string resolved = json_array(message.ended, [&](const Message::Ended& ended) {
    return fmt::format(R"({{"key":{},"text":{},"duration_seconds":{}}})", quoted(ended.subject.key),
                       quoted(ended.subject.title), ended.lasted / std::chrono::seconds(1));
  });
  const std::string text = title_of(message) + "\n\n" + text_of(message, envelope);
  return fmt::format(R"({{"kind":"{}","sent_at":"{}","host":{},"title":{},"text":{},)"
                     R"("problems":{},"failovers":{},"failover_count":{},"incidents":{},)"
                     R"("resolved":{},"open":{}}})",
                     kind_of(message), CivilTime(envelope.time).rfc3339(), quoted(envelope.host),
                     quoted(title_of(message)), json_string(without_chat_markup(text)), problems,
                     failovers, message.failover_count(), incidents, resolved, message.open.size());
}

}  // namespace

std::string kind_of(const Message& message) {
  if (message.is_test) return "test";
  if (message.failover_count() > 0) return "failover";
  if (!message.problems.empty()) return "problem";
  return message.incidents.empty() ? "recovery" : "incident";
}

std::string title_of(const Message& message) {
  std::vector<std::string> parts;
  if (message.is_test) parts.emplace_back("Test notification");
  if (!message.problems.empty()) {
    std::size_t count = 0;
    for (const Problem& problem : message.problems) count += problem.subjects.size();
    parts.push_back(and_more(message.problems.front().subjects.front().title, count));
  }
  if (message.failover_count() > 0)
    parts.push_back("failover of " + counted(message.failover_count(), "VM"));
  if (!message.incidents.empty())
    parts.push_back(and_more(describe_series(message.incidents.front()), message.incidents.size()));
  if (!message.ended.empty()) {
    parts.push_back("resolved: " +
                    and_more(message.ended.front().subject.title, message.ended.size()));
  }
  std::string title = manifests::join(parts, "; ").substr(0, title_bytes_max);
  std::ranges::replace_if(
      title, [](char c) { return c < ' ' || c > '~'; }, '?');
  return title;
}

std::string text_of(const Message& message, const Envelope& envelope) {
  std::string text = message.is_test ? "This target receives Cierzo's notifications.\n\n" : "";
  text += text_section("Problems", message.problems, [](const Problem& problem) {
    return one_line(problem.text) + (problem.hint.empty() ? "" : "\n  " + one_line(problem.hint));
  });
  text += text_section(
      "Failover", message.failovers,
      [](const Message::Failover& failover) {
        return one_line(failover.instance + " from " + failover.from + ": " + failover.state);
      },
      message.unnamed_failovers);
  text += text_section("Crashes, resets and repairs", message.incidents, describe_series);
  text += text_section("Resolved", message.ended, [](const Message::Ended& ended) {
    return one_line(ended.subject.title) + " (lasted " + format_duration(ended.lasted) +
           (ended.was_sent ? ")" : ", and ended before it could be sent)");
  });
  text += text_section("Still open", message.open, one_line);
  return text + "Sent by " + envelope.host + " at " + CivilTime(envelope.time).rfc3339() +
         ". For the current state, run: agentctl status\n";
}

std::string render(const Target& target, const Message& message, const Envelope& envelope) {
  return target.is_mail() ? render_mail(target, message, envelope) : render_json(message, envelope);
}

}  // namespace cierzo::notify
