// Finds what needs an image of the image directory, before it is deleted. Pure.
#pragma once
#include <set>
#include <string>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// True for the image's name, and for any path with it, because the hosts' image directories differ.
[[nodiscard]] bool denotes_image(const std::string& name, const std::string& image);

// True if the resource names the image for a disk, for a CD or in a template.
[[nodiscard]] bool names_image(const Resource& resource, const std::string& image);

// Returns a sentence for each resource, VM, disk and snapshot that needs the image, and for each
// one of which that is unknown. The history is not looked at.
[[nodiscard]] std::set<std::string> find_image_users(const ClusterState& cluster,
                                                     const std::string& image);

// Returns the files that manifests name by a path. Only a host sees whether they are overlays.
[[nodiscard]] std::set<std::string> list_disk_paths(const ClusterState& cluster);

// Returns the images that the running VM needs for its next start, and that its host lacks in whole
// or in part.
[[nodiscard]] std::vector<std::string> find_lost_images(const HostView& host,
                                                        const Instance& instance,
                                                        const Observed& vm);

}  // namespace cierzo
