// A cloud with the hard behavior of EC2, and the gateways that connect its instances. It also
// checks rules 26 and 27 against what really exists.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "resources/cloud/driver.hpp"
#include "resources/cloud/gateway_driver.hpp"
#include "tests/simulation/random.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo::simulation {

struct CloudFaults {
  // The shares of calls that meet each fault.
  double lost_replies = 0;  // The call has its effect, and the caller times out.
  double late_calls = 0;    // The caller times out, and a launch takes effect up to a minute later.
  double throttling = 0;
  double no_capacity = 0;
  Duration invisible{};            // For how long a new instance is not listed or found.
  std::set<std::string> full{};    // These types and subnets have no capacity.
  std::set<std::string> denied{};  // "launch", "list" or "terminate"
  bool unreachable = false;
  bool tunnel_blocked = false;
  bool self_terminates = true;  // False keeps the instances' timers from hiding a leak.
};

class FakeCloud final : public CloudDriver {
 public:
  struct Vm {
    CloudInstance seen;
    LaunchRequest request;
    Time launched{}, listed_from{}, contact{};
    std::optional<Time> halted{};
    bool foreign = false;

    [[nodiscard]] InstanceName name() const { return {request.tags.at("Name")}; }
  };

  // One run of a host's gateway driver.
  class Gateway final : public GatewayDriver, private GuestChannel {
   public:
    Gateway(FakeCloud& cloud, HostId on) : host(on), cloud_(cloud) {}

    Outcome open(GatewayProcess& process) override;
    Outcome connect(const SetGateway& settings) override;
    void close() override;
    bool is_open() override { return pid != 0; }
    GuestChannel& guests() override { return *this; }

    const HostId host;
    std::int64_t pid = 0;
    bool agent_ended = false;
    std::vector<GatewayPeer> peers;

   private:
    [[nodiscard]] Outcome reach(const InstanceName& name);
    Outcome ping(const InstanceName& name) override;
    Outcome start_command(const InstanceName& name, const GuestCommand& command,
                          GuestHandle& handle) override;
    GuestProgress command_progress(const InstanceName& name, const GuestHandle& handle) override;
    Outcome set_clock(const InstanceName&) override { return {}; }

    FakeCloud& cloud_;
  };

  // `fail` receives the violations.
  FakeCloud(std::uint64_t seed, std::function<Time()> now, std::function<void(std::string)> fail);

  [[nodiscard]] CloudDrivers drivers();
  [[nodiscard]] Gateway& add_gateway(HostId host);  // It lives as long as the cloud.
  [[nodiscard]] FakeProvider& guests() { return guests_; }

  CloudReply verify(const Cloud& cloud, const std::string& owner) override;
  CloudReply launch(const Cloud& cloud, const LaunchRequest& request) override;
  CloudReply list(const Cloud& cloud, const std::string& owner) override;
  CloudReply terminate(const Cloud& cloud, const std::string& id) override;

  // ---- Faults
  CloudFaults faults;
  std::set<HostId> without_wireguard;
  void interrupt(const InstanceName& name);  // As EC2 does with a spot instance.
  void readdress(const InstanceName& name);  // As an Elastic IP does.
  // Adds an instance that the catalog does not know, with this cluster's tag or with another's.
  void add_stray(bool ours);

  // ---- Inspection
  // Checks that one host forwards at most, and not for an instance that runs on a host. `counts`
  // is false for a frozen host.
  void check(const std::function<bool(HostId)>& counts,
             const std::function<bool(const InstanceName&)>& runs_on_host);
  // Returns this cluster's instances that are not terminated.
  [[nodiscard]] std::vector<Vm> billed();
  [[nodiscard]] std::string describe();
  [[nodiscard]] std::size_t launches() const { return vms_.size(); }

 private:
  [[nodiscard]] std::optional<CloudReply> refusal(const std::string& action);
  [[nodiscard]] CloudReply deliver(CloudReply reply);
  [[nodiscard]] CloudReply run_instance(const LaunchRequest& request);
  Vm& add_vm(const LaunchRequest& request);
  void halt(Vm& vm, const std::string& reason);
  void advance();

  Random random_;
  const std::function<Time()> now_;
  const std::function<void(std::string)> fail_;
  FakeProvider guests_;                               // Only those that were connected once.
  std::map<InstanceName, std::string> guest_tokens_;  // Whose guest has that name.
  std::vector<Vm> vms_;
  std::vector<std::pair<Time, LaunchRequest>> late_;
  std::vector<std::unique_ptr<Gateway>> gateways_;
  std::string owner_;
  Duration timeout_ = cloud_timeout_default;
  bool had_late_call_ = false;
  std::int64_t numbers_ = 0;
};

}  // namespace cierzo::simulation
