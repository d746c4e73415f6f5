#include "agent/config/address.hpp"

#include <algorithm>
#include <set>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"

namespace cierzo {
namespace {

bool is_port(std::string_view text) {
  const int port = manifests::parse_number<int>(text).value_or(-1);
  return port >= 0 && port <= 65535;
}

constexpr std::string_view scheme = "tcp://";
constexpr std::string_view hexadecimal = "0123456789abcdefABCDEF:.";

}  // namespace

std::optional<std::string> endpoint_of(std::string_view address) {
  if (address.starts_with(scheme)) address.remove_prefix(scheme.size());

  std::string_view host = address;
  std::string_view port;
  bool ipv6 = false;
  if (address.starts_with('[')) {
    const std::size_t close = address.find(']');
    if (close == std::string_view::npos) return std::nullopt;
    host = address.substr(1, close - 1);
    const std::string_view rest = address.substr(close + 1);
    if (!rest.empty() && (!rest.starts_with(':') || rest.size() == 1)) return std::nullopt;
    port = rest.empty() ? rest : rest.substr(1);
    ipv6 = true;
  } else if (std::count(address.begin(), address.end(), ':') > 1) {
    ipv6 = true;  // Without brackets, as in "fd00::1", there is no port.
  } else if (const std::size_t colon = address.find(':'); colon != std::string_view::npos) {
    host = address.substr(0, colon);
    port = address.substr(colon + 1);
    if (port.empty()) return std::nullopt;
  }

  if (!port.empty() && !is_port(port)) return std::nullopt;
  const bool known = ipv6 ? manifests::consists_of(host, hexadecimal) && host.contains(':')
                          : host == "*" || manifests::is_alnum_or(host, ".-_");
  if (!known) return std::nullopt;
  const std::string number = port.empty() ? std::to_string(default_port) : std::string(port);
  const auto numeric = parse_address(host);
  const std::string canonical = numeric ? numeric->text() : std::string(host);
  const std::string name = ipv6 ? "[" + canonical + "]" : canonical;
  return std::string(scheme) + name + ":" + number;
}

std::string host_of(std::string_view endpoint) {
  if (endpoint.starts_with(scheme)) endpoint.remove_prefix(scheme.size());
  if (endpoint.starts_with('[')) return std::string(endpoint.substr(1, endpoint.find(']') - 1));
  return std::string(endpoint.substr(0, endpoint.rfind(':')));
}

std::vector<std::string> split_addresses(std::string_view list) {
  std::vector<std::string> all(1);
  for (const char c : list) {
    if (c == ',') {
      all.emplace_back();
    } else if (c != ' ' || !all.back().empty()) {
      all.back() += c;
    }
  }
  return all;
}

bool has_dns_name(std::string_view address) {
  const auto endpoint = endpoint_of(address);
  if (!endpoint) return false;
  const std::string host = host_of(*endpoint);
  return !parse_ipv4(host) && !host.contains(':');
}

std::string dns_name_error(const std::string& address) {
  return "'" + address +
         "' is not an IP address; with redundant links all hosts need IP addresses, because a DNS "
         "lookup over a failed link would delay all links";
}

std::optional<std::string> links_error(const std::vector<std::string>& addresses) {
  if (addresses.size() < 2) return std::nullopt;
  if (addresses.size() > links_max)
    return "a host can have at most " + std::to_string(links_max) + " addresses";
  std::set<std::string> seen;
  for (const std::string& address : addresses) {
    const auto endpoint = endpoint_of(address);
    if (!endpoint) continue;
    const std::string host = host_of(*endpoint);
    if (!seen.insert(host).second) return host + " is given for two links";
  }
  return std::nullopt;
}

}  // namespace cierzo
