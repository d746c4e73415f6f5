#include "resources/storage/cloud_images.hpp"

#include <algorithm>
#include <sstream>

#include "manifests/ascii.hpp"

namespace cierzo {

const std::vector<CloudImage>& cloud_images() {
  static const std::vector<CloudImage> all = {
      {"debian-13", "Debian 13", "https://cloud.debian.org/images/cloud/trixie/latest/",
       "debian-13-generic-amd64.qcow2", "SHA512SUMS", "debian", "10G", true},
      {"debian-12", "Debian 12", "https://cloud.debian.org/images/cloud/bookworm/latest/",
       "debian-12-generic-amd64.qcow2", "SHA512SUMS", "debian", "10G", true},
      {"ubuntu-24.04", "Ubuntu 24.04 LTS",
       "https://cloud-images.ubuntu.com/releases/noble/release/",
       "ubuntu-24.04-server-cloudimg-amd64.img", "SHA256SUMS", "ubuntu", "10G", true},
      {"almalinux-9", "AlmaLinux 9", "https://repo.almalinux.org/almalinux/9/cloud/x86_64/images/",
       "AlmaLinux-9-GenericCloud-latest.x86_64.qcow2", "CHECKSUM", "almalinux", "", false},
      {"rocky-9", "Rocky Linux 9", "https://dl.rockylinux.org/pub/rocky/9/images/x86_64/",
       "Rocky-9-GenericCloud-Base.latest.x86_64.qcow2",
       "Rocky-9-GenericCloud-Base.latest.x86_64.qcow2.CHECKSUM", "rocky", "", false}};
  return all;
}

const CloudImage* find_cloud_image(std::string_view name) {
  const auto found = std::ranges::find(cloud_images(), name, &CloudImage::name);
  return found == cloud_images().end() ? nullptr : &*found;
}

std::string find_listed_checksum(const std::string& listing, const std::string& file) {
  std::istringstream lines(listing);
  for (std::string line; std::getline(lines, line);) {
    std::string first, name, equals, last;
    std::istringstream(line) >> first >> name >> equals >> last;
    const bool is_tagged = name == "(" + file + ")";
    if (!is_tagged && ((name != file && name != "*" + file) || !equals.empty())) continue;
    std::string sum = manifests::to_lowercase(is_tagged ? last : first);
    if ((sum.size() == 64 || sum.size() == 128) && manifests::consists_of(sum, "0123456789abcdef"))
      return sum;
  }
  return {};
}

}  // namespace cierzo
