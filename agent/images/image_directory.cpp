#include "agent/images/image_directory.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "resources/os/files.hpp"

namespace cierzo::images {
namespace {

constexpr Duration listing_timeout = std::chrono::seconds(30);  // Several polls of the host.

}  // namespace

ImageDirectory::ImageDirectory(const AgentClient& agent, ImageImporter::Observer observer)
    : agent_(agent),
      host_(agent.ask<api::LocalHostView>("GET", "/v1/host")),
      importer_(host_.images(), std::move(observer)) {
  if (host_.witness()) {
    throw TaskError{host_.name() + " is a witness, which has no images",
                    "run the command on a host that runs VMs"};
  }
  if (::access(host_.images().c_str(), W_OK) == 0) return;
  const int error = errno;
  throw TaskError{"cannot write to " + host_.images() + ": " + std::strerror(error),
                  error == EACCES ? "run the command as root"
                                  : "create the directory, or correct `images` in agentd.yaml"};
}

api::ImageView ImageDirectory::claim(const std::string& image, const std::string& origin,
                                     const std::string& sha256) const {
  // The leader may not know yet of a file that has just appeared here.
  if (path_exists(host_.images() + "/" + image)) await_listing(image);
  api::ImageClaim request;
  request.set_image(image);
  request.set_origin(origin);
  request.set_sha256(sha256);
  // An election must not waste an hour of work. Repeating a claim does no harm.
  return agent_.ask<api::ImageView>("POST", "/v1/images", api::to_request_json(request));
}

std::optional<api::ImageView> ImageDirectory::find(const std::string& image,
                                                   const std::string& origin) const {
  api::ImageView view = claim(image, origin, {});
  if (view.change() != api::ChangeKind::unchanged) return std::nullopt;
  return view;
}

api::ImageView ImageDirectory::add(const std::string& image, const std::string& origin,
                                   const HashedFile& disk,
                                   const std::optional<DirectKernel>& kernel) const {
  api::ImageView view = claim(image, origin, disk.sha256);
  if (view.change() == api::ChangeKind::unchanged) return view;
  importer_.install(disk.file, image, kernel);
  view.set_host(host_.name());
  await_listing(image);
  return view;
}

void ImageDirectory::await_listing(const std::string& image) const {
  const auto is_listed = [&](const api::ImageRow& row) {
    return row.image() == image && row.host() == host_.name();
  };
  // The image may just have been installed, so a cancellation only ends the wait.
  (void)guarded([&] {
    for (Polling polling(agent_.control, listing_timeout);;) {
      api::ImagesView view;
      (void)agent_.try_ask("GET", "/v1/images", {}, view);
      if (std::ranges::any_of(view.images(), is_listed) || !polling.again()) return;
    }
  });
}

}  // namespace cierzo::images
