// What the cloud-init of an ordinary cloud image is told when a machine boots: the files of a
// NoCloud seed, a small disk that it finds by its label. Pure: nocloud_image.hpp makes the
// disk.
#pragma once
#include <map>
#include <string>

#include "resources/guest/scripts.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

inline constexpr const char* seed_label = "CIDATA";

// By name: meta-data (who it is), network-config (version 2: the interface with the instance's MAC
// gets its address and the name eth0), user-data (the manifest's, as it was written) and
// vendor-data (a script that installs the QEMU guest agent where the image has none; with `channel:
// ssh` one that lets `ssh_key`, a public key, in). What user-data says goes before vendor-data, by
// cloud-init's own rules.
//
// `disk_id` must stay while the disk does: for another one cloud-init begins anew, with new host
// keys and user-data run once more.
[[nodiscard]] std::map<std::string, std::string> seed_files(const Instance& instance,
                                                            const GuestNetwork& network,
                                                            const std::string& disk_id,
                                                            const std::string& ssh_key = {});

}  // namespace cierzo
