// The HTTP client of the cloud drivers, on libcurl. Any thread.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo::cloud_http {

struct Request {
  std::string method, url;
  std::vector<std::string> headers{};  // "Name: value", without line breaks.
  std::string body{};
  Duration limit{};               // For the whole exchange.
  std::string ca_certificates{};  // PEM. If it is not empty, it replaces the host's authorities.
  // AWS Signature Version 4 is used if there is a scope, such as "aws:amz:REGION:SERVICE".
  std::string signature_scope{}, key_id{}, secret_key{};
};

struct Response {
  long status = 0;  // The HTTP status, or 0 without a complete response of at most 16 MiB.
  std::string body{};
  std::string failure{};      // Why there is no response.
  bool sent = true;           // False only if the request has certainly not left this host.
  bool is_untrusted = false;  // The server's certificate could not be verified.
  std::map<std::string, std::string> headers{};  // By their names in lowercase.
};

// Sends the request at most once, on a new connection, and follows no redirection. It honors the
// https_proxy variable.
[[nodiscard]] Response exchange(const Request& request);

// Encodes a value for a query, or for a body of type application/x-www-form-urlencoded.
[[nodiscard]] std::string form_encode(const std::string& text);

}  // namespace cierzo::cloud_http
