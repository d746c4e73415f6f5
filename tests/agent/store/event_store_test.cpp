// Tests that stored events survive restarts, are bounded, and cannot make the agent fail.
#include "agent/store/event_store.hpp"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>

#include "tests/agent/api/api_server.hpp"

namespace cierzo::event_store_test {
namespace {

class EventFileTest : public testing::Test {
 protected:
  std::vector<Event> loaded(std::size_t rows_max = 100) {
    return EventStore(directory_.path, rows_max, warn()).loaded();
  }
  std::function<void(const std::string&)> warn() {
    return [this](const std::string& line) { warnings_.push_back(line); };
  }
  static Event event(std::uint64_t number) {
    return {"run",
            number,
            "node1",
            Duration(number),
            "host",
            "node2",
            "message " + std::to_string(number)};
  }

  test::ScratchDirectory directory_;
  std::vector<std::string> warnings_;
};

TEST_F(EventFileTest, KeepsTheNewestAcrossRestarts) {
  {
    EventStore file(directory_.path, 3, warn());
    for (std::uint64_t number = 1; number <= 5; ++number) file.store_events({event(number)});
    file.store_events({event(5)});
  }
  const std::vector<Event> kept = loaded(3);
  ASSERT_EQ(kept.size(), 3U);
  EXPECT_EQ(kept.front().number, 3U);
  EXPECT_EQ(kept.back().message, "message 5");
  EXPECT_EQ(kept.back().at, Duration(5));
  EXPECT_TRUE(warnings_.empty());
  struct stat found {};
  ASSERT_EQ(::stat((directory_.path + "/events.db").c_str(), &found), 0);
  EXPECT_EQ(found.st_mode & 0777, 0600U) << "scripts may have printed anything";
}

TEST_F(EventFileTest, ACorruptFileLosesOnlyTheHistory) {
  std::ofstream(directory_.path + "/events.db")
      << "this is no database, and longer than a header is: " << std::string(200, 'x');
  {
    EventStore file(directory_.path, 3, warn());
    EXPECT_TRUE(file.loaded().empty());
    file.store_events({event(1)});
  }
  ASSERT_EQ(warnings_.size(), 1U);
  EXPECT_TRUE(warnings_[0].find("are unreadable") != std::string::npos) << warnings_[0];
  EXPECT_EQ(loaded().size(), 1U);
}

TEST_F(EventFileTest, AMissingDirectoryOnlyCausesWarnings) {
  EventStore file(directory_.path + "/nowhere", 3, warn());
  file.store_events({event(1)});
  EXPECT_EQ(warnings_.size(), 2U);
}

}  // namespace
}  // namespace cierzo::event_store_test
