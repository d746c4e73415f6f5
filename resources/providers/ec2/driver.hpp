// The cloud driver for Amazon EC2 and for services with the same Query API.
#pragma once
#include <functional>
#include <utility>

#include "resources/cloud/driver.hpp"
#include "resources/providers/ec2/query.hpp"

namespace cierzo::ec2 {

class Driver final : public CloudDriver {
 public:
  // Tests replace `send`.
  using Send = std::function<Response(const Cloud&, const Parameters&)>;
  explicit Driver(Send send = send_query) : send_(std::move(send)) {}

  CloudReply verify(const Cloud& cloud, const std::string& owner) override;
  CloudReply launch(const Cloud& cloud, const LaunchRequest& request) override;
  CloudReply list(const Cloud& cloud, const std::string& owner) override;
  CloudReply terminate(const Cloud& cloud, const std::string& id) override;

 private:
  const Send send_;
};

}  // namespace cierzo::ec2
