// The bounds of the event log, and its filter by name.
#include "monitor/events/event_log.hpp"

#include <gtest/gtest.h>

namespace cierzo::event_log_test {
namespace {

Duration noon() { return std::chrono::hours(12); }

TEST(EventLog, TheRingIsBounded) {
  EventLog events("run", "node1", noon);
  for (std::size_t i = 0; i < events_kept_max + 10; ++i) {
    events.take({"other", i + 1, "node2", Duration(i), "host", "", std::to_string(i)});
  }
  const auto all = events.list({});
  ASSERT_EQ(all.size(), events_kept_max);
  EXPECT_EQ(all.front().message, "10");
  events.add("host", "", std::string(2 * event_bytes_max, 'x'));
  EXPECT_LT(events.list({}).back().message.size(), event_bytes_max + 10);
}

// That holds even if another host uses the process ID of this host's notes.
TEST(EventLog, EvictingANoteKeepsOtherEvents) {
  EventLog events("a", "node1", noon);
  events.note("kind", "subject", "a note");
  EXPECT_TRUE(events.take({"a-note", 1, "node2", {}, "kind", "subject", "of node2"}));
  for (std::size_t i = 1; i < events_kept_max; ++i) events.add("kind", "subject", "later");
  EXPECT_EQ(events.known().size(), 2U);
}

TEST(EventLog, FiltersByName) {
  const auto about = [](const std::string& subject, const std::string& message,
                        const std::string& name) {
    return is_about({"", 1, "", {}, "", subject, message}, name, {"my", "my-web"});
  };
  EXPECT_TRUE(
      about("my-web-server-1", "my-web-server-1: booting => running (node2, 3 s)", "my-web"));
  EXPECT_FALSE(about("my-web-server-1", "my-web-server-1: booting", "my"))
      << "it belongs to another resource";
  EXPECT_TRUE(about("my-web-server-1", "start my-web-server-1 on node2: declared", "node2"));
  EXPECT_FALSE(about("my-web-server-1", "start my-web-server-1 on node21: declared", "node2"));
  EXPECT_TRUE(about("node2", "anything", "node2"));
  EXPECT_FALSE(about("my-web-server-1", "exit status 1: ‹bad password hunter2›", "hunter2"));
  EXPECT_TRUE(about("", "nothing is replaced: look at node2.", "node2"));
}

TEST(EventLog, TheEventsOfAVmIncludeTheJobsOfItsResource) {
  const auto about = [](const std::string& kind, const std::string& subject,
                        const std::string& message) {
    return is_about({"", 1, "", {}, kind, subject, message}, "kv-n-1", {"kv", "web"},
                    {{"kv-n-1", "kv"}, {"kv-n-2", "kv"}, {"web-a-1", "web"}});
  };
  EXPECT_TRUE(about("job", "kv", "snapshot a of kv was taken"));
  EXPECT_TRUE(about("backup-failed", "kv", "the backup of kv failed"));
  EXPECT_FALSE(about("job", "kv", "snapshot a of kv-n-2 was taken"));
  EXPECT_FALSE(about("backup", "web", "web was backed up"));
  EXPECT_FALSE(about("resource", "kv", "generic kv: running"));
}

}  // namespace
}  // namespace cierzo::event_log_test
