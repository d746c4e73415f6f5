// Sends requests of the EC2 Query API, signed with Signature Version 4 by libcurl. Any thread.
#pragma once
#include <string>
#include <utility>
#include <vector>

#include "resources/model/cloud/launch.hpp"
#include "resources/providers/http/client.hpp"

namespace cierzo::ec2 {

// The first is always `Action`. send_query() adds `Version`.
using Parameters = std::vector<std::pair<std::string, std::string>>;

using cloud_http::Response;

// Blocks for at most cloud_call_limit. It honors the https_proxy variable.
[[nodiscard]] Response send_query(const Cloud& cloud, const Parameters& parameters);

}  // namespace cierzo::ec2
