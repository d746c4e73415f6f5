// agentctl autoscale simulate MANIFEST TRACE: replays a recorded workload through a role's policy.
#include <fmt/core.h>

#include <algorithm>
#include <cmath>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/output/plot.hpp"
#include "agent/ctl/subcommand.hpp"
#include "monitor/autoscale/replay.hpp"
#include "resources/schema/type_parser.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::size_t trace_bytes_max = 256 * 1024 * 1024;

struct SimulateOptions {
  std::string manifest, trace, role;
  std::chrono::seconds boot{30};
};

struct SimulatedRole {
  const Resource* resource = nullptr;
  RoleName role;
  const AutoscalePolicy* policy = nullptr;
};

SimulatedRole choose_simulated_role(const Declarations& declared, const SimulateOptions& options) {
  std::vector<SimulatedRole> chosen;
  std::vector<std::string> names;
  for (const Resource& resource : declared.resources) {
    for (const auto& [role, spec] : resource.roles) {
      if (!spec.autoscale) continue;
      names.push_back(resource.name.value + "." + role.value);
      if (options.role.empty() || options.role == role.value || options.role == names.back()) {
        chosen.push_back({&resource, role, &*spec.autoscale});
      }
    }
  }
  if (chosen.size() == 1) return chosen.front();
  if (names.empty()) {
    throw Refusal{exit_failed, options.manifest + " has no autoscaled role",
                  "add autoscale: {min: 1, max: 8} to a role"};
  }
  throw Refusal{exit_usage, "choose one autoscaled role of " + options.manifest,
                "add --role with one of: " + join(names, ", ")};
}

Trace read_trace(Context& context, const std::string& file, const AutoscalePolicy& policy) {
  if (policy.kind == PolicyKind::program) {
    throw Refusal{exit_failed, "a policy with a program cannot be simulated",
                  "a trace has only one metric; simulate a policy with metric or queue"};
  }
  manifests::Diagnostic error;
  auto trace =
      parse_trace(read_input(context, file, trace_bytes_max), file, error, policy.metric.name);
  if (!trace) throw Refusal{exit_failed, "the trace is invalid", {}, {to_string(error)}};
  if (trace->jobs.empty() == (policy.kind == PolicyKind::queue)) {
    throw Refusal{exit_failed, file + " does not suit the policy",
                  "use a CSV trace for a policy with metric, and an SWF trace for one with queue"};
  }
  return std::move(*trace);
}

// Returns the interval of the script that reports the policy's metric.
Duration metric_interval(const Declarations& declared, const SimulatedRole& chosen) {
  // A resource with its roles in the manifest has a type of its own.
  const Resource& resource = *chosen.resource;
  const auto own = declared.types.find(resource.type + " " + resource.name.value);
  const TypeRead read =
      read_type(own != declared.types.end() ? own->second : declared.types.at(resource.type), "");
  const RoleType* role = read.type ? read.type->role(chosen.policy->metric.role) : nullptr;
  const Duration every = role && role->metrics ? role->metrics->every : Metrics{}.every;
  return std::max<Duration>(every, std::chrono::seconds(1));
}

api::SimulationView simulation_view(const ReplayResult& result) {
  const auto rounded = [](double value) { return std::round(value * 100) / 100; };
  api::SimulationView view;
  view.set_duration_seconds(rounded(result.hours * 3600));
  view.set_instance_seconds(rounded(result.vm_hours * 3600));
  view.set_ideal_instance_seconds(rounded(result.ideal_vm_hours * 3600));
  view.set_shortfall_seconds(rounded(result.shortfall_minutes * 60));
  view.set_starts(result.starts);
  view.set_peak(result.peak);
  view.set_job_count(result.jobs);
  view.set_jobs_too_wide(result.jobs_too_wide);
  view.set_mean_wait_seconds(rounded(result.mean_wait_seconds));
  for (const ScalingPoint& point : result.history) {
    api::AutoscalePoint& added = *view.add_history();
    added.set_age_seconds(
        std::round(result.hours * 3600 - std::chrono::duration<double>(point.at).count()));
    added.set_demand(rounded(point.demand.value_or(0)));
    added.set_desired(point.desired);
    added.set_ready(point.ready);
  }
  return view;
}

