// agentctl cluster timing [KEY=VALUE...]: shows or changes the timing of the cluster. The keys are
// described in agentd.yaml(5).
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/output/table.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

std::string show_timing(const api::TimingView& view) {
  std::vector<Row> rows;
  for (const api::SettingRow& one : view.settings()) rows.push_back({{one.key()}, {one.value()}});
  return table({{"KEY"}, {"VALUE"}}, rows);
}

int run_cluster_timing(Context& context, const std::vector<std::string>& settings) {
  if (settings.empty()) {
    const auto answer = api_get<api::TimingView>(context, "/v1/cluster/timing");
    return print_answer(context, answer, show_timing);
  }
  api::TimingView request;
  for (const std::string& word : settings) {
    const std::size_t equals = word.find('=');
    if (equals == word.npos) {
      throw Refusal{exit_usage, "'" + word + "': must be KEY=VALUE, such as host_lease=4s"};
    }
    api::SettingRow& setting = *request.add_settings();
    setting.set_key(word.substr(0, equals));
    setting.set_value(word.substr(equals + 1));
  }
  const auto answer = api_post(context, "/v1/cluster/timing", request);
  return print_answer(context, answer, show_changes);
}

std::vector<Option> declare_cluster_timing(std::vector<std::string>& settings) {
  return {Option("KEY=VALUE", &settings, "Settings to change")};
}

const Registration cluster_timing_subcommand(
    {.name = "cluster timing",
     .summary = "Show or change heartbeat and lease times",
     .description = R"(
Changes take effect without a restart. The keys are those of `timing` in
agentd.yaml.
)",
     .examples = {"agentctl cluster timing host_lease=4s leader_lease=1s",
                  "agentctl cluster timing profile=fast"}},
    declare_cluster_timing, run_cluster_timing);

}  // namespace
}  // namespace cierzo::ctl
