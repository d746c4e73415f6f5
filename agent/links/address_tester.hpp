// Tests the new addresses of a host from the other hosts, before the leader stores them. A wrong
// address would cut the host off, and could cost the quorum. Main loop only.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "agent/links/link_network.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

struct AddressVerdict {
  std::vector<std::string> errors{}, warnings{};
  std::string next{};  // How to fix the errors.
};

class AddressTester {
 public:
  // A host that has not answered by then does not count.
  static constexpr Duration answer_timeout = address_test_timeout + std::chrono::seconds(1);

  // The references outlive this. `run` is the ID of this run of the agent.
  AddressTester(Executor& executor, LinkNetwork& network, std::string run)
      : executor_(executor), network_(network), run_(std::move(run)) {}

  // Asks the `online` hosts to connect to the addresses that `changed` has and `members` lack.
  // Every host that will use an address must reach it. If no host has that link yet, one must. A
  // host that gives up a link must also reach the voters over the remaining ones. Calls `done`
  // once, within answer_timeout.
  void test(const election::Members& members, const std::set<HostId>& online,
            const election::Member& changed, std::function<void(AddressVerdict)> done);

  void received(HostId from, const AddressTest& request);
  void received(HostId from, const AddressTested& answer);

 private:
  struct Test;
  struct Question {
    std::shared_ptr<Test> test;
    HostId asked, target;
    std::size_t link = 0;
  };

  void ask(Question question, const std::string& address);
  void finish(const std::shared_ptr<Test>& test);

  Executor& executor_;
  LinkNetwork& network_;
  const std::string run_;
  std::uint64_t asked_ = 0;
  std::map<std::string, Question> open_;  // By AddressTest::id.
};

}  // namespace cierzo
