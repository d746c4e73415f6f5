// The user data of a cloud instance: a MIME document for cloud-init. At every boot it sets up the
// tunnel, the SSH login, and the timer that powers the instance off when it has lost the cluster.
// Pure.
#pragma once
#include <cstddef>
#include <string>
#include <vector>

#include "resources/model/cloud/launch.hpp"

namespace cierzo {

inline constexpr std::size_t cloud_user_data_max =
    16 * 1024;  // Bytes before Base64, which every provider accepts.
// The part of cloud_user_data_max that a manifest's `user_data` and `ssh_authorized_keys` may use
// together.
inline constexpr std::size_t own_user_data_max = 11 * 1024;

// The file in the guest that has GuestSettings::launch_id.
inline constexpr const char* launch_id_file = "/etc/cierzo/launch-id";

// The guest's root and the cloud's account can read the user data. `tunnel_key` is the only secret
// of the cluster in it, and is worthless once the gateway has dropped this launch.
struct GuestSettings {
  InstanceName name;
  std::string launch_id, address;
  std::vector<std::string> networks;  // The CIDRs that the guest reaches through the tunnel.
  Secret tunnel_key;                  // The guest's private key.
  std::string gateway_key;            // Public.
  std::string ssh_user, ssh_key;      // The key is public.
  Duration timeout{};                 // Cloud::timeout
  CloudInit own;                      // From the manifest.
  bool is_bound_to_id = false;        // CloudLaunch::is_bound_to_id
};

[[nodiscard]] std::string cloud_user_data(const GuestSettings& guest);

// Returns the bytes that count against own_user_data_max.
[[nodiscard]] std::size_t manifest_user_data_bytes(const CloudInit& own);

}  // namespace cierzo
