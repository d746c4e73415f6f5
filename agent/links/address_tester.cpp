#include "agent/links/address_tester.hpp"

#include <utility>

#include "agent/config/address.hpp"
#include "manifests/join.hpp"

namespace cierzo {

struct AddressTester::Test {
  election::Members members;
  election::Member changed;
  std::function<void(AddressVerdict)> done;                 // Empty once it was called.
  std::map<std::size_t, std::map<HostId, bool>> reached{};  // By link and answering host.
  std::map<HostId, bool> reaches_voter{};  // The answers of the changed host, over any link.
  std::size_t unanswered = 0;

  [[nodiscard]] AddressVerdict judge() const;
};

AddressVerdict AddressTester::Test::judge() const {
  AddressVerdict verdict;
  for (const auto& [link, answers] : reached) {
    const std::string address = changed.addresses().at(link);
    std::vector<std::string> failed, failed_users;
    for (const auto& [host, has_reached] : answers) {
      if (has_reached) continue;
      failed.push_back(members.name(host));
      if (link < members.find(host)->addresses().size()) failed_users.push_back(failed.back());
    }
    if (failed.size() < answers.size()) failed = failed_users;
    if (answers.empty()) {
      (members.all().size() == 1 ? verdict.warnings : verdict.errors)
          .push_back(address + " cannot be tested, because no other host is online and upgraded");
    } else if (!failed.empty()) {
      verdict.errors.push_back(manifests::join(failed, ", ") + " cannot reach the agent of " +
                               changed.name + " at " + address);
    }
  }
  for (const auto& [voter, has_reached] : reaches_voter) {
    if (has_reached) continue;
    verdict.errors.push_back(changed.name + " cannot reach " + members.name(voter) +
                             " over its remaining links");
  }
  verdict.next = "check that " + changed.name +
                 " has the addresses in the order of the links, that `listen` in its agentd.yaml "
                 "covers them, and that no firewall blocks them; --force skips this test";
  return verdict;
}

void AddressTester::test(const election::Members& members, const std::set<HostId>& online,
                         const election::Member& changed,
                         std::function<void(AddressVerdict)> done) {
  const std::vector<std::string> before = members.find(changed.id)->addresses();
  const std::vector<std::string> after = changed.addresses();
  const auto made = std::make_shared<Test>(Test{members, changed, std::move(done)});
  for (std::size_t link = 0; link < after.size(); ++link) {
    // When a link is removed, the host depends on the remaining ones, so all are tested.
    const bool is_kept =
        link < before.size() && endpoint_of(before[link]) == endpoint_of(after[link]);
    if (is_kept && after.size() >= before.size()) continue;
    made->reached[link] = {};
    for (const HostId host : online) {
      if (host == changed.id || !members.is_member(host)) continue;
      ask({made, host, changed.id, link}, after[link]);
      const std::vector<std::string> theirs = members.find(host)->addresses();
      if (after.size() < before.size() && members.is_voter(host) && link < theirs.size())
        ask({made, changed.id, host, link}, theirs[link]);
    }
  }
  if (made->unanswered == 0) return finish(made);
  executor_.after(answer_timeout, [this, made] { finish(made); });
}

void AddressTester::ask(Question question, const std::string& address) {
  const std::string id = run_ + "." + std::to_string(++asked_);
  if (!network_.send(question.asked, AddressTest{id, question.target, address})) return;
  ++question.test->unanswered;
  open_[id] = std::move(question);
}

void AddressTester::received(HostId from, const AddressTest& request) {
  network_.test_address(request.host, request.address, [this, from, id = request.id](bool reached) {
    (void)network_.send(from, AddressTested{id, reached});
  });
}

void AddressTester::received(HostId from, const AddressTested& answer) {
  const auto found = open_.find(answer.id);
  if (found == open_.end() || found->second.asked != from) return;
  const Question question = std::move(found->second);
  open_.erase(found);
  if (from != question.test->changed.id) {
    question.test->reached[question.link][from] = answer.reached;
  } else {
    bool& reaches = question.test->reaches_voter[question.target];
    reaches = reaches || answer.reached;
  }
  if (--question.test->unanswered == 0) finish(question.test);
}

void AddressTester::finish(const std::shared_ptr<Test>& test) {
  std::erase_if(open_, [&test](const auto& entry) { return entry.second.test == test; });
  if (const auto done = std::exchange(test->done, {})) done(test->judge());
}

}  // namespace cierzo
