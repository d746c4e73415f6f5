// The interface to a cloud's compute service. Each provider is a directory of resources/providers
// with a row in CloudDrivers::providers.
//
// It is narrower than ComputeDriver, because a cloud has no paused creation, no process for the
// guard and no disks to keep. The leader makes the calls, on threads of the executor. They block
// for at most cloud_call_limit each, may run concurrently, and do not throw.
#pragma once
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "resources/model/cloud/launch.hpp"

namespace cierzo {

inline constexpr Duration cloud_call_limit = std::chrono::seconds(15);

// The tags that every instance gets in its launch call.
inline constexpr const char* owner_tag = "cierzo:cluster";  // CloudIdentity::owner
inline constexpr const char* launch_tag = "cierzo:launch";  // LaunchRequest::token

struct CloudInstance {
  // `halted`: it does not run and will not do so by itself, but it still exists.
  enum class State { pending, running, halted, terminated };
  std::string id;
  State state = State::pending;
  std::string owner{}, token{};  // The values of the two tags; empty if a reply lacks them.
  std::string zone{};
  std::string endpoint{};  // Its public IPv4 address, or else its private one.
  std::string reason{};    // Why it has halted, in the cloud's words.
  bool lacked_capacity = false;  // It was accepted, but then never started for lack of capacity.
};

// What a failed call proves. Code branches on this, never on the text.
enum class CloudError {
  none,
  unknown,    // The call may have had its effect, or may still have it.
  refused,    // This call had no effect: it was not sent, not allowed or not valid.
  throttled,  // The same, but it may succeed after a pause.
  // The next two also speak for all earlier calls with the same token.
  no_capacity,  // No instance was launched. Another type or placement may work.
  terminated,   // The instance was launched and is terminated.
};

struct CloudReply {
  CloudError error = CloudError::none;
  std::string text{};  // For an administrator: the cause and the next step. It has no secret.
  std::vector<CloudInstance> instances{};
  [[nodiscard]] bool ok() const { return error == CloudError::none; }
};

class CloudDriver {
 public:
  CloudDriver() = default;
  CloudDriver(const CloudDriver&) = delete;
  CloudDriver& operator=(const CloudDriver&) = delete;
  virtual ~CloudDriver() = default;

  // Checks the credentials, the permissions and the network settings, and changes nothing. The text
  // of a success is a warning, if it is not empty.
  [[nodiscard]] virtual CloudReply verify(const Cloud& cloud, const std::string& owner) = 0;
  // Launches one instance that is terminated when its guest powers off. It returns that instance,
  // and the same one when it is repeated.
  [[nodiscard]] virtual CloudReply launch(const Cloud& cloud, const LaunchRequest& request) = 0;
  // Returns the instances with this owner tag, including those that were terminated recently. New
  // ones may be missing for minutes.
  [[nodiscard]] virtual CloudReply list(const Cloud& cloud, const std::string& owner) = 0;
  // Begins to terminate an instance, and returns its state. An ID that the cloud does not know
  // gives CloudError::unknown, since the instance may not be visible yet.
  [[nodiscard]] virtual CloudReply terminate(const Cloud& cloud, const std::string& id) = 0;
};

// What a leader needs for clouds. The key functions do not block.
struct CloudDrivers {
  std::map<std::string, CloudDriver*> providers{};  // By Cloud::provider.
  std::function<CloudKey()> make_tunnel_key{}, make_ssh_key{};
};

}  // namespace cierzo
