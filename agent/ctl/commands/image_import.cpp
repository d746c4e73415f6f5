// agentctl image import URL|FILE: opens the local files as this user, and follows the job that
// imports the image on this host (agent/images/import.cpp).
#include "agent/ctl/commands/image_import.hpp"

#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "agent/ctl/images/image_job.hpp"
#include "manifests/ascii.hpp"
#include "resources/storage/cloud_images.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/import/importer.hpp"

namespace cierzo::ctl {
namespace {

bool is_url(const std::string& source) { return source.contains("://"); }

// Returns the source without the password and the query of a URL, which may be secrets.
std::string shown_source(std::string source) {
  if (!is_url(source)) return source;

  const std::size_t host = source.find("://") + 3;
  const std::size_t at = source.rfind('@', source.find('/', host));
  if (at != std::string::npos && at >= host) source.erase(host, at + 1 - host);
  return source.substr(0, source.find('?'));
}

// Returns the checksum in lower case.
std::string read_checksum(const std::string& option, std::string text, std::size_t digits) {
  text = manifests::to_lowercase(text);
  if (text.empty() || (text.size() == digits && manifests::consists_of(text, "0123456789abcdef")))
    return text;
  throw Refusal{exit_usage, option + " must be " + std::to_string(digits) + " hexadecimal digits"};
}

// A sidecar chooses the kernel, and no checksum covers it. It is trusted only in the image
// directory, or on request.
std::optional<DirectKernel> trusted_kernel(const Context& context,
                                           const ImageImportOptions& options,
                                           const std::string& images) {
  namespace fs = std::filesystem;
  const std::string sidecar = options.source + ".yaml";
  if (!fs::exists(sidecar)) return std::nullopt;
  if (options.sidecar || fs::equivalent(fs::absolute(sidecar).parent_path(), images))
    return read_sidecar_kernel(options.source);
  Waiting(context, {})
      .print_line("warning: " + sidecar +
                  " is ignored; to use its kernel, add --sidecar and another --name");
  return std::nullopt;
}

}  // namespace

ImageImportOptions checked_import_options(ImageImportOptions options) {
  options.sha256 = read_checksum("--sha256", options.sha256, 64);
  options.sha512 = read_checksum("--sha512", options.sha512, 128);
  if (options.name.empty()) options.name = default_image_name(options.source);
  if (const std::string error = new_image_name_error(options.name, true); !error.empty())
    throw Refusal{exit_usage, "the name of the image " + error};
  const std::string& source = options.source;
  if (!is_url(source) || source.starts_with("https://")) return options;
  if (!source.starts_with("http://")) {
    throw Refusal{exit_usage, shown_source(source) + ": only https and http URLs are supported",
                  "fetch the file yourself, and import it by its path"};
  }
  if (!options.sha256.empty() || !options.sha512.empty()) return options;
  throw Refusal{exit_usage, shown_source(source) + ": an http URL requires a checksum",
                "give it with --sha256 or --sha512, or use https"};
}

api::JobRow import_image(Context& context, const ImageImportOptions& given) {
  const ImageImportOptions options = checked_import_options(given);
  const auto host = api_get<api::LocalHostView>(context, "/v1/host");
  api::ImportInput input;
  input.set_source(shown_source(options.source));
  input.set_sha256(options.sha256);
  input.set_sha512(options.sha512);
  std::vector<UniqueFd> files;
  report_file_errors(input.source(), [&] {
    if (find_cloud_image(options.source)) return input.set_cloud_image(options.source);
    if (is_url(options.source)) return input.set_url(options.source);
    files.push_back(open_disk_source(options.source));
    input.set_size_bytes(static_cast<double>(::lseek(files.back().get(), 0, SEEK_END)));
    const auto kernel = trusted_kernel(context, options, host.images());
    if (!kernel) return;
    input.set_kernel(true);
    input.set_initrd(!kernel->initrd.empty());
    input.set_cmdline(kernel->cmdline);
    files.push_back(open_disk_source(kernel->kernel));
    if (input.initrd()) files.push_back(open_disk_source(kernel->initrd));
  });
  api::ImageJobRequest request;
  request.set_image(options.name);
  request.set_host(host.name());
  return run_image_job(context, "import", request, input, files);
}

namespace {

int run_image_import(Context& context, const ImageImportOptions& options) {
  return print_image_job(context, import_image(context, options));
}

std::vector<Option> declare_image_import(ImageImportOptions& options) {
  return {Option("SOURCE", &options.source,
                 "A URL, a file, a block device, or a cloud image such as debian-13")
              .complete(Completion::file)
              .require(),
          Option("--name NAME", &options.name,
                 "Name of the image (default: the source's, ending in .qcow2 or .iso)"),
          Option("--sha256 HEX", &options.sha256, "Checksum that the source must have"),
          Option("--sha512 HEX", &options.sha512, "The same, for publishers of SHA-512 checksums"),
          Option("--sidecar", &options.sidecar, "Also copy the kernel that SOURCE.yaml names")};
}

const Registration image_group({.name = "image", .summary = "Manage guest images"});

const Registration image_import_subcommand(
    {.name = "image import",
     .summary = "Add an image from a URL or a file",
     .description = R"(
Fetches the image, verifies its checksum, unpacks it, and converts raw, VMDK,
VDI, VHD and VHDX to qcow2. The image is stored on this host, and copied to
other hosts when they need it. An existing image is never replaced, and an
image that refers to other files is refused. The import is a job, which
continues after Ctrl-C once a local file is uploaded. Needs the role admin.
)",
     .examples = {"agentctl image import --name wiki.qcow2 wiki.ova",
                  "agentctl image import https://example.org/debian-12.qcow2"}},
    declare_image_import, run_image_import);

}  // namespace
}  // namespace cierzo::ctl
