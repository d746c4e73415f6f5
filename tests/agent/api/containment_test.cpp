// A bug in a handler, or a costly request, harms only that request.
#include <stdexcept>

#include "agent/api/handlers/cost.hpp"
#include "resources/common/ipv4.hpp"
#include "tests/agent/api/router_fixture.hpp"

namespace cierzo::containment_test {
namespace {

using namespace std::chrono_literals;

// Knows whether work runs off the main loop, and can let it fail.
class WatchedExecutor : public VirtualExecutor {
 public:
  void offload(const Strand& strand, Duration deadline, std::function<void()> call,
               std::function<void(CallEnd)> done) override {
    VirtualExecutor::offload(
        strand, deadline,
        [this, call] {
          is_aside = true;
          call();
          is_aside = false;
        },
        std::move(done));
  }
  void compute(Lane lane, Duration limit, std::function<void()> work, ComputeDone done) override {
    if (error) return post([this, done] { done(error); });
    Executor::compute(lane, limit, std::move(work), std::move(done));
  }

  bool is_aside = false;
  std::optional<InternalError> error;
};

class HandlerTest : public test::RouterTest {
 protected:
  HandlerTest() {
    store(plain("shop", "10.0.0.11"));
    WorkScope::on_entry = [](const WorkScope& scope) {
      if (inject_) inject_(scope);
    };
  }
  ~HandlerTest() override {
    WorkScope::on_entry = nullptr;
    inject_ = nullptr;
  }

  void write(std::vector<election::CatalogChange> changes, WriteDone done) override {
    const auto paused = std::exchange(inject_, nullptr);
    apply(catalog_, {false, {}, {}, changes});
    leader_->catalog_changed(catalog_);
    inject_ = paused;
    RouterTest::write(std::move(changes), std::move(done));
  }

  void begin(const api::ApiRequest& request) {
    used_->handle(request, [this](const api::ApiResponse& response) {
      statuses_.push_back(response.status);
      body_ = response.body;
    });
  }
  int status_of(const api::ApiRequest& request) {
    statuses_.clear();
    begin(request);
    watched_.run_for(100ms);
    EXPECT_EQ(statuses_.size(), 1U) << request.target;
    return statuses_.empty() ? 0 : statuses_[0];
  }
  static api::ApiRequest apply_of(const std::string& name, const std::string& address) {
    return {"POST", "/v1/apply", test::json(plain(name, address))};
  }

