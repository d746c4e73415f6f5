// The import of an image, for `agentctl image import` and `create`. The functions throw Refusal.
#pragma once
#include <string>

#include "agent/ctl/api_client.hpp"

namespace cierzo::ctl {

struct ImageImportOptions {
  std::string source{};  // A URL, a path, or the name of a built-in cloud image.
  std::string name{}, sha256{}, sha512{};
  bool sidecar = false;
};

// Returns the options with the name that the image gets.
[[nodiscard]] ImageImportOptions checked_import_options(ImageImportOptions options);
// Prints the progress, and returns the job once it has succeeded.
api::JobRow import_image(Context& context, const ImageImportOptions& given);

}  // namespace cierzo::ctl
