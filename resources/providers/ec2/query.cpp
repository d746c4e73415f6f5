#include "resources/providers/ec2/query.hpp"

#include "resources/cloud/driver.hpp"
#include "resources/providers/ec2/settings.hpp"

namespace cierzo::ec2 {

Response send_query(const Cloud& cloud, const Parameters& parameters) {
  cloud_http::Request request{.method = "POST",
                              .url = cloud.endpoint,
                              .limit = cloud_call_limit,
                              .signature_scope = "aws:amz:" + cloud.location + ":ec2",
                              .key_id = credential(cloud, key_id),
                              .secret_key = credential(cloud, secret_key)};
  for (const auto& [name, value] : parameters)
    request.body += name + "=" + cloud_http::form_encode(value) + "&";
  request.body += "Version=2016-11-15";
  if (const std::string session = credential(cloud, session_token); !session.empty())
    request.headers.push_back("X-Amz-Security-Token: " + session);
  return cloud_http::exchange(request);
}

}  // namespace cierzo::ec2