  static inline std::function<void(const WorkScope&)> inject_;
  WatchedExecutor watched_;
  api::Router inline_{{watched_, *this, *this, *this, events_}, *this};
  api::Router forking_{{.executor = watched_,
                        .cluster = *this,
                        .catalog = *this,
                        .host = *this,
                        .events = events_,
                        .may_fork = true},
                       *this};
  api::Router* used_ = &inline_;
  std::vector<int> statuses_;
  std::string body_;
  const api::ApiRequest status_{"GET", "/v1/status", ""};
};

TEST_F(HandlerTest, AnExceptionInAnyStepIsAnsweredOnceWith500) {
  for (const api::ApiRequest& request : {status_, apply_of("bank", "10.0.0.12")}) {
    for (int failing = 1;; ++failing) {
      int step = 0;
      inject_ = [&](const WorkScope& scope) {
        if (scope.subject() == request.method + " " + request.target && ++step == failing)
          throw std::out_of_range("injected");
      };
      const int status = status_of(request);
      EXPECT_EQ(status, step < failing ? 200 : 500) << failing << body_;
      if (step >= failing) continue;
      EXPECT_GT(failing, 3);
      break;
    }
  }
}

// A monitoring system polls the status, and would crash each leader before its quarantine is
// stored.
TEST_F(HandlerTest, NoRequestPlansAResourceWhoseQuarantineIsBeingStored) {
  inject_ = [](const WorkScope& scope) {
    EXPECT_FALSE(scope.kind() == WorkKind::planning && scope.subject() == "shop");
  };
  Report report;
  report.host = config_.self;
  report.process = "second run";
  report.term = test::term;
  report.lease_epoch = 1;
  report.crashed_for = "shop";
  leader_->handle_report(report);
  begin(status_);
  watched_.run_for(200ms);
  EXPECT_TRUE(statuses_.empty());

  apply(catalog_, {false, {}, {}, leader_cluster_.written_});
  leader_->catalog_changed(catalog_);
  leader_cluster_.finish_last_write_(WriteOutcome::committed, "");
  watched_.run_for(200ms);
  EXPECT_EQ(statuses_, std::vector{200});
  EXPECT_NE(body_.find("shop is quarantined"), std::string::npos) << body_;
}

TEST_F(HandlerTest, ASuspendedRouteDoesNotRun) {
  inline_.suspend("POST /v1/resources/{resource}/stop", 5s);
  EXPECT_EQ(status_of({"POST", "/v1/resources/shop/stop", ""}), 500);
  EXPECT_TRUE(written_.empty());
  EXPECT_EQ(status_of(status_), 200);
  watched_.run_for(5s);
  EXPECT_EQ(status_of({"POST", "/v1/resources/shop/stop", ""}), 200);
}

TEST_F(HandlerTest, ChangesAreRefusedWhileTheJobsCannotBeRead) {
  leader_->suspend_crashed_reader("the records of the controller for jobs");
  EXPECT_EQ(status_of({"POST", "/v1/resources/shop/stop", ""}), 500);
  EXPECT_TRUE(written_.empty());
  EXPECT_EQ(status_of(status_), 200);
  EXPECT_NE(status_of({"POST", "/v1/leader/handover", "{}"}), 500);
}

TEST_F(HandlerTest, OnlyALoopOfTheHandlerItselfSuspendsItsRoute) {
  const auto loop_in = [this](WorkKind kind) {
    watched_.error = InternalError{InternalError::Cause::limit, "no result", kind, "any"};
    EXPECT_EQ(status_of(status_), 500);
    watched_.error.reset();
  };
  loop_in(WorkKind::planning);
  EXPECT_EQ(status_of(status_), 200);
  for (const Duration backoff : {10s, 20s}) {
    loop_in(WorkKind::handler);
    watched_.run_for(backoff - 1s);
    EXPECT_EQ(status_of(status_), 500);
    watched_.run_for(1s);
    EXPECT_EQ(status_of(status_), 200);
  }
}

TEST(Containment, UsersTakeTurns) {
  api::Containment containment;
  for (const char* user : {"a", "a", "a", "a", "b", "b", "c"})
    containment.enqueue(Lane::change, {user, {}});
  std::string order;
  for (const auto& turn : containment.queue(Lane::change)) order += turn.user;
  EXPECT_EQ(order, "abcabaa");
}

TEST_F(HandlerTest, ConfirmingALossAndDeletingNeedNoPlan) {
  hosts_.push_back({HostId{2}, "node2", "10.0.0.252", HostState::lost, {}});
  watched_.error =
      InternalError{InternalError::Cause::limit, "no result", WorkKind::handler, "any"};
  EXPECT_EQ(status_of({"POST", "/v1/hosts/confirm-lost", R"({"hosts": ["node2"]})"}), 200);
  EXPECT_EQ(confirmed_.size(), 1U);
  EXPECT_EQ(status_of({"DELETE", "/v1/resources/shop", ""}), 200);
}

TEST_F(HandlerTest, NoRoutePlansOnTheMainLoop) {
  int plans = 0;
  for (const api::Route& route : api::route_table) {
    if (route.method == "DELETE") continue;
    inject_ = [&](const WorkScope& scope) {
      // A controller only copies its records into the snapshot that a plan will use.
      if (scope.kind() == WorkKind::handler || scope.kind() == WorkKind::controller) return;
      ++plans;
      EXPECT_TRUE(watched_.is_aside) << route.name();
    };
    std::string path(route.path);
    if (const std::size_t at = path.find('{'); at != path.npos)
      path.replace(at, path.find('}') + 1 - at,
                   route.scope == api::Scope::resource ? "shop" : "shop-app-1");
    for (const char* body : {"{}", R"({"host": "node1"})", R"({"hosts": ["node1"]})"}) {
      begin({std::string(route.method), path, body});
      watched_.run_for(100ms);
    }
  }
  EXPECT_GT(plans, 10);
  EXPECT_EQ(std::ranges::count(statuses_, 500), 0);
}

TEST_F(HandlerTest, AChangeIsDecidedAgainIfTheCatalogHasChanged) {
  begin(apply_of("bank", "10.0.0.12"));
  store(plain("rival", "10.0.0.12"));
  watched_.run_for(1s);
  EXPECT_EQ(statuses_, std::vector{409});
  EXPECT_TRUE(written_.empty());
}

TEST_F(HandlerTest, ConcurrentChangesDoNotOutdateEachOther) {
  watched_.call_takes = 100ms;
  for (int i = 20; i < 50; ++i)
    begin(apply_of("r" + std::to_string(i), "10.0.0." + std::to_string(i)));
  watched_.run_for(4s);
  EXPECT_EQ(statuses_, std::vector(30, 200));
}

TEST_F(HandlerTest, AChildThatCrashesFailsOnlyItsRequest) {
  used_ = &forking_;
  inject_ = [this](const WorkScope&) {
    if (watched_.is_aside) std::abort();
  };
  EXPECT_EQ(status_of(apply_of("bank", "10.0.0.12")), 500);
  inject_ = nullptr;
  EXPECT_EQ(status_of(apply_of("bank", "10.0.0.12")), 200) << body_;
  EXPECT_NE(leader_->desired().find({"bank"}), nullptr);
}

// AddressSanitizer replaces the allocator that is measured and limited.
#ifndef __SANITIZE_ADDRESS__
TEST_F(HandlerTest, TheMemoryOfAnExpansionIsMeasuredAndLimited) {
  const auto apply_large = [this](std::uint32_t count) {
    Declarations request = plain("large", "");
    request.resources[0].network = NetworkBy::cloud_init;
    request.resources[0].cloud_init.user_data = "#cloud-config\n#" + std::string(65'000, 'u');
    auto& slots = request.resources[0].roles.begin()->second.slots;
    slots.clear();
    for (std::uint32_t i = 0; i < count; ++i)
      slots.push_back({print_ipv4(0x0a010001 + i), "a.qcow2", static_cast<int>(i + 1)});
    return status_of({"POST", "/v1/apply", test::json(request)});
  };
  used_ = &forking_;
  EXPECT_EQ(apply_large(1600), 409);
  EXPECT_NE(body_.find("of the leader's memory"), std::string::npos) << body_.substr(0, 300);
  std::string ballast;  // Its pages are not touched, which would take seconds.
  inject_ = [&](const WorkScope& scope) {
    if (watched_.is_aside && scope.kind() == WorkKind::planning) ballast.reserve(1U << 30);
  };
  EXPECT_EQ(apply_large(10), 413) << body_.substr(0, 300);
  inject_ = nullptr;
  EXPECT_EQ(apply_large(10), 200);
}
#endif

TEST_F(HandlerTest, ASlowResourceIsRefusedUnlessItIsUnchanged) {
  const ClusterState cluster = leader_->cluster();
  EXPECT_EQ(api::find_excessive_cost({}, cluster.desired), "");
  EXPECT_TRUE(api::find_excessive_cost({}, cluster.desired, {0s}).starts_with("expanding shop"));
  EXPECT_EQ(api::find_excessive_cost(cluster, cluster.desired, {0s}), "");
}

}  // namespace
}  // namespace cierzo::containment_test
