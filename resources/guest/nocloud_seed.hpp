// The files of a NoCloud seed: the small disk, found by its label, from which cloud-init configures
// a VM. Pure. storage/local/nocloud_image.hpp creates the disk.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "resources/guest/scripts.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

inline constexpr const char* seed_label = "CIDATA";

// Returns shell commands that authorize a public SSH key for a user, if that user exists.
[[nodiscard]] std::string authorize_key_script(const std::string& user, const std::string& key);

// Returns the files by name:
// - meta-data: the VM's identity.
// - network-config: version 2. The interfaces become eth0, eth1 and so on, except for
//   unmanaged ones.
// - user-data: the manifest's, verbatim. cloud-init gives it precedence over vendor-data.
// - vendor-data: installs the guest agent or, with `channel: ssh`, authorizes the public `ssh_key`.
//   It also makes a changed network-config take effect.
//
// `disk_id` must not change while the disk exists. For a new ID, cloud-init creates new host keys
// and runs user-data again.
[[nodiscard]] std::map<std::string, std::string> seed_files(
    const Instance& instance, const std::vector<GuestInterface>& interfaces,
    const std::string& disk_id, const std::string& ssh_key = {});

}  // namespace cierzo
