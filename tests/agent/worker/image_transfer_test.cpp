// An image on its way from one host to another, with simulated folders and virtual time.
#include "agent/worker/image_transfer.hpp"

#include <gtest/gtest.h>

#include "resources/providers/fake/images.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t image_bytes = 48 * 1024 * 1024;

// Hosts 1, 2 and 3: the first two have the image.
class ImageCopierTest : public ::testing::Test {
 protected:
  struct Host : PeerSender, ReportTrigger, LogSink {
    Host(ImageCopierTest& test, std::uint32_t number, std::map<std::string, std::string> images)
        : network(test), id{number}, folder(std::move(images), image_bytes) {
      copier = std::make_unique<ImageCopier>(test.executor_, folder, *this, *this, *this);
    }
    bool send(HostId to, const PeerMessage& message) override {
      return network.carry(id, to, message);
    }
    void report_soon() override { ++changes; }
    void poll_soon() override { ++arrivals; }
    void info(const std::string&) override {}

    ImageCopierTest& network;
    HostId id;
    FakeImageStore folder;
    std::unique_ptr<ImageCopier> copier;
    int changes = 0, arrivals = 0;
  };

  bool carry(HostId from, HostId to, const PeerMessage& message) {
    if (const auto* part = std::get_if<ImageBytes>(&message)) {
      ++parts_;
      EXPECT_LE(part->bytes.size(), image_bytes_max);
    }
    if (cut_.contains(from) || cut_.contains(to) || (lose_every_ > 0 && ++sent_ % lose_every_ == 0))
      return true;
    executor_.after(200us, [this, from, to, message] {
      Host& host = *hosts_.at(to.value - 1);
      if (const auto* asked = std::get_if<ImageRequest>(&message)) host.copier->asked(from, *asked);
      if (const auto* part = std::get_if<ImageBytes>(&message)) host.copier->received(from, *part);
    });
    return true;
  }

  [[nodiscard]] CopyImage order(std::uint32_t from) const {
    return {"web.qcow2", HostId{from}, "node" + std::to_string(from),
            hosts_[from - 1]->folder.contents().at("web.qcow2")};
  }
  [[nodiscard]] bool is_there() const { return hosts_[2]->folder.has("web.qcow2"); }
  [[nodiscard]] ImageCopy copy() const { return hosts_[2]->copier->copies().at(0); }

  VirtualExecutor executor_;
  std::set<HostId> cut_;
  int lose_every_ = 0, sent_ = 0, parts_ = 0;
  std::vector<std::unique_ptr<Host>> hosts_ = [this] {
    std::vector<std::unique_ptr<Host>> hosts;
    hosts.push_back(
        std::make_unique<Host>(*this, 1, std::map<std::string, std::string>{{"web.qcow2", "a"}}));
    hosts.push_back(
        std::make_unique<Host>(*this, 2, std::map<std::string, std::string>{{"web.qcow2", "a"}}));
    hosts.push_back(std::make_unique<Host>(*this, 3, std::map<std::string, std::string>{}));
    return hosts;
  }();
};

TEST_F(ImageCopierTest, it_comes_whole_and_not_faster_than_it_may) {
  ASSERT_TRUE(hosts_[2]->copier->begin(order(1)).ok());
  EXPECT_TRUE(copy().in_progress);
  executor_.run_for(1500ms);
  EXPECT_FALSE(is_there());
  EXPECT_GT(copy().done, 0U);
  EXPECT_LE(hosts_[2]->changes, 3) << "progress is told once a second";
  executor_.run_for(400ms);
  EXPECT_FALSE(is_there()) << "48 MiB take two seconds";
  ASSERT_TRUE(executor_.run_until([this] { return is_there(); }, 3s));
  executor_.run_for(10ms);
  EXPECT_EQ(hosts_[2]->arrivals, 1);
  EXPECT_TRUE(copy().in_progress) << "until somebody has seen it";
  executor_.run_for(5s);
  hosts_[2]->copier->tidy();
  EXPECT_TRUE(hosts_[2]->copier->copies().empty());
}

TEST_F(ImageCopierTest, what_gets_lost_is_asked_for_again) {
  lose_every_ = 50;
  ASSERT_TRUE(hosts_[2]->copier->begin(order(1)).ok());
  EXPECT_TRUE(executor_.run_until([this] { return is_there(); }, 2min));
}

