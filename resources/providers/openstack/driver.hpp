// The cloud driver for OpenStack. A launch is a port, optionally a floating IP, and a server. The
// request that creates each of them also marks it as this cluster's. (rule 26: cloud launches)
#pragma once
#include "resources/cloud/driver.hpp"
#include "resources/providers/openstack/connector.hpp"

namespace cierzo::openstack {

class Driver final : public CloudDriver {
 public:
  Driver() = default;
  // For tests.
  Driver(decltype(Connector::send) send, decltype(Connector::now) now)
      : connector_{std::move(send), std::move(now), {}, {}} {}

  LaunchMode launch_mode() const override { return LaunchMode::at_most_once; }
  CloudReply verify(const Cloud& cloud, const std::string& owner) override;
  // The request for the server has its own time limit, so this blocks for up to 27 s.
  CloudReply launch(const Cloud& cloud, const LaunchRequest& request) override;
  CloudReply list(const Cloud& cloud, const std::string& owner) override;
  CloudReply terminate(const Cloud& cloud, const std::string& id) override;
  CloudReply release(const Cloud& cloud, const CloudAttachment& attachment) override;

 private:
  Connector connector_;
};

}  // namespace cierzo::openstack