std::string show_simulation(const api::SimulationView& view, int max, std::size_t columns) {
  std::string out = fmt::format("{}.{}: {}\n\n", view.resource(), view.role(), view.policy());
  const double hours = view.duration_seconds() / 3600;
  out += plot_scaling(view.history(), columns, "0 h", fmt::format("{:.1f} h", hours));
  out += fmt::format(
      "\nVM-hours:   {:.1f} (the demand fills {:.1f}; always {} would take {:.1f})\n",
      view.instance_seconds() / 3600, view.ideal_instance_seconds() / 3600, max, max * hours);
  out += fmt::format("shortfall:  {:.1f} min with too few ready instances ({:.2f} % of the time)\n",
                     view.shortfall_seconds() / 60,
                     100 * view.shortfall_seconds() / std::max(view.duration_seconds(), 1.0));
  out += fmt::format("VM starts:  {}, with a peak of {}\n", view.starts(),
                     counted(view.peak(), "instance"));
  if (view.job_count() > 0) {
    out += fmt::format(
        "queue wait: {:.1f} s on average for {}, of which autoscaling adds {:.1f} s\n",
        view.mean_wait_seconds(), counted(view.job_count(), "job"), view.added_wait_seconds());
  }
  if (view.jobs_too_wide() > 0) {
    out += fmt::format("left out:   {} that max is too small for\n",
                       counted(view.jobs_too_wide(), "job"));
  }
  return out;
}

// Shows how the trace was read, because rates in place of counts are a valid trace too.
std::string show_peak_rate(const std::vector<TraceSample>& samples) {
  double peak = 0;
  for (const TraceSample& sample : samples)
    peak = std::max(peak, sample.value / (sample.end - sample.begin));
  return fmt::format("peak rate:  {:.2f} per second (the trace's values are read as counts)\n",
                     peak);
}

int run_simulate(Context& context, const SimulateOptions& options) {
  const LoadedManifests declared = load_manifests(context, {options.manifest});
  require_valid(context, declared);
  const SimulatedRole chosen = choose_simulated_role(declared.request, options);
  const AutoscalePolicy& policy = *chosen.policy;
  const Trace trace = read_trace(context, options.trace, policy);
  const ReplayOptions replay{.interval = metric_interval(declared.request, chosen),
                             .boot = options.boot,
                             .initial = wanted_count(*chosen.resource, chosen.role),
                             .max = policy.max,
                             .target = policy.target,
                             .counts_events = policy.metric.name.ends_with("_per_second")};
  const bool has_jobs = !trace.jobs.empty();
  const ReplayResult result = has_jobs ? replay_jobs(trace.jobs, replay, make_scaler(policy))
                                       : replay_load(trace.samples, replay, make_scaler(policy));
  api::SimulationView view = simulation_view(result);
  view.set_resource(chosen.resource->name.value);
  view.set_role(chosen.role.value);
  view.set_policy(to_string(policy));
  if (has_jobs) {
    const double added = result.mean_wait_seconds - mean_wait_at_max_instances(trace.jobs, replay);
    view.set_added_wait_seconds(std::round(added * 100) / 100);
  }
  if (policy.warm > 0) context.err << "warning: the simulation ignores the warm pool\n";
  std::string text = show_simulation(view, policy.max, context.columns);
  if (!has_jobs && replay.counts_events) text += show_peak_rate(trace.samples);
  return print_answer(context, view, text);
}

std::vector<Option> declare_simulate(SimulateOptions& options) {
  return {Option("MANIFEST", &options.manifest, "Manifest with an autoscaled role")
              .require()
              .complete(Completion::file),
          Option("TRACE", &options.trace, "CSV or SWF file, or - for standard input")
              .require()
              .complete(Completion::file),
          Option("--role ROLE", &options.role, "Role to simulate, as ROLE or RESOURCE.ROLE"),
          Option("--boot-time TIME", &options.boot, "Time until a new VM serves")
              .accept_time()
              .show_default("30s")};
}

const Registration autoscale_group({.name = "autoscale", .summary = "Tune autoscaling policies"});

const Registration simulate_subcommand(
    {.name = "autoscale simulate",
     .summary = "Replay a trace through an autoscaling policy",
     .description = R"(
Prints the VM-hours and the shortfall. It needs no agent. A CSV trace has lines
of SECOND,VALUE, or a header with these columns. For a metric that ends with
`_per_second`, VALUE counts the events until the next line; otherwise it is the
metric itself. A queue policy takes jobs in the Standard Workload Format (SWF).
For time windows, the trace begins on Monday at 00:00.
)",
     .examples = {"agentctl autoscale simulate web.yaml requests.csv"}},
    declare_simulate, run_simulate);

}  // namespace
}  // namespace cierzo::ctl
