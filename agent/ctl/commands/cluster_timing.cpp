// agentctl site timing [KEY=VALUE...]: shows the timing that is in force, or changes it. What the
// keys mean: man agentd.yaml.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/output/table.hpp"

namespace cierzo::ctl {
namespace {

std::string show_timing(const api::TimingView& view) {
  std::vector<Row> rows;
  for (const api::SettingRow& one : view.settings) rows.push_back({{one.key}, {one.value}});
  return table({{"KEY"}, {"VALUE"}}, rows, false);
}

}  // namespace

int cluster_timing(const Options& options, Terminal& terminal) {
  if (options.settings.empty()) {
    auto answer = ask_view<api::TimingView>(options, "GET", "/v1/site/timing");
    if (const auto* refusal = std::get_if<Refusal>(&answer)) {
      return fail(options, terminal, *refusal);
    }
    const auto& view = std::get<api::TimingView>(answer);
    print(options, terminal, view, show_timing(view));
    return exit_done;
  }
  api::TimingView request;
  for (const std::string& word : options.settings) {
    const std::size_t equals = word.find('=');
    if (equals == word.npos) {
      return fail(options, terminal,
                  {exit_usage, {"'" + word + "': must be KEY=VALUE, as permit=4s", {}, {}}});
    }
    request.settings.push_back({word.substr(0, equals), word.substr(equals + 1)});
  }
  auto answer =
      ask_view<api::ApplyAnswer>(options, "POST", "/v1/site/timing", api::to_json(request));
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& done = std::get<api::ApplyAnswer>(answer);
  print(options, terminal, done, show_changes(done));
  return exit_done;
}

}  // namespace cierzo::ctl
