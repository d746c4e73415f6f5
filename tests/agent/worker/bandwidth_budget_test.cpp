// Tests how hosts divide their bandwidth, in virtual time. Rates are in Mbit/s.
#include "agent/links/bandwidth_budget.hpp"

#include <gtest/gtest.h>

#include "tests/support/virtual_executor.hpp"

namespace cierzo::bandwidth_budget_test {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t mbit = 125'000;

// Host 3 has a slow link, the speed of host 4 is unknown, and host 5 has a configured limit.
class Bandwidth : public ::testing::Test {
 protected:
  struct Host : LinkNetwork, LogSink {
    Host(Bandwidth& its_test, HostId its_id)
        : test(its_test),
          id(its_id),
          budget(test.executor_, transfers, *this, *this,
                 {id, id.value == 5 ? std::optional(80 * mbit) : std::nullopt, 0,
                  [this](const std::string& address) {
                    return id.value == 4 ? 0 : test.speeds_[address];
                  }}) {
      budget.set_addresses({{HostId{1}, {"a", "a1"}},
                            {HostId{2}, {"b", "b1"}},
                            {HostId{3}, {"c"}},
                            {HostId{4}, {"d"}},
                            {HostId{5}, {"e"}}});
    }
    bool send(HostId to, const PeerMessage& message) override {
      if (test.is_cut_) return false;
      test.executor_.after(1ms, [this, to, message] {
        BandwidthBudget& other = test.hosts_.at(to.value).budget;
        if (const auto* request = std::get_if<BandwidthRequest>(&message))
          other.received(id, *request);
        if (const auto* grant = std::get_if<BandwidthGrant>(&message)) other.received(id, *grant);
      });
      return true;
    }
    void info(const std::string&) override {}

    Bandwidth& test;
    HostId id;
    Transfers transfers;
    BandwidthBudget budget;
  };

  Bandwidth() {
    for (std::uint32_t id = 1; id <= 5; ++id) hosts_.try_emplace(id, *this, HostId{id});
    run(1s);
  }
  std::shared_ptr<Transfer> open(std::uint32_t host, TransferRoute route = {}) {
    return hosts_.at(host).transfers.open(std::move(route));
  }
  // Every transfer but `stalled_` takes all of its rate.
  void run(Duration time) {
    for (; time > 0s; time -= 100ms) {
      executor_.run_for(50ms);
      for (auto& [id, host] : hosts_) {
        for (const auto& transfer : host.transfers.list())
          transfer->moved += transfer == stalled_ ? 0 : transfer->rate / 10;
      }
      executor_.run_for(50ms);
    }
  }
  static double rate(const std::shared_ptr<Transfer>& transfer) {
    return static_cast<double>(transfer->rate) / mbit;
  }

  VirtualExecutor executor_;
  std::map<std::string, std::uint64_t> speeds_{
      {"a", 10000}, {"b", 10000}, {"c", 400}, {"a1", 25000}, {"b1", 25000}};
  std::map<std::uint32_t, Host> hosts_;
  std::shared_ptr<Transfer> stalled_;
  bool is_cut_ = false;
};

TEST_F(Bandwidth, a_transfer_gets_half_of_the_slower_end_of_its_link_at_once) {
  for (const auto& [address, expected] : std::map<std::string, double>{
           {"b", 5000}, {"b1", 12500}, {"c", 200}, {"d", 3355}, {"e", 80}}) {
    run(3s);  // The receiver forgets the last transfer.
    const auto resync = open(1, {.address = address});
    run(100ms);
    EXPECT_NEAR(rate(resync), expected, 1) << address;
  }
}

TEST_F(Bandwidth, what_one_transfer_cannot_use_goes_to_the_others) {
  const auto backup = open(1), resync = open(1, {.address = "b"}), image = open(1, {HostId{3}});
  run(3s);
  EXPECT_NEAR(rate(image), 200, 1);
  EXPECT_NEAR(rate(resync), 2400, 1);
  stalled_ = backup;
  run(30s);
  EXPECT_NEAR(rate(resync), 4800, 5);
  stalled_.reset();
  run(2s);
  EXPECT_NEAR(rate(resync), 2400, 1);
  EXPECT_NEAR(rate(backup), 2400, 1);
}

TEST_F(Bandwidth, a_receiver_divides_its_budget_and_can_send_as_much) {
  auto first = open(1, {HostId{5}}), second = open(2, {.address = "e"});
  auto verification = open(5, {.is_download = true}), backup = open(5);
  run(3s);
  for (const auto& transfer : {first, second, verification})
    EXPECT_NEAR(rate(transfer), 80.0 / 3, 1);
  EXPECT_NEAR(rate(backup), 80, 1);
  second.reset();
  verification.reset();
  run(4s);
  EXPECT_NEAR(rate(first), 80, 1);
}

TEST_F(Bandwidth, a_transfer_goes_on_without_answers_and_follows_a_change_of_speed) {
  is_cut_ = true;
  const auto resync = open(1, {.address = "b"});
  run(5s);
  EXPECT_EQ(resync->rate.load(), starting_rate);
  is_cut_ = false;
  speeds_["b"] = 100;
  run(12s);
  is_cut_ = true;
  run(10s);
  EXPECT_NEAR(rate(resync), 50, 1);
}

}  // namespace
}  // namespace cierzo::bandwidth_budget_test