TEST_F(ImageCopierTest, another_host_goes_on_where_the_first_was_lost) {
  ASSERT_TRUE(hosts_[2]->copier->begin(order(1)).ok());
  executor_.run_for(1s);
  cut_.insert(HostId{1});
  executor_.run_for(ImageCopier::silence_timeout + ImageCopier::ask_again);
  EXPECT_FALSE(copy().in_progress);
  EXPECT_EQ(copy().failure.count, 1);
  EXPECT_EQ(copy().failure.error, "node1 sent no data for 10 s");
  const int before = parts_;
  ASSERT_TRUE(hosts_[2]->copier->begin(order(2)).ok());
  ASSERT_TRUE(executor_.run_until([this] { return is_there(); }, 10s));
  EXPECT_LT(parts_ - before, static_cast<int>(image_bytes / image_bytes_max))
      << "not from the start";
}

TEST_F(ImageCopierTest, what_is_wrong_is_not_put_in_its_place) {
  hosts_[0]->folder.set_corrupt(true);
  ASSERT_TRUE(hosts_[2]->copier->begin(order(1)).ok());
  executor_.run_for(5s);
  EXPECT_FALSE(is_there());
  EXPECT_EQ(copy().failure.error, "the copy of web.qcow2 has the wrong SHA-256 checksum");
}

TEST_F(ImageCopierTest, an_image_that_was_changed_meanwhile_is_another_one) {
  const CopyImage before = order(1);
  hosts_[0]->folder.set({{"web.qcow2", "b"}});
  ASSERT_TRUE(hosts_[2]->copier->begin(before).ok());
  executor_.run_for(1s);
  EXPECT_FALSE(is_there());
  EXPECT_EQ(copy().failure.error, "node1: image web.qcow2 is not on this host");
}

TEST_F(ImageCopierTest, one_at_a_time_and_nothing_that_was_not_asked_for) {
  ASSERT_TRUE(hosts_[2]->copier->begin(order(1)).ok());
  CopyImage other = order(2);
  other.image = "other.qcow2";
  EXPECT_FALSE(hosts_[2]->copier->begin(other).ok());
  EXPECT_TRUE(hosts_[2]->copier->begin(order(2)).ok()) << "it is on its way already";
  // Somebody else sends what only node1 was asked for.
  const std::string digest = digest_of(order(1).content);
  hosts_[2]->copier->received(HostId{2}, {"web.qcow2", digest, 0, std::string(100, '?'), ""});
  EXPECT_TRUE(executor_.run_until([this] { return is_there(); }, 10s));
}

// Two that copy share what one host may send.
TEST_F(ImageCopierTest, a_host_sends_to_all_together_only_so_much) {
  hosts_[1]->folder.set({});
  const CopyImage wanted = order(1);
  ASSERT_TRUE(hosts_[1]->copier->begin(wanted).ok());
  ASSERT_TRUE(hosts_[2]->copier->begin(wanted).ok());
  executor_.run_for(3900ms);
  EXPECT_FALSE(is_there() && hosts_[1]->folder.has("web.qcow2"));
  EXPECT_TRUE(
      executor_.run_until([this] { return is_there() && hosts_[1]->folder.has("web.qcow2"); }, 3s));
}

TEST_F(ImageCopierTest, what_nobody_goes_on_with_is_cleared_away) {
  ASSERT_TRUE(hosts_[2]->copier->begin(order(1)).ok());
  executor_.run_for(1s);
  cut_.insert(HostId{1});
  executor_.run_for(ImageCopier::silence_timeout + ImageCopier::ask_again);
  hosts_[2]->copier->tidy();
  EXPECT_EQ(hosts_[2]->copier->copies().size(), 1U);
  executor_.run_for(ImageCopier::kept_for);
  hosts_[2]->copier->tidy();
  EXPECT_TRUE(hosts_[2]->copier->copies().empty());
  const int before = parts_;
  ASSERT_TRUE(hosts_[2]->copier->begin(order(2)).ok());
  ASSERT_TRUE(executor_.run_until([this] { return is_there(); }, 10s));
  EXPECT_EQ(parts_ - before, static_cast<int>(image_bytes / image_bytes_max)) << "from the start";
}

}  // namespace
}  // namespace cierzo
