// agentctl image import URL|FILE: fetches an image, verifies it, converts it to qcow2 and adds it
// to this host's image directory.

#include <algorithm>
#include <cctype>
#include <filesystem>

#include "agent/ctl/images/image_directory.hpp"
#include "manifests/ascii.hpp"
#include "resources/storage/image_format.hpp"

namespace cierzo::ctl {
namespace {

struct ImageImportOptions {
  std::string source, name, sha256, sha512;
  bool sidecar = false;
};

bool is_url(const std::string& source) { return source.find("://") != std::string::npos; }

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
  for (char& c : text) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  if (text.empty() || (text.size() == digits && manifests::consists_of(text, "0123456789abcdef")))
    return text;
  throw Refusal{exit_usage, option + " must be " + std::to_string(digits) + " hexadecimal digits"};
}

ImageImportOptions checked_import_options(ImageImportOptions options) {
  options.sha256 = read_checksum("--sha256", options.sha256, 64);
  options.sha512 = read_checksum("--sha512", options.sha512, 128);
  if (options.name.empty()) options.name = default_image_name(options.source);
  if (const std::string error = new_image_name_error(options.name); !error.empty())
    throw Refusal{exit_usage, "--name " + error};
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

void require_checksum(const std::string& source, const char* kind, const std::string& actual,
                      const std::string& expected) {
  if (actual == expected) return;
  throw Refusal{exit_failed,
                shown_source(source) + " has the wrong " + kind + " checksum; nothing was imported",
                "check that the checksum is for this version of the file, before it is unpacked",
                {"expected: " + expected, "actual:   " + actual}};
}

// A sidecar chooses the kernel, and no checksum covers it. It is trusted only in the image
// directory, or on request.
std::optional<DirectKernel> trusted_kernel(const ImageImportOptions& options,
                                           const std::string& images, StepPrinter& printer) {
  namespace fs = std::filesystem;
  const std::string sidecar = options.source + ".yaml";
  if (is_url(options.source) || !fs::exists(sidecar)) return std::nullopt;
  if (options.sidecar || fs::equivalent(fs::absolute(sidecar).parent_path(), images))
    return kernel_beside(options.source);
  printer.print_line("warning: " + sidecar +
                     " is ignored; to use its kernel, add --sidecar and another --name");
  return std::nullopt;
}

// An existing image never changes, so --sidecar cannot add a kernel to it.
void require_imported_kernel(const ImageImportOptions& options, const std::string& images) {
  namespace fs = std::filesystem;
  if (!options.sidecar || is_url(options.source) || !fs::exists(options.source + ".yaml")) return;
  const std::string path = images + "/" + options.name;
  if (!fs::exists(path) || fs::exists(path + ".yaml")) return;
  throw Refusal{exit_failed,
                options.name + " already exists without a kernel, and is never replaced",
                "import it with --name " + next_image_name(options.name)};
}

api::ImageView import_image(Context& context, const ImageImportOptions& options) {
  StepPrinter printer(context);
  const ImageDirectory directory(context, [&](const std::string& step, const std::string& done) {
    printer.print(step, done);
  });
  require_imported_kernel(options, directory.host().images());
  const std::string expected = options.sha256.empty() ? options.sha512 : options.sha256;
  if (!expected.empty()) {
    if (auto existing = directory.find(options.name, expected)) return *existing;
  }
  const ImageImporter& importer = directory.importer();
  const std::string& source = options.source;
  HashedFile fetched =
      is_url(source) ? importer.download(source, !expected.empty()) : importer.copy(source);
  if (!options.sha256.empty()) require_checksum(source, "SHA-256", fetched.sha256, options.sha256);
  if (!options.sha512.empty())
    require_checksum(source, "SHA-512", importer.sha512_of(fetched.file), options.sha512);
  const std::string origin = expected.empty() ? fetched.sha256 : expected;
  if (expected.empty()) {
    if (is_url(source))
      printer.print_line("warning: no checksum was given; the download has the SHA-256 " + origin);
    if (auto existing = directory.find(options.name, origin)) return *existing;
  }
  const auto kernel = trusted_kernel(options, directory.host().images(), printer);
  return directory.add(options.name, origin, importer.to_qcow2(std::move(fetched)), kernel);
}

int run_image_import(Context& context, const ImageImportOptions& given) {
  const ImageImportOptions options = checked_import_options(given);
  api::ImageView view;
  report_file_errors(shown_source(options.source), [&] { view = import_image(context, options); });
  const bool is_new = view.change() == api::ChangeKind::created;
  print(
      context, view,
      view.image() + (is_new ? ": imported on " : ": unchanged, already on ") + view.host() + "\n");
  return exit_done;
}

std::vector<Option> declare_image_import(ImageImportOptions& options) {
  return {Option("SOURCE", &options.source, "An https or http URL, a file or a block device")
              .complete(Completion::file)
              .require(),
          Option("--name NAME", &options.name,
                 "Name of the image (default: the source's, ending in .qcow2)"),
          Option("--sha256 HEX", &options.sha256, "Checksum that the source must have"),
          Option("--sha512 HEX", &options.sha512, "The same, for publishers of SHA-512 checksums"),
          Option("--sidecar", &options.sidecar, "Also copy the kernel that SOURCE.yaml names")};
}

const Registration image_group({.name = "image",
                                .summary = "Import and build guest images; `images` lists them"});

const Registration image_import_subcommand(
    {.name = "image import",
     .category = Category::vms,
     .position = 70,
     .summary = "Add an image from a URL or a file",
     .description = R"(
Fetches the image, verifies its checksum, unpacks it, and converts raw, VMDK,
VDI, VHD and VHDX to qcow2. The image is stored on this host, and copied to
other hosts when they need it. An existing image is never replaced, and an
image that refers to other files is refused. Needs root.
)",
     .examples = {"agentctl image import --name wiki.qcow2 wiki.ova",
                  "agentctl image import https://example.org/debian-12.qcow2"}},
    declare_image_import, run_image_import);

}  // namespace
}  // namespace cierzo::ctl
