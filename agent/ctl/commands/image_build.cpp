// agentctl image build FILE: reads a recipe and its files, and follows the job that builds the
// image on this host (agent/images/build.cpp).
#include <algorithm>
#include <cmath>
#include <filesystem>

#include "agent/ctl/images/image_job.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "manifests/ascii.hpp"
#include "manifests/nearest.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/model/image.hpp"
#include "resources/os/files.hpp"
#include "resources/recipe/recipe.hpp"
#include "resources/schema/resource_parser.hpp"
#include "resources/schema/type_loader.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/owner_file.hpp"

namespace cierzo::ctl {
namespace {

struct ImageBuildOptions : WaitOptions {
  std::string file, name, ip;
};

constexpr std::size_t build_id_digits = 6, build_stem_bytes_max = 26;

// Reads a file or a directory. Below a directory, symbolic links are kept and not followed.
std::vector<RecipeFile> read_recipe_tree(const std::filesystem::path& top, std::size_t& bytes) {
  namespace fs = std::filesystem;
  const auto read = [&bytes](const fs::path& path, fs::file_status status, std::string name) {
    const auto mode = static_cast<std::uint32_t>(status.permissions() & fs::perms::mask);
    if (fs::is_directory(status)) return RecipeFile{RecipeFile::Kind::directory, name, mode};
    if (fs::is_symlink(status))
      return RecipeFile{RecipeFile::Kind::symlink, name, mode, fs::read_symlink(path)};
    if (!fs::exists(status)) refuse(path.string() + ": no such file or directory");
    if (!fs::is_regular_file(status)) refuse(path.string() + ": is not a regular file");
    const std::size_t size = fs::file_size(path);
    if ((bytes += size) > recipe_files_bytes_max) {
      refuse("the files of a recipe are limited to " + format_bytes(recipe_files_bytes_max) +
             "; let a script download " + path.string());
    }
    std::string content = file_text(path);
    if (content.size() != size) refuse(path.string() + ": cannot be read");
    return RecipeFile{RecipeFile::Kind::file, name, mode, std::move(content)};
  };
  std::vector<RecipeFile> files = {read(top, fs::status(top), "")};
  if (!fs::is_directory(top)) return files;
  for (const fs::directory_entry& entry : fs::recursive_directory_iterator(top)) {
    files.push_back(read(entry, entry.symlink_status(), entry.path().lexically_relative(top)));
  }
  std::ranges::sort(files, {}, &RecipeFile::path);
  return files;
}

// The resource's name is this and a random ID, so that no build can find the disk of an earlier
// one.
std::string build_name_prefix(const std::string& image) {
  std::string stem = image.substr(0, std::min(image.rfind('.'), build_stem_bytes_max));
  std::ranges::replace_if(
      stem, [](char c) { return !manifests::is_alnum(c); }, '-');
  return "build-" + stem + "-";
}

// Declares the build VM as a generic resource, and adds its errors to `diagnostics`. Its role has a
// `start`, because it then counts as running only once the guest is configured.
Declarations declare_build_vm(const Context& context, const Recipe& recipe,
                              const FileReader& reader,
                              std::vector<manifests::Diagnostic>& diagnostics) {
  using manifests::Hash;
  const TypesRead types = load_types(type_roots(context));
  const auto generic = types.types.find("generic");
  if (generic == types.types.end())
    throw Refusal{exit_failed, "the type generic is missing", "see: agentctl type list"};
  manifests::Declaration declaration{
      "generic", build_name_prefix(recipe.image) + random_hex(build_id_digits), recipe.vm};
  const Hash role = {{"ip", recipe.ip},
                     {"image", {recipe.base}},
                     {"start", {std::string("true")}},
                     {"stateful", {false}}};
  declaration.attributes.push_back({build_role, {role}});
  declaration.attributes.push_back({"ensure", {std::string("running")}});
  declaration.attributes.push_back({"disk_mode", {std::string("local")}});
  ResourceRead read = read_resource(declaration, generic->second, reader);
  const std::string prefix = "generic." + declaration.title + ".";
  for (manifests::Diagnostic& found : read.diagnostics) {
    if (found.what.starts_with(prefix)) found.what.erase(0, prefix.size());
    if (found.what == build_role) found.what = "ip";
    diagnostics.push_back(std::move(found));
  }
  if (!read.resource) return {};
  return {
      {*read.resource}, {{"generic", read.own_type->files}}, {{declaration.title, read.places}}};
}

struct Build {
  Recipe recipe;
  Declarations vm;
};

Build load_build(Context& context, const ImageBuildOptions& options) {
  const std::string text =
      read_input(context, options.file, manifests::text_max, "cannot be read: ");
  const auto directory = std::filesystem::path(options.file).parent_path();
  std::size_t bytes = 0;
  const TreeReader read_tree = [&](const std::string& path, std::string& why) {
    std::optional<std::vector<RecipeFile>> files;
    why = guarded([&] { files = read_recipe_tree(directory / path, bytes); }).text;
    return files;
  };
  RecipeRead read = read_recipe(text, options.file, read_tree);
  Build build{std::move(read.recipe), {}};
  Recipe& recipe = build.recipe;
  if (!options.name.empty()) recipe.image = options.name;
  if (!options.ip.empty()) recipe.ip = {options.ip, {"--ip"}};
  if (const auto* ip = recipe.ip.get<std::string>();
      !recipe.base.empty() && !(ip && parse_ipv4(*ip))) {
    read.diagnostics.push_back(manifests::error_at(
        recipe.ip.is_null() ? manifests::Position{options.file} : recipe.ip.at, "ip",
        "the build VM needs one unused IPv4 address; set it here or with --ip"));
  } else if (!recipe.base.empty() && !recipe.base.contains('/')) {
    build.vm = declare_build_vm(context, recipe, relative_reader(options.file), read.diagnostics);
  }
  manifests::sort_and_truncate(read.diagnostics);
  LoadedManifests loaded{{}, {}, {}, {options.file}};
  loaded.add(read.diagnostics);
  require_valid(context, loaded);
  return build;
}

api::BuildInput to_build_input(const Build& build, std::chrono::seconds boot_timeout) {
  api::BuildInput input;
  input.set_base(build.recipe.base);
  *input.mutable_vm() = to_request(build.vm);
  input.set_steps_digest(steps_digest(build.recipe));
  input.set_boot_timeout_seconds(static_cast<double>(boot_timeout.count()));
  for (const RecipeStep& step : build.recipe.steps) {
    api::BuildInput::Step& sent = *input.add_steps();
    sent.set_label(step.label);
    sent.set_location(to_string(step.at));
    sent.set_script(step.script);
    sent.set_timeout_seconds(std::ceil(std::chrono::duration<double>(step.timeout).count()));
    for (const RecipeFile& file : step.files) {
      api::BuildInput::File& sent_file = *sent.add_files();
      sent_file.set_path(file.path);
      sent_file.set_mode(file.mode);
      sent_file.set_content(file.content);
      sent_file.set_directory(file.kind == RecipeFile::Kind::directory);
      sent_file.set_symlink(file.kind == RecipeFile::Kind::symlink);
    }
  }
  return input;
}

int run_image_build(Context& context, const ImageBuildOptions& options) {
  if (const std::string error = new_image_name_error(options.name);
      !options.name.empty() && !error.empty()) {
    throw Refusal{exit_usage, "--name " + error};
  }
  const Build build = load_build(context, options);
  api::ImageJobRequest request;
  request.set_image(build.recipe.image);
  request.set_resource(build.vm.resources.front().name.value);
  request.set_host(api_get<api::LocalHostView>(context, "/v1/host").name());
  return print_image_job(
      context, run_image_job(context, "build", request, to_build_input(build, options.timeout)));
}

std::vector<Option> declare_image_build(ImageBuildOptions& options) {
  Option timeout = timeout_option(options);
  timeout.help = "Time to wait for the VM to boot, or off for no limit";
  return {Option("FILE", &options.file, "Recipe").require(),
          Option("--name NAME", &options.name, "Name of the image, instead of the recipe's"),
          Option("--ip ADDRESS", &options.ip, "Address of the build VM, instead of the recipe's"),
          timeout};
}

const Registration image_build_subcommand(
    {.name = "image build",
     .summary = "Build an image from a recipe",
     .description = R"(
Boots the base image in a temporary VM on this host, runs the recipe's scripts
and copies its files. It then removes the machine ID and the SSH host keys, and
stores the disk as a new image. An unchanged recipe is not built again, and a
changed one needs a new name. A build that fails or is canceled leaves nothing
behind. It is a job, which continues after Ctrl-C. Needs the role admin.
)",
     .examples = {"agentctl image build classroom.yaml",
                  "agentctl image build --name classroom-2.qcow2 classroom.yaml"}},
    declare_image_build, run_image_build);

}  // namespace
}  // namespace cierzo::ctl
