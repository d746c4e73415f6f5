#include "agent/login/urls.hpp"

#include "agent/config/address.hpp"
#include "resources/common/ip_address.hpp"

namespace cierzo::login {
namespace {

std::string with_slash(const std::string& url) { return url.ends_with('/') ? url : url + "/"; }

}  // namespace

std::string console_url(const HttpConfig& http, const std::string& member_address) {
  std::string host = http.address;
  if (host == "0.0.0.0" || host == "::") host = without_port(member_address);
  // The names of a listener on loopback belong to a proxy, whose port is unknown.
  if (!http.names.empty() && !http.is_loopback()) host = http.names.front();
  return (http.certificate.empty() ? "http://" : "https://") +
         (is_ipv6(host) ? "[" + host + "]" : host) + ":" + std::to_string(http.port);
}

// A browser sends no fragment to a server, so the code reaches no proxy's log.
std::string link_url(const std::string& console, const std::string& code) {
  return with_slash(console) + "#code=" + code;
}

std::string seat_url(const std::string& console) { return with_slash(console) + "ui/seat.html"; }

}  // namespace cierzo::login
