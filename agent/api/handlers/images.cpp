// Lists the images of all hosts, and the copies in progress.
#include <algorithm>

#include "agent/api/handlers/status_view.hpp"
#include "agent/api/route_table.hpp"
#include "agent/leader/leader.hpp"
#include "resources/scheduler/placement.hpp"

namespace cierzo::api {
namespace {

ImageRow row_of(const std::string& image, const HostView& host, const std::string& difference) {
  ImageRow row;
  row.set_image(image);
  row.set_host(host.name);
  const auto content = host.contents.find(image);
  if (content == host.contents.end()) {
    row.set_reason("checksum pending");
    return row;
  }
  row.set_bytes(to_number(bytes_of(content->second)));
  if (!content->second.files.empty()) row.set_sha256(content->second.files.front().sha256);
  row.set_reason(content->second.problem.empty() ? difference
                                                 : "cannot be copied: " + content->second.problem);
  return row;
}

}  // namespace

void list_images(const Call& call, Leader& leader) {
  const ClusterState cluster = leader.cluster();
  ImagesView view;
  std::map<std::string, std::string> differences;
  for (const HostView& host : cluster.hosts) {
    for (const auto& [image, digest] : host.images) {
      if (image.starts_with('/')) continue;
      const auto [known, added] = differences.try_emplace(image);
      if (added) known->second = image_difference(cluster.hosts, image);
      *view.add_images() = row_of(image, host, known->second);
    }
    for (const ImageCopy& copy : host.copies) {
      if (host.images.contains(copy.image)) continue;
      ImageRow& row = *view.add_images();
      row.set_image(copy.image);
      row.set_host(host.name);
      row.set_bytes(to_number(copy.bytes));
      row.set_reason(describe_copy(copy, leader.host_name(copy.from)));
    }
  }
  std::stable_sort(view.mutable_images()->begin(), view.mutable_images()->end(),
                   [](const auto& a, const auto& b) { return a.image() < b.image(); });
  call.reply(view);
}

}  // namespace cierzo::api
