#include "resources/providers/ec2/settings.hpp"

#include <sstream>

#include "manifests/ascii.hpp"
#include "resources/common/text.hpp"

namespace cierzo::ec2 {
namespace {

std::string without_blanks(const std::string& text) { return std::string(trimmed(text, " \t\r")); }

// Returns the settings of a profile in an INI file. Settings before the first profile belong to
// all.
std::map<std::string, std::string> read_profile(const std::string& text,
                                                const std::string& profile) {
  std::map<std::string, std::string> settings;
  std::istringstream lines(text);
  bool applies = true;
  for (std::string line; std::getline(lines, line);) {
    line = without_blanks(line);
    if (line.starts_with('[')) applies = line == "[" + profile + "]";
    const std::size_t equals = line.find('=');
    if (!applies || equals == line.npos) continue;
    settings[without_blanks(line.substr(0, equals))] = without_blanks(line.substr(equals + 1));
  }
  return settings;
}

std::optional<AccountError> read_account(const AccountSource& source, Cloud& cloud) {
  const std::string profile = source.profile.empty() ? "default" : source.profile;
  const bool has_file = !source.file.empty();
  const auto in_file = read_profile(has_file ? source.read(source.file) : "", profile);
  const auto get = [&](const std::string& name) {
    return has_file ? value_or(in_file, manifests::to_lowercase(name)) : source.variable(name);
  };
  cloud.credentials = {{key_id, get("AWS_ACCESS_KEY_ID")},
                       {secret_key, get("AWS_SECRET_ACCESS_KEY")},
                       {session_token, get("AWS_SESSION_TOKEN")}};
  if (!credential(cloud, key_id).empty() && !credential(cloud, secret_key).empty()) return {};
  if (!has_file) {
    return AccountError{
        "credentials are required",
        "use --credentials FILE, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"};
  }
  return AccountError{
      source.file + ": the profile '" + profile +
          "' lacks aws_access_key_id or aws_secret_access_key",
      "use the format of ~/.aws/credentials, and select another profile with --profile"};
}

std::string check_access_key(const Cloud& cloud) {
  const std::string id = credential(cloud, key_id), secret = credential(cloud, secret_key);
  const bool is_valid = !id.empty() && !secret.empty() && is_printable_word(id + secret) &&
                        is_printable_word(credential(cloud, session_token));
  return is_valid ? ""
                  : "the credentials need an access key ID and a secret access key, without spaces";
}

void complete(Cloud& cloud) {
  cloud.location = cloud_setting(cloud.settings, region);
  cloud.placements = cloud.settings[subnets];
  if (cloud.endpoint.empty()) cloud.endpoint = "https://ec2." + cloud.location + ".amazonaws.com";
}

}  // namespace

const CloudProvider& provider() {
  static const CloudProvider described{
      .name = "ec2",
      .settings = {{region, "--region REGION", "Region of the cloud", "the region", false,
                    "REGION"},
                   {subnets, "--subnet ID", "Subnet; repeat it for more zones", "a subnet's ID",
                    true, "SUBNETS"},
                   {security_group, "--security-group ID",
                    "Security group that allows UDP port 51820 from the hosts",
                    "the security group's ID"}},
      .credentials = {key_id, secret_key, session_token},
      .endpoint_example = "https://ec2.eu-west-1.amazonaws.com",
      .credentials_file = "~/.aws/credentials",
      .location_noun = "region",
      .placement_noun = "subnet",
      .example =
          "agentctl cloud add aws --region eu-west-1 --subnet subnet-0a1b --security-group sg-0c2d",
      .read_account = read_account,
      .check_credentials = check_access_key,
      .complete = complete,
      .has_spot = true};
  return described;
}

}  // namespace cierzo::ec2
