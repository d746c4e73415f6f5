#include "resources/os/vlans.hpp"

#include <fmt/core.h>
#include <net/if.h>

#include <algorithm>
#include <cstdio>
#include <sstream>

#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/os/bridges.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo {
namespace {

constexpr std::chrono::seconds vlan_command_limit(10);
constexpr std::size_t vlan_table_bytes_max = 4 << 20;

bool is_up(const std::string& interface) {
  const long flags = read_interface_number(interface, "flags");
  return flags > 0 && (flags & IFF_UP) != 0;
}

void change_port(const BridgePort& port, const std::vector<std::string>& words) {
  run_checked(words, vlan_command_limit,
              fmt::format("cannot put {} into VLAN {}", port.interface, port.vlan));
}

}  // namespace

// A line that begins with a space continues the port of the line before it.
VlanTable parse_vlan_table(const std::string& text) {
  VlanTable table;
  std::istringstream lines(text);
  std::string port;
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    if (line.find_first_of(" \t") != 0) words >> port;
    std::string ids;
    words >> ids;
    VlanRange range;
    const int count = std::sscanf(ids.c_str(), "%4d-%4d", &range.first, &range.last);
    if (count < 1) continue;
    if (count == 1) range.last = range.first;
    range.is_native = line.contains("PVID Egress Untagged");
    table[port].push_back(range);
  }
  return table;
}

VlanTable read_vlan_table() {
  const ProgramResult result =
      run_program({"bridge", "-compressvlans", "vlan", "show"}, vlan_command_limit, {},
                  {.output_max = vlan_table_bytes_max});
  if (!result.ok) refuse("cannot list the VLANs (is iproute2 installed?): " + brief(result.output));
  return parse_vlan_table(result.output);
}

std::string vlan_filtering_problem(const std::string& bridge) {
  if (!is_interface(bridge)) return "the bridge " + bridge + " does not exist";
  if (!is_linux_bridge(bridge)) return bridge + " is not a Linux bridge that filters VLANs";
  const long filters = read_interface_number(bridge, "bridge/vlan_filtering");
  if (filters == 1) return {};
  return "the bridge " + bridge + " does not filter VLANs (" +
         (filters < 0 ? "its kernel lacks CONFIG_BRIDGE_VLAN_FILTERING)"
                      : "run: ip link set " + bridge + " type bridge vlan_filtering 1)");
}

std::string vlan_problem(const std::string& bridge, int vlan) {
  if (std::string problem = vlan_filtering_problem(bridge); !problem.empty()) return problem;
  VlanTable table;
  if (const Outcome read = guarded([&] { table = read_vlan_table(); }); !read.ok())
    return read.text;
  const auto carries = [&](const std::string& port) {
    return std::ranges::any_of(table[port], [&](const VlanRange& range) {
      return range.first <= vlan && vlan <= range.last;
    });
  };
  std::string uplink;
  for (const auto& entry : try_list_directory("/sys/class/net/" + bridge + "/brif")) {
    const std::string port = entry.filename();
    if (has_interface_entry(port, "tun_flags")) continue;
    if (carries(port)) return {};
    uplink = port;
  }
  if (uplink.empty() || carries(bridge)) return {};
  return fmt::format(
      "no uplink of the bridge {0} is in VLAN {1} (run: bridge vlan add dev {2} vid {1})", bridge,
      vlan, uplink);
}

bool is_attached_with_tag(const BridgePort& port, const VlanTable& table) {
  const std::vector<VlanRange> wanted{{port.vlan, port.vlan, true}};
  return vlan_filtering_problem(port.bridge).empty() && is_up(port.interface) &&
         path_exists("/sys/class/net/" + port.bridge + "/brif/" + port.interface) &&
         value_or(table, port.interface) == wanted;
}

void attach_with_tag(const BridgePort& port) {
  const std::string& name = port.interface;
  // Leaving the bridge also clears the port's VLANs.
  if (is_up(name) || has_interface_entry(name, "master"))
    change_port(port, {"ip", "link", "set", "dev", name, "down", "nomaster"});
  if (std::string problem = vlan_filtering_problem(port.bridge); !problem.empty())
    refuse(std::move(problem));
  change_port(port, {"ip", "link", "set", "dev", name, "mtu", std::to_string(read_mtu(port.bridge)),
                     "master", port.bridge});
  if (const long other = read_interface_number(port.bridge, "bridge/default_pvid"); other != 0)
    change_port(port, {"bridge", "vlan", "del", "dev", name, "vid", std::to_string(other)});
  change_port(port, {"bridge", "vlan", "add", "dev", name, "vid", std::to_string(port.vlan), "pvid",
                     "untagged"});
  change_port(port, {"ip", "link", "set", "dev", name, "up"});
}

}  // namespace cierzo
