#include "agent/ctl/images/image_directory.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "resources/os/files.hpp"

namespace cierzo::ctl {
namespace {

constexpr Duration progress_in_place_every = std::chrono::milliseconds(200);
constexpr Duration progress_line_every = std::chrono::seconds(10);
constexpr Duration listing_timeout = std::chrono::seconds(30);  // Several polls of the host.

}  // namespace

void StepPrinter::print(const std::string& step, const std::string& progress) {
  const bool in_place = context_.live && context_.output == Output::table;
  const Duration every = in_place ? progress_in_place_every : progress_line_every;
  if (step != step_) {
    step_ = step;
    lines_.print_line(step);
  } else if (progress.empty() || lines_.elapsed() - printed_at_ < every) {
    return;
  } else if (in_place) {
    lines_.overwrite("        " + progress);
  } else {
    lines_.print_line(step + ": " + progress);
  }
  printed_at_ = lines_.elapsed();
}

ImageDirectory::ImageDirectory(const Context& context, ImageImporter::Observer observer)
    : context_(context),
      host_(api_get<api::LocalHostView>(context, "/v1/host")),
      importer_(host_.images(), std::move(observer)) {
  if (host_.witness()) {
    throw Refusal{exit_failed, host_.name() + " is a witness, which has no images",
                  "run the command on a host that runs VMs"};
  }
  if (::access(host_.images().c_str(), W_OK) == 0) return;
  const int error = errno;
  throw Refusal{exit_failed, "cannot write to " + host_.images() + ": " + std::strerror(error),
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
  Waiting waiting(context_, answer_deadline);
  for (;;) {
    auto answer =
        ask_view<api::ImageView>(context_, "POST", "/v1/images", api::to_request_json(request));
    const Refusal* refusal = std::get_if<Refusal>(&answer);
    if (!refusal || refusal->exit == exit_failed || !waiting.again())
      return value_or_throw(std::move(answer));
    waiting.report_problem(refusal->message + "; waiting");
  }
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
  Waiting waiting(context_, listing_timeout);
  do {
    const auto answer = waiting.ask<api::ImagesView>("GET", "/v1/images");
    const auto* view = std::get_if<api::ImagesView>(&answer);
    if (view && std::ranges::any_of(view->images(), is_listed)) return;
  } while (waiting.again());
}

void report_file_errors(const std::string& subject, const std::function<void()>& work) {
  const Outcome outcome = guarded(work);
  if (outcome.ok()) return;
  const bool names_it = outcome.text.starts_with(subject);
  throw Refusal{exit_failed, names_it ? outcome.text : subject + ": " + outcome.text};
}

}  // namespace cierzo::ctl
