#include "resources/providers/ec2/settings.hpp"

#include "resources/common/lookup.hpp"

namespace cierzo::ec2 {
namespace {

void complete(Cloud& cloud) {
  cloud.location = setting(cloud.settings, region);
  cloud.placements = cloud.settings[subnets];
  if (cloud.endpoint.empty()) cloud.endpoint = "https://ec2." + cloud.location + ".amazonaws.com";
}

}  // namespace

const CloudProvider& provider() {
  static const CloudProvider described{
      .name = "ec2",
      .settings = {{region, "--region REGION", "EC2 region, such as eu-west-1", "the region", false,
                    "REGION"},
                   {subnets, "--subnet ID", "Subnet; repeat it for more zones", "a subnet's ID",
                    true, "SUBNETS"},
                   {security_group, "--security-group ID",
                    "Security group that allows UDP port 51820 from the hosts",
                    "the security group's ID"}},
      .credentials = {{key_id, "AWS_ACCESS_KEY_ID", "aws_access_key_id"},
                      {secret_key, "AWS_SECRET_ACCESS_KEY", "aws_secret_access_key"},
                      {session_token, "AWS_SESSION_TOKEN", "aws_session_token", false}},
      .title = "an Amazon EC2 region",
      .endpoint_help = "EC2 API endpoint",
      .endpoint_default = "the region's",
      .endpoint_example = "https://ec2.eu-west-1.amazonaws.com",
      .credentials_file = "~/.aws/credentials",
      .credentials_phrase = "an access key ID and a secret access key",
      .location_noun = "region",
      .placement_noun = "subnet",
      .example =
          "agentctl cloud add aws --region eu-west-1 --subnet subnet-0a1b --security-group sg-0c2d",
      .complete = complete,
      .has_spot = true};
  return described;
}

std::string setting(const CloudSettings& settings, const char* key) {
  const auto found = settings.find(key);
  return found == settings.end() || found->second.empty() ? "" : found->second.front();
}

std::string credential(const Cloud& cloud, const char* key) {
  return value_or(cloud.credentials, key);
}

}  // namespace cierzo::ec2
