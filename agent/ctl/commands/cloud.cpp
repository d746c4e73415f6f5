// agentctl cloud add, list and remove.
#include <cstdlib>
#include <map>
#include <sstream>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"
#include "manifests/join.hpp"
#include "resources/providers/clouds/providers.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::size_t credentials_bytes_max = 64 * 1024;

struct CloudOptions {
  std::string name, endpoint, credentials;
  std::string profile = "default";
  std::map<std::string, std::string> values;  // The settings of the provider, by key.
  CloudSettings lists;
  std::vector<std::string> gateways;
  std::chrono::seconds timeout =
      std::chrono::duration_cast<std::chrono::seconds>(cloud_timeout_default);
};

std::string without_blanks(const std::string& text) { return std::string(trimmed(text, " \t\r")); }

// Returns the settings of a profile in an INI file. Settings before the first profile belong to
// all.
std::map<std::string, std::string> read_profile(const std::string& text,
                                                const std::string& profile) {
  std::map<std::string, std::string> settings;
  std::istringstream lines(text);
  bool applies = true;
  for (std::string line; std::getline(lines, line);) {
    line = without_blanks(line);
    if (line.starts_with('[')) applies = line == "[" + profile + "]";
    const std::size_t equals = line.find('=');
    if (!applies || equals == line.npos) continue;
    settings[without_blanks(line.substr(0, equals))] = without_blanks(line.substr(equals + 1));
  }
  return settings;
}

// Names the required credentials, such as "A and B".
std::string list_credentials(auto member, std::string_view conjunction) {
  std::vector<std::string> names;
  for (const CloudProvider::Credential& one : default_cloud_provider().credentials) {
    if (one.is_required) names.emplace_back(one.*member);
  }
  return manifests::join(names, conjunction);
}

// Credentials are never arguments, which every user of the host could read.
void read_credentials(Context& context, const CloudOptions& options, api::CloudRequest& request) {
  using Credential = CloudProvider::Credential;
  const CloudProvider& provider = default_cloud_provider();
  const bool has_file = !options.credentials.empty();
  std::map<std::string, std::string> in_file;
  if (has_file) {
    in_file = read_profile(read_input(context, options.credentials, credentials_bytes_max),
                           options.profile);
  }
  for (const Credential& one : provider.credentials) {
    const char* variable = std::getenv(one.variable);
    const std::string value = has_file   ? in_file[std::string(one.file_key)]
                              : variable ? variable
                                         : "";
    api::set_texts(request, one.key, {value});
    if (!value.empty() || !one.is_required) continue;
    if (!has_file) {
      throw Refusal{
          exit_usage, "credentials are required",
          "use --credentials FILE, or set " + list_credentials(&Credential::variable, " and ")};
    }
    throw Refusal{exit_failed,
                  options.credentials + ": the profile '" + options.profile + "' lacks " +
                      list_credentials(&Credential::file_key, " or "),
                  "use the format of " + std::string(provider.credentials_file) +
                      ", and select another profile with --profile"};
  }
}

// Accepts both repeated options and lists with commas.
std::vector<std::string> split_lists(const std::vector<std::string>& lists) {
  std::vector<std::string> all;
  for (const std::string& list : lists) {
    std::istringstream words(list);
    for (std::string word; std::getline(words, word, ',');) all.push_back(word);
  }
  return all;
}

// An omitted option returns to its default, which must not go unnoticed.
std::string show_cloud_changes(const api::CloudsView& before, const api::CloudsView& after,
                               const std::string& name) {
  const auto settings = [&](const api::CloudsView& view) -> std::map<std::string, std::string> {
    const api::CloudRow* row = find_named(view.clouds(), name);
    if (!row) return {};
    std::map<std::string, std::string> all = {
        {"--endpoint", row->endpoint()},
        {"--gateway", row->gateways().empty() ? "any host" : join(row->gateways(), ",")},
        {"--instance-timeout", std::to_string(api::to_integer(row->timeout_s())) + "s"}};
    for (const CloudProvider::Setting& setting : default_cloud_provider().settings)
      all[Option(setting.option, {}, "").name] = join(api::get_texts(*row, setting.key), ",");
    return all;
  };
  std::map<std::string, std::string> now = settings(after);
  std::string text;
  for (const auto& [option, was] : settings(before)) {
    if (now[option] != was) text += "  " + option + ": " + was + " -> " + now[option] + "\n";
  }
  return text;
}

