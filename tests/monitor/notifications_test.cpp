// What a target is told and when, and how the messages look.
#include <gtest/gtest.h>

#include "monitor/notifications/failovers.hpp"
#include "monitor/notifications/journal.hpp"
#include "monitor/notifications/tracker.hpp"
#include "resources/common/base64.hpp"

namespace cierzo::notify::notifications_test {
namespace {

using namespace std::chrono_literals;
using Titles = std::vector<std::string>;

Problem failed(const std::string& name) {
  return {
      name + " has failed: exit 1", "see its logs", {{"instance/" + name, name + " has failed"}}};
}
const Problem node2_lost{"node2 is lost", "", {{"offline/node2", "node2 is lost"}}, true};

class Notifications : public testing::Test {
 protected:
  [[nodiscard]] Moment moment() const { return {now_, 1'800'000'000 + now_ / 1s}; }

  // Shows the tracker one state every 2 s. Returns the titles of the delivered messages.
  Titles run(Duration time, const Observation& state = {}) {
    Titles titles;
    for (const Time end = now_ + time; now_ < end;) {
      now_ += 2s;
      const auto message = tracker_.observe(state, after_, moment());
      if (!message || is_down_) continue;
      titles.push_back(title_of(*message));
      tracker_.delivered(*message, moment());
    }
    return titles;
  }
  void change_leader() { tracker_ = Tracker(tracker_.ledger(), moment()); }

  Time now_ = Time{} + 1h;
  Duration after_ = 1min;
  bool is_down_ = false;
  Tracker tracker_{{}, moment()};
};

TEST_F(Notifications, sends_a_problem_once_after_the_set_time_and_then_its_end) {
  EXPECT_EQ(run(58s, {{failed("a")}}), Titles{});
  EXPECT_EQ(run(1h, {{failed("a")}}), Titles{"a has failed"});
  EXPECT_EQ(run(1h), Titles{"resolved: a has failed"});
  EXPECT_TRUE(tracker_.ledger().entries.empty());
}

TEST_F(Notifications, a_problem_that_is_about_to_be_resolved_is_not_still_open) {
  run(2min, {{failed("a"), failed("b")}});
  run(4s, {{failed("b")}});
  tracker_.add_incident({"crash/c", "c has crashed", "1", true}, moment());
  now_ += 2s;
  const auto message = tracker_.observe({{failed("b")}}, after_, moment());
  ASSERT_TRUE(message);
  EXPECT_EQ(message->open, Titles{"b has failed"});
}

TEST_F(Notifications, a_passing_problem_causes_neither_a_message_nor_a_write) {
  EXPECT_EQ(run(8s, {{failed("a")}}), Titles{});
  EXPECT_EQ(run(1h), Titles{});
  EXPECT_EQ(tracker_.revision(), 0U);
}

TEST_F(Notifications, a_lasting_problem_causes_no_further_writes) {
  run(2min, {{failed("a")}});
  const auto revision = tracker_.revision();
  run(24h, {{failed("a")}});
  EXPECT_EQ(tracker_.revision(), revision);
}

TEST_F(Notifications, a_crash_loop_is_one_problem) {
  std::size_t messages = 0;
  for (int i = 0; i < 100; ++i) messages += run(20s, {{failed("a")}}).size() + run(20s).size();
  EXPECT_EQ(messages, 1U);
}

TEST_F(Notifications, a_crash_is_sent_once_whichever_leaders_find_it) {
  const Incident crash{"crash/a", "a has crashed", "1", true};
  tracker_.add_incident(crash, moment());
  change_leader();
  EXPECT_EQ(run(10min), Titles{"a has crashed"});
  change_leader();
  tracker_.add_incident(crash, moment());
  EXPECT_EQ(run(1h), Titles{});
}

TEST_F(Notifications, only_a_recent_scrub_that_has_repaired_is_sent) {
  ClusterState cluster;
  const std::int64_t now = moment().wall;
  cluster.jobs.scrubs = {{{"a"}, {now, 2}}, {{"clean"}, {now, 0}}, {{"old"}, {now - 86400, 1}}};
  for (const Incident& incident : find_incidents(cluster, {}, now))
    tracker_.add_incident(incident, moment());
  EXPECT_EQ(run(1min), Titles{"a scrub has repaired 2 blocks of the disk of a"});
}

TEST_F(Notifications, a_promotion_in_a_rollback_is_no_failover) {
  const InstanceName name{"a"};
  ClusterState cluster;
  HostView& host = cluster.hosts.emplace_back();
  host.id = HostId{1};
  host.state = HostState::online;
  Observed& vm = cluster.observed.emplace_back();
  vm.name = name;
  vm.host = host.id;
  vm.presence = Presence::present;
  std::vector<Instance> instances(1);
  instances[0].name = name;
  cluster.desired.emplace_back().resource = std::make_shared<Resource>();
  cluster.desired[0].instances = instances;
  Plan plan;
  plan.redundancy.push_back({name, ReplicationState::promoting, host.id, HostId{2}, 0, 0, ""});
  EXPECT_EQ(FailoverDetector().take(cluster, plan).size(), 1U);
  const auto snapshots = std::make_shared<SnapshotCatalog>();
  snapshots->rollbacks[{}] = {};
  cluster.jobs.snapshots = snapshots;
  EXPECT_EQ(FailoverDetector().take(cluster, plan).size(), 0U);
}

TEST_F(Notifications, repeated_crashes_are_counted_and_back_off) {
  std::size_t messages = 0;
  for (int i = 0; i < 120; ++i) {
    tracker_.add_incident({"crash/a", "a has crashed", std::to_string(i), true}, moment());
    messages += run(30s).size();
    change_leader();
  }
  EXPECT_EQ(messages, 6U);  // After 0, 1, 3, 7, 15 and 31 minutes.
  EXPECT_EQ(run(1h), Titles{"a has crashed (57 times)"});
}

TEST_F(Notifications, slow_flapping_is_damped) {
  std::size_t messages = 0;
  for (int i = 0; i < 6; ++i) messages += run(3min, {{failed("a")}}).size() + run(3min).size();
  EXPECT_EQ(messages, 5U);
  EXPECT_EQ(run(1h), Titles{"resolved: a has failed"});
}

TEST_F(Notifications, flapping_delays_no_other_recovery) {
  for (int i = 0; i < 6; ++i) {
    run(3min, {{failed("a")}});
    run(31min);
  }
  run(3min, {{node2_lost}});
  EXPECT_EQ(run(62s), Titles{"resolved: node2 is lost"});
}

TEST_F(Notifications, the_ledger_is_bounded_and_keeps_the_hosts) {
  Observation state{{node2_lost, {"differs", "", {{"scrub/a", "differs"}}}}};
  for (int i = 0; i < 1000; ++i) state.problems.push_back(failed(std::to_string(i)));
  run(70s, state);
  EXPECT_EQ(tracker_.ledger().entries.size(), 400U);
  EXPECT_TRUE(tracker_.ledger().entries.contains("offline/node2"));
  EXPECT_TRUE(tracker_.ledger().entries.contains("scrub/a"));
}

TEST_F(Notifications, a_second_failover_keeps_the_first) {
  tracker_.add_failovers({{"a", "node1"}}, now_);
  tracker_.add_failovers({{"a", "node2"}}, now_);
  EXPECT_EQ(tracker_.ledger().failovers.at("a"), "node1, then node2");
}

TEST_F(Notifications, a_host_failure_waits_for_its_failover_and_is_one_message) {
  after_ = 0s;
  EXPECT_EQ(run(20s, {{node2_lost, failed("a")}, {}, true}), Titles{});
  tracker_.add_failovers({{"a", "node2"}}, now_);
  Problem unhealthy = failed("balancer");
  unhealthy.awaits_start = true;
  EXPECT_EQ(run(30s, {{node2_lost, unhealthy}, {}, false, {{"a", {"booting", true}}}}), Titles{});
  unhealthy.awaits_start = false;
  EXPECT_EQ(run(10s, {{node2_lost, unhealthy, failed("b")}}),
            Titles{"node2 is lost (and 1 more); failover of 1 VM"});
  EXPECT_EQ(run(10min, {{node2_lost, failed("b")}}), Titles{});
  EXPECT_EQ(run(6s, {{failed("b")}}), Titles{});
  EXPECT_EQ(run(10min), Titles{"resolved: node2 is lost (and 1 more)"});
}

TEST_F(Notifications, a_vm_that_never_boots_does_not_hold_back_its_failover) {
  tracker_.add_failovers({{"a", "node2"}}, now_);
  EXPECT_EQ(run(62s, {{}, {}, false, {{"a", {"booting", true}}}}), Titles{"failover of 1 VM"});
}

TEST_F(Notifications, a_host_that_stays_down_hides_no_later_problem) {
  run(1h, {{node2_lost}});
  EXPECT_EQ(run(2min, {{node2_lost, failed("a")}}), Titles{"a has failed"});
}

TEST_F(Notifications, a_hidden_problem_does_not_end) {
  run(2min, {{failed("a"), failed("ab")}});
  EXPECT_EQ(run(1h, {{}, {"instance/"}}), Titles{});
  EXPECT_EQ(run(1h, {{}, {"instance/a"}}), Titles{"resolved: ab has failed"});
}

TEST_F(Notifications, what_a_target_has_missed_survives_a_change_of_leader) {
  is_down_ = true;
  tracker_.add_failovers({{"b", "node2"}}, now_);
  run(2min, {{failed("a")}});
  run(10min);
  change_leader();
  is_down_ = false;
  const Titles titles = run(10min);
  EXPECT_EQ(titles, Titles{"failover of 1 VM; resolved: a has failed"});
}

TEST_F(Notifications, frequent_changes_of_leader_neither_starve_nor_repeat_a_problem) {
  std::size_t messages = 0;
  for (int i = 0; i < 20; ++i) {
    change_leader();
    messages += run(4s).size() + run(16s, {{failed("a")}}).size();
  }
  EXPECT_EQ(messages, 1U);
}

Failovers many_failovers(int count) {
  Failovers made;
  for (int i = 0; i < count; ++i) made[std::to_string(i)] = "node2";
  return made;
}

TEST_F(Notifications, failovers_beyond_all_limits_are_counted) {
  tracker_.add_failovers(many_failovers(5000), now_);
  change_leader();
  change_leader();
  EXPECT_EQ(run(10min), Titles{"failover of 5000 VMs"});
}

TEST(FailoverJournal, takes_each_entry_once_even_from_a_host_that_reports_late) {
  const Term first{1, HostId{1}}, second{2, HostId{2}};
  FailoverJournal journal;
  EXPECT_TRUE(journal.add({{first, 1}}));
  EXPECT_TRUE(journal.add({journal.next_id(second)}));
  FailoverJournal next(journal.marks());
  EXPECT_FALSE(next.add({{first, 1}}));
  EXPECT_FALSE(next.add({{second, 1}}));
  EXPECT_TRUE(next.add({{first, 2}}));
}

TEST(FailoverJournal, keeps_a_bounded_list_of_what_the_catalog_lacks) {
  const Term term{1, HostId{1}};
  FailoverJournal journal;
  EXPECT_TRUE(journal.add({journal.next_id(term), many_failovers(150)}));
  const auto written = journal.marks();
  EXPECT_TRUE(journal.add({journal.next_id(term), many_failovers(150)}));
  journal.note_stored(written);
  ASSERT_EQ(journal.unstored().size(), 1U);
  EXPECT_EQ(journal.unstored()[0].failovers.size(), 50U);
  EXPECT_EQ(journal.unstored()[0].unnamed, 100U);
}

Target mail_target() {
  return {.name = "ops", .url = "smtp://mail:587", .from = "ha@example.org", .to = {"a@b", "c@d"}};
}

TEST(NotificationMessage, a_guest_can_add_no_header_line_or_mention) {
  Problem problem = failed("a");
  problem.text = "x\r\nBcc: evil@x\r\n.\r\nQUIT \x1b[2J\xff\" <!channel> " + std::string(9000, 'y');
  problem.subjects[0].title += "\r\nBcc: evil@x";
  const Envelope envelope{"node1", 1767571261, "id"};
  const std::string mail = render(mail_target(), {{problem}}, envelope);
  const std::size_t blank = mail.find("\r\n\r\n");
  EXPECT_EQ(mail.substr(0, mail.find("Auto-Submitted")),
            "Date: Mon, 5 Jan 2026 00:01:01 +0000\r\nFrom: Cierzo <ha@example.org>\r\n"
            "To: a@b,\r\n c@d\r\nSubject: [Cierzo] a has failed??Bcc: evil@x\r\n"
            "Message-ID: <id@example.org>\r\n");
  EXPECT_EQ(mail.find('.', blank), mail.npos);
  std::string body = mail.substr(blank);
  std::erase_if(body, [](char c) { return c == '\r' || c == '\n'; });
  body = decode_base64(body).value();
  EXPECT_TRUE(body.starts_with("Problems:\r\n- x Bcc: evil@x . QUIT ?\" <!channel> yyy")) << body;
  EXPECT_LT(body.size(), 1300U);

  const std::string json = render({.url = "https://chat/hook"}, {{problem}}, envelope);
  EXPECT_NE(json.find(R"(- x Bcc: evil(at)x . QUIT ?\" (!channel) yyy)"), json.npos) << json;
}

TEST(NotificationTarget, refuses_what_is_unsafe_and_repeats_no_secret) {
  EXPECT_TRUE(find_target_errors(mail_target()).empty());
  EXPECT_TRUE(find_target_errors({.url = "http://[::1]/hook?a=b@c"}).empty());
  const std::vector<void (*)(Target&)> changes = {
      [](Target& t) { t.url = "file:///etc/sesame"; },
      [](Target& t) { t.url = "smtp://me:sesame@mail"; },
      [](Target& t) { t = {.url = "https://me:sesame/x@chat"}; },
      [](Target& t) { t = {.url = "https://chat", .password = "sesame\r\nHost: x"}; },
      [](Target& t) { t.to = {"a@b>\r\nDATA"}; },
      [](Target& t) { t = {.url = "http://chat", .password = "sesame"}; },
      [](Target& t) { t.url = "smtp://:25"; },
      [](Target& t) { t.url = "smtp://mail:99999"; },
      [](Target& t) { t.to.clear(); },
      [](Target& t) { t.from.clear(); },
      [](Target& t) { t.ca = "sesame"; },
      [](Target& t) { t.user = "me", t.password = "sesame", t.no_tls = true; }};
  for (const auto change : changes) {
    Target target = mail_target();
    change(target);
    const auto errors = find_target_errors(target);
    ASSERT_EQ(errors.size(), 1U) << target.url;
    EXPECT_EQ(errors[0].message.find("sesame"), std::string::npos);
  }
}

TEST(NotificationTarget, shows_no_path_or_password) {
  const Target hook{.url = "https://chat:8443/hooks/sesame?x=1", .password = "open"};
  EXPECT_EQ(public_url(hook), "https://chat:8443/...");
  EXPECT_EQ(without_secrets("no /hooks/sesame?x=1 for open", hook), "no *** for ***");
}

}  // namespace
}  // namespace cierzo::notify::notifications_test
