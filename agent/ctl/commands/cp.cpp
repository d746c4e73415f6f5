// agentctl cp SOURCE DESTINATION: copies files to one guest or to several, or collects them.
#include <atomic>
#include <filesystem>
#include <optional>

#include "agent/ctl/guests/transfer.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

struct CopyOptions {
  std::string source, destination;
  std::uint32_t parallel = parallel_max;
  bool overwrite = false;
};

struct GuestPath {
  std::string target, path;
};

// Splits TARGET:PATH. A local name with a colon is written as ./NAME or with its absolute path.
std::optional<GuestPath> guest_path(const std::string& text) {
  const std::size_t colon = text.find(':');
  if (colon == text.npos || colon == 0 || text.starts_with('/') || text.starts_with('.')) {
    return std::nullopt;
  }
  return GuestPath{text.substr(0, colon), text.substr(colon + 1)};
}

int run_cp(Context& context, const CopyOptions& options) {
  const auto from = guest_path(options.source), to = guest_path(options.destination);
  if (from.has_value() == to.has_value() || options.destination.empty()) {
    throw Refusal{exit_usage, "one of the two paths must be local, and the other TARGET:PATH",
                  "for example: agentctl cp motd myweb/server:/etc/"};
  }
  const GuestTargets targets = find_targets(context, (from ? from : to)->target);
  const PackedFiles files = to ? pack_files(options.source) : PackedFiles{};
  std::atomic<std::size_t> skipped = 0, kept = 0;
  const auto work = [&](const GuestTarget& target, api::InstanceResult& result) {
    if (to) {
      const Uploaded sent = upload(context, target, files, to->path, options.overwrite);
      kept += sent.kept;
      return result.set_path(sent.path);
    }
    std::filesystem::path destination = options.destination;
    if (targets.is_group) destination /= target.instance + "/";
    const Downloaded copy = download(context, target, from->path, destination);
    result.set_path(copy.path.string());
    skipped += copy.skipped;
    if (!copy.problem.empty()) {
      result.set_error("copied only the readable files to " + result.path() + ": " + copy.problem);
    }
  };
  const auto report = [&](const api::InstanceResult& result) {
    (result.ok() ? context.out : context.err)
        << result.instance() << ": "
        << (result.ok() ? "copied to " + result.path() : "failed: " + result.error()) << std::endl;
  };
  const int exit = for_each_target(context, targets.all, options.parallel, work, report);
  if (skipped > 0) {
    context.err << "warning: links and special files are not collected; skipped: " << skipped
                << "\n";
  }
  if (kept > 0) {
    context.err << "warning: files in home directories that differ were kept: " << kept
                << "; to replace them, add --overwrite\n";
  }
  return exit;
}

std::vector<Option> declare_cp(CopyOptions& options) {
  return {
      Option("SOURCE", &options.source, "Local file or directory, or TARGET:PATH")
          .require()
          .complete(Completion::file),
      Option("DESTINATION", &options.destination, "TARGET:PATH, or local file or directory")
          .require()
          .complete(Completion::file),
      Option("--overwrite", &options.overwrite, "In a lab, also replace files in home directories"),
      Option("--parallel N", &options.parallel, "Number of VMs at a time (default: 16)")
          .accept_range(1, parallel_max)};
}

const Registration cp_subcommand({.name = "cp",
                                  .summary = "Copy files to VMs, or collect them",
                                  .description = R"(
TARGET is an instance, a resource, a role or a seat, as for `agentctl exec`.
Directories are copied with their content, and existing files are overwritten.
Files from a resource, a role or a seat arrive in DESTINATION/INSTANCE/. In a
lab, a relative PATH is in each user's home directory, where existing files are
kept. The guest needs tar, and the limit is 256 MiB for each VM.
)",
                                  .examples = {"agentctl cp motd myweb/server:/etc/",
                                               "agentctl cp linux101:exercise1 collected"}},
                                 declare_cp, run_cp);

}  // namespace
}  // namespace cierzo::ctl