int run_cloud_add(Context& context, const CloudOptions& options) {
  if (options.timeout < cloud_timeout_min) {
    throw Refusal{exit_usage, "--instance-timeout must be at least 30s",
                  "it cannot be turned off, because a lost instance would be billed forever"};
  }
  api::CloudRequest request;
  api::CloudRow& cloud = *request.mutable_cloud();
  cloud.set_name(options.name);
  cloud.set_endpoint(options.endpoint);
  for (const auto& [key, value] : options.values) api::set_texts(cloud, key, {value});
  for (const auto& [key, list] : options.lists) api::set_texts(cloud, key, split_lists(list));
  api::append(*cloud.mutable_gateways(), split_lists(options.gateways));
  cloud.set_timeout_s(static_cast<double>(options.timeout.count()));
  read_credentials(context, options, request);
  context.messages() << "verifying cloud " << options.name << " with a dry run" << std::endl;
  const api::ApplyAnswer verified = api_post(context, "/v1/cloud-check", request);
  const auto before = api_get<api::CloudsView>(context, "/v1/clouds");
  api::ApplyAnswer stored = api_post(context, "/v1/clouds", request);
  *stored.mutable_warnings() = verified.warnings();
  print_warnings(context, stored.warnings());
  return print_answer(
      context, stored,
      "cloud " + options.name + ": " + api::word(stored.changes(0).change()) + "\n" +
          show_cloud_changes(before, api_get<api::CloudsView>(context, "/v1/clouds"),
                             options.name));
}

int run_cloud_list(Context& context) {
  return print_answer(context, api_get<api::CloudsView>(context, "/v1/clouds"), show_clouds);
}

int run_cloud_remove(Context& context, const CloudOptions& options) {
  const auto answer = value_or_throw(ask_view<api::ApplyAnswer>(
      context, "DELETE", "/v1/clouds/" + encode_path_segment(options.name)));
  return print_answer(context, answer,
                      changes_nothing(answer.changes()) ? "there is no cloud " + options.name + "\n"
                                                        : "cloud " + options.name + ": removed\n");
}

const Registration cloud_group({.name = "cloud",
                                .summary = "Manage the clouds that roles can overflow to"});

std::vector<Option> declare_cloud_add(CloudOptions& options) {
  const CloudProvider& provider = default_cloud_provider();
  std::vector<Option> all{
      Option("NAME", &options.name, "Name for `overflow.cloud` in manifests").require()};
  for (const CloudProvider::Setting& setting : provider.settings) {
    const Option::Target target = setting.is_list ? Option::Target(&options.lists[setting.key])
                                                  : &options.values[setting.key];
    all.push_back(Option(setting.option, target, std::string(setting.help)).require());
  }
  all.insert(
      all.end(),
      {Option("--credentials FILE", &options.credentials,
              "File like " + std::string(provider.credentials_file) + ", or - for standard input")
           .show_default(list_credentials(&CloudProvider::Credential::variable, " and ")),
       Option("--profile NAME", &options.profile, "Profile in that file").show_default("default"),
       Option("--endpoint URL", &options.endpoint, std::string(provider.endpoint_help))
           .show_default(provider.endpoint_default),
       Option("--gateway HOST", &options.gateways, "Host that may be the VPN gateway; repeatable")
           .show_default("any host"),
       Option("--instance-timeout TIME", &options.timeout,
              "An instance terminates itself after this time without the cluster; at least 30s")
           .accept_time("smh")
           .show_default("15m")});
  return all;
}

const std::string cloud_add_summary =
    "Add " + std::string(default_cloud_provider().title) + ", or change its settings";

const Registration cloud_add_subcommand({.name = "cloud add",
                                         .summary = cloud_add_summary,
                                         .description = R"(
Verifies the settings with a dry run, and stores them with the credentials in
the catalog. Nothing is launched until a role with `overflow` needs it. To
rotate the credentials, run it again with all options.
)",
                                         .examples = {default_cloud_provider().example}},
                                        declare_cloud_add, run_cloud_add);

const Registration cloud_list_subcommand({.name = "cloud list",
                                          .summary = "List the clouds and the instance-hours used",
                                          .examples = {"agentctl cloud list"}},
                                         run_cloud_list);

std::vector<Option> declare_cloud_remove(CloudOptions& options) {
  return {Option("NAME", &options.name, "Name of the cloud").require()};
}

const Registration cloud_remove_subcommand({.name = "cloud remove",
                                            .summary = "Remove a cloud and its credentials",
                                            .description = R"(
It refuses while a resource overflows to the cloud or has instances in it.
)",
                                            .examples = {"agentctl cloud remove aws"}},
                                           declare_cloud_remove, run_cloud_remove);

}  // namespace
}  // namespace cierzo::ctl
