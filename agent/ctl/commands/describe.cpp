// agentctl describe NAME: shows the details and recent events of a resource, an instance or a host.
#include <algorithm>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/output/table.hpp"
#include "agent/ctl/output/wrap.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

std::string line(std::string name, const std::string& value, const Look& look) {
  constexpr std::size_t values_begin = 16;
  name += ":";
  name.resize(std::max(name.size() + 1, values_begin), ' ');
  return folded("  " + name, value, look.columns);
}

std::string show_host(const api::HostRow& host, bool itself, const Look& look) {
  std::string out = itself ? "" : "\nhost " + host.name() + "\n";
  out += line("state",
              painted(state_cell(host.state()), look.color) +
                  (host.reason().empty() ? "" : ": " + host.reason()),
              look);
  if (!itself) return out;
  out += line("address", host.address(), look);
  out += line("part", host.witness() ? "witness" : host.voter() ? "votes" : "does not vote", look);
  if (host.memory_total_kib() == 0) return out;
  const auto mib = [](double kib) { return std::to_string(api::to_integer(kib) / 1024); };
  out += line("free",
              mib(host.memory_free_kib()) + " of " + mib(host.memory_total_kib()) + " MiB, " +
                  std::to_string(host.cpus_free()) + " of " + std::to_string(host.cpus_total()) +
                  " CPUs",
              look);
  if (host.memory_kept_kib() == 0) return out;
  return out + line("kept", mib(host.memory_kept_kib()) + " MiB for the host itself", look);
}

std::string show_instance(const api::InstanceRow& instance, const Look& look) {
  std::string out = line("state",
                         painted(state_cell(instance.state()), look.color) +
                             (instance.reason().empty() ? "" : ": " + instance.reason()),
                         look);
  out += line("health", painted(state_cell(instance.health()), look.color), look);
  out += line("roles", joined(instance.roles(), ", "), look);
  out += line("address", instance.address(), look);
  return out + line("host", instance.host().empty() ? "none" : instance.host(), look);
}

std::string show_instances(const api::ResourceRow& resource, const Look& look) {
  std::vector<Row> rows;
  for (const api::InstanceRow& one : resource.instances()) {
    rows.push_back({{one.name()},
                    {one.address()},
                    {one.host().empty() ? "-" : one.host()},
                    state_cell(one.state()),
                    state_cell(one.health())});
  }
  if (rows.empty()) return {};
  return "\n" + resource.type() + " " + resource.name() + "\n" +
         table({{"INSTANCE"}, {"ADDRESS"}, {"HOST"}, {"STATE"}, {"HEALTH"}}, rows, look.color);
}

std::string show_facts(const api::DescribeView& view, const Look& look) {
  std::string out, about;
  for (const api::FactRow& fact : view.facts()) {
    if (fact.about() != about) out += "\n" + fact.about() + "\n";
    about = fact.about();
    out += line(fact.name(), fact.value(), look);
  }
  return out;
}

std::string show_described(const api::DescribeView& view, const Look& look) {
  const bool host = view.kind() == "host", instance = view.kind() == "instance";
  std::string out = view.kind() + " " + view.name();
  if (instance && !view.resources().empty()) {
    out += " of " + view.resources(0).type() + " " + view.resources(0).name();
  }
  out += "\n";
  if (host && !view.hosts().empty()) out += show_host(view.hosts(0), true, look);
  if (instance && !view.resources().empty() && !view.resources(0).instances().empty()) {
    out += show_instance(view.resources(0).instances(0), look);
  }
  if (view.kind() == "resource" && !view.resources().empty()) {
    out += line("state", painted(state_cell(view.resources(0).state()), look.color), look);
    out += line("ensure", view.resources(0).ensure(), look);
  }
  out += show_facts(view, look);
  if (!view.roles().empty()) out += "\n";
  for (const api::RoleRow& role : view.roles()) {
    out += line("role " + role.name(),
                role.count() + " in use" +
                    (role.after().empty() ? "" : ", after " + joined(role.after(), ", ")),
                look);
  }
  for (const api::ResourceRow& resource : view.resources()) {
    if (!instance) out += show_instances(resource, look);
  }
  if (instance) {
    for (const api::HostRow& one : view.hosts()) {
      if (one.state() != api::HostState::alive || !one.reason().empty())
        out += show_host(one, false, look);
    }
  }
  if (!view.next().empty()) out += "\nwhat to do\n";
  for (const std::string& next : view.next()) out += folded("  ", next, look.columns);
  if (!view.events().empty()) out += "\nlast events\n";
  for (const api::EventRow& event : view.events()) {
    out += folded("  " + event.time() + "  ", event.message(), look.columns);
  }
  return out;
}

int run_describe(Context& context, const std::string& name) {
  auto answer = ask_view<api::DescribeView>(context, "GET", "/v1/describe/" + in_path(name));
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(context, *refusal);
  const auto& view = std::get<api::DescribeView>(answer);
  print(context, view, show_described(view, {context.color, context.columns, true}));
  return exit_done;
}

std::vector<Option> declare_describe(std::string& name) {
  return {resource_argument(name, "of a resource, an instance or a host").require()};
}

const Registration describe_subcommand(
    {260, "describe",
     "show all that is known of a resource, an instance or a host, and the last events about it",
     "agentctl describe myweb-server-1"},
    declare_describe, run_describe);

}  // namespace
}  // namespace cierzo::ctl
