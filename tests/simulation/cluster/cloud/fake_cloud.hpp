// Two clouds with the hard behavior of EC2 and of OpenStack, and the gateways that connect their
// instances. It also checks rule 26 (cloud launches) and rule 27 (cloud gateway) against what
// really exists.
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
  std::set<std::string> denied{};  // "launch", "list", "terminate" or "release"
  bool unreachable = false;
  bool tunnel_blocked = false;
  bool self_terminates = true;         // False keeps the instances' timers from hiding a leak.
  std::optional<Duration> lateness{};  // Of every late call, instead of a random one.

  // These apply only to OpenStack, where deletions can be late as well.
  double lost_requests = 0;     // The caller times out, and the call has no effect.
  double repeated_calls = 0;    // A proxy sends the request twice.
  double lost_ports = 0;        // The port is created, and its reply is lost.
  double failed_builds = 0;     // The server ends in the state ERROR.
  double failed_deletions = 0;  // The deletion is accepted, but the server stays.
  bool stuck_builds = false;
};

// It is itself the driver for EC2.
class FakeCloud final : public CloudDriver {
 public:
  struct Vm {
    CloudInstance seen;
    LaunchRequest request;
    Time launched{}, listed_from{}, contact{};
    std::optional<Time> halted{}, deleted{};
    bool foreign = false;
    std::string port{};  // Only in OpenStack.

    [[nodiscard]] bool is_server() const { return !port.empty(); }
    [[nodiscard]] InstanceName name() const { return {request.tags.at("Name")}; }
  };

  // The driver for OpenStack. Every launch creates a port and a server. A server that has halted
  // stays until it is deleted, and then vanishes and leaves its port behind.
  class Nova final : public CloudDriver {
   public:
    explicit Nova(FakeCloud& cloud) : cloud_(cloud) {}

    LaunchMode launch_mode() const override { return LaunchMode::at_most_once; }
    CloudReply verify(const Cloud& cloud, const std::string& owner) override;
    CloudReply launch(const Cloud& cloud, const LaunchRequest& request) override;
    CloudReply list(const Cloud& cloud, const std::string& owner) override;
    CloudReply terminate(const Cloud& cloud, const std::string& id) override;
    CloudReply release(const Cloud& cloud, const CloudAttachment& port) override;

    CloudFaults faults;
    void add_stray(bool ours);  // A server with its port, and an unused port.
    [[nodiscard]] std::string unused_ports(bool only_ours) const;  // Each follows a space.

    [[nodiscard]] bool build(Vm& vm);  // Returns true if the server can run now.
    void unbind(const std::string& port);

   private:
    [[nodiscard]] CloudReply send(const std::function<CloudReply()>& request);
    [[nodiscard]] std::string add_port(const LaunchRequest& request);
    [[nodiscard]] CloudReply create_server(const LaunchRequest& request, const std::string& port);

    FakeCloud& cloud_;
    std::map<std::string, CloudAttachment> ports_;
    std::set<std::string> sent_;  // The tokens for which a server was requested.
    int port_count_ = 0;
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

  Nova nova{*this};

  // ---- Faults
  CloudFaults faults;
  std::set<HostId> without_wireguard;
  void interrupt(const InstanceName& name);  // As EC2 does with a spot instance, or a user.
  void announce_interruption(const InstanceName& name);
  void power_off(const InstanceName& name);
  void readdress(const InstanceName& name);  // As an Elastic IP does.
  // Adds an instance that the catalog does not know, with this cluster's tag or with another's.
  Vm& add_stray(bool ours);

  // ---- Inspection
  // A late call or an abandoned launch allows a second instance of a name, which is not connected.
  bool may_overlap = false;
  // Checks that one host forwards at most, and not for an instance that runs on a host. `counts`
  // is false for a frozen host.
  void check(const std::function<bool(HostId)>& counts,
             const std::function<bool(const InstanceName&)>& runs_on_host);
  // Returns this cluster's instances that are not terminated.
  [[nodiscard]] std::vector<Vm> billed();
  [[nodiscard]] std::string describe();
  [[nodiscard]] std::size_t launches() const { return vms_.size(); }

 private:
  [[nodiscard]] std::optional<CloudReply> refusal(const std::string& action,
                                                  const CloudFaults& with);
  [[nodiscard]] CloudReply deliver(CloudReply reply, const CloudFaults& with);
  void delay(std::function<CloudReply()> call, const CloudFaults& with);
  void check_is_first(const LaunchRequest& request, bool is_server);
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
  std::vector<std::pair<Time, std::function<CloudReply()>>> late_;
  std::vector<std::unique_ptr<Gateway>> gateways_;
  std::string owner_;
  Duration timeout_ = cloud_timeout_default;
  std::int64_t numbers_ = 0;
};

}  // namespace cierzo::simulation
