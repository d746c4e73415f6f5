// The return of cloud instances to the hosts (rule 26: cloud launches): stores what
// review_returns() decides, so that the next leader continues a drain. A new leader measures the
// time of free capacity again.
#include "monitor/autoscale/cloud_return.hpp"

#include <utility>

#include "agent/cluster/cloud_catalog.hpp"
#include "agent/leader/computation.hpp"
#include "agent/leader/controllers/controllers.hpp"
#include "agent/leader/leader.hpp"
#include "resources/model/cloud/view.hpp"

namespace cierzo {
namespace {

// The time between two reviews, since each simulates host losses. It is short before a stop.
constexpr Duration return_review_every = std::chrono::seconds(10);
constexpr Duration return_confirmed_for = std::chrono::seconds(1);
// A new leader cancels no return until the hosts and the gateway have had the time to report.
constexpr Duration return_takeover_time = std::chrono::seconds(30);
// A shorter delay is the usual wait for the previous instance.
constexpr Duration return_delay_reported = std::chrono::minutes(5);

class CloudReturnController final : public Controller {
 public:
  CloudReturnController(const ControllerContext& context, Leader& leader)
      : context_(context), leader_(leader), began_(context.now()) {}

  void catalog_changed(const election::Catalog& catalog) override {
    tokens_.clear();
    for (const CatalogEntry& entry : entries_under(catalog, cloud_return_key({})))
      tokens_[InstanceName{entry.name}] = entry.value;
    may_stop_.clear();  // The change may need the capacity.
  }

  void fill_cluster_state(ClusterState& cluster) const override {
    cluster.cloud.returning.clear();
    for (const auto& [name, token] : tokens_)
      cluster.cloud.returning[name] = may_stop_.contains(name);
  }

  void after_plan(const ClusterState& cluster, const Plan& /*plan*/) override {
    has_launches_ = !cluster.cloud.launches.empty();
    if (!has_launches_) memory_ = {};
    is_urgent_ = awaits_return_review(cluster) || find_ended(cluster) != nullptr;
  }

  void tick() override {
    const Duration elapsed = context_.now() - reviewed_at_;
    if (elapsed < (is_urgent_ ? return_confirmed_for : return_review_every)) return;
    may_stop_.clear();
    if ((!has_launches_ && tokens_.empty()) || context_.catalog.is_writing() ||
        !leader_.is_active() || (review_.is_blocked() && !is_urgent_))
      return;
    const auto cluster = std::make_shared<const ClusterState>(leader_.cluster());
    if (cluster->lacks_records) return;  // A launch may be missing although it has not ended.
    if (const InstanceName* ended = find_ended(*cluster)) {
      reviewed_at_ = context_.now();
      return finish(*cluster, *ended);
    }
    auto result = review_.poll(cluster, {}, [before = memory_](const ClusterState& then) {
      ReturnMemory memory = before;
      ReturnReview review = review_returns(then, memory);
      return std::pair(std::move(review), std::move(memory));
    });
    if (!result) return;
    reviewed_at_ = context_.now();
    memory_ = std::move(result->second);
    carry_out(*cluster, std::move(result->first));
  }

 private:
  void take_review() {
    if (review_.error().empty()) return tick();
    memory_.capacity_since.clear();
    context_.events.add("cloud", "", "returns from the clouds are delayed: " + review_.error());
  }

  void carry_out(const ClusterState& cluster, ReturnReview review) {
    report_delays(review.delayed);
    may_stop_ = std::move(review.may_stop);
    if (!may_stop_.empty()) leader_.converge_soon();
    if (!review.canceled.empty()) {
      const auto& [name, why] = *review.canceled.begin();
      if (context_.now() >= began_ + return_takeover_time)
        store(name, std::nullopt, "its return to the hosts is canceled: " + why);
    } else if (review.begin) {
      const CloudLaunch& launch = cluster.cloud.launches.at(*review.begin);
      store(launch.instance, launch.request.token,
            "returning from cloud " + launch.cloud + ", because the hosts have free capacity");
    }
  }

  void report_delays(const std::map<InstanceName, std::string>& delayed) {
    std::erase_if(report_at_, [&](const auto& entry) { return !delayed.contains(entry.first); });
    for (const auto& [name, why] : delayed) {
      Time& at = report_at_.try_emplace(name, context_.now() + return_delay_reported).first->second;
      if (context_.now() < at) continue;
      at = Time::max();
      context_.events.add(
          "cloud", name.value,
          name.value + " stays in its cloud although the hosts have free capacity: " + why);
    }
  }

  // Returns a returning instance that has left its cloud, or null.
  [[nodiscard]] const InstanceName* find_ended(const ClusterState& cluster) const {
    for (const auto& [name, token] : tokens_) {
      const CloudLaunch* launch = find_launch(cluster, name);
      if (!launch || launch->is_ending() || launch->request.token != token) return &name;
    }
    return nullptr;
  }

  // The instance is not launched again before this write, which also lets it use the hosts if
  // autoscaling had sent it to the cloud.
  void finish(const ClusterState& cluster, const InstanceName& name) {
    std::vector<election::CatalogChange> changes = {{cloud_return_key(name), std::nullopt}};
    for (const DesiredResource& desired : cluster.desired) {
      if (!desired.resource->in_cloud.contains(name)) continue;
      Resource changed = *desired.resource;
      changed.in_cloud.erase(name);
      changes.push_back({resource_key(changed.name), encode_record(changed)});
    }
    context_.catalog.write(std::move(changes), {});
  }

  void store(const InstanceName& name, std::optional<std::string> token, const std::string& event) {
    context_.catalog.write({{cloud_return_key(name), std::move(token)}},
                           context_.emit_on_commit("cloud", name.value, name.value + ": " + event));
  }

  const ControllerContext& context_;
  Leader& leader_;
  const Time began_;
  std::map<InstanceName, std::string> tokens_;  // The committed returns.
  std::set<InstanceName> may_stop_;
  ReturnMemory memory_;
  Computation review_{context_.executor, [this] { take_review(); }};
  std::map<InstanceName, Time> report_at_;  // For the delayed returns; Time::max() once reported.
  Time reviewed_at_{};
  bool has_launches_ = false, is_urgent_ = false;
};

}  // namespace

std::unique_ptr<Controller> make_cloud_return_controller(const ControllerContext& context,
                                                         Leader& leader) {
  return std::make_unique<CloudReturnController>(context, leader);
}

}  // namespace cierzo
