// The actions and error codes are those of the Amazon EC2 API Reference, version 2016-11-15.
#include "resources/providers/ec2/driver.hpp"

#include <algorithm>
#include <expected>
#include <pugixml.hpp>
#include <string_view>

#include "resources/common/base64.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/text.hpp"
#include "resources/providers/ec2/settings.hpp"

namespace cierzo::ec2 {
namespace {

constexpr int pages_max = 100;  // Each page has up to 1000 instances.

struct KnownError {
  std::string_view prefix;  // The prefix of the error code.
  CloudError error;
  const char* advice;
};

constexpr const char* check_credentials =
    "Check the credentials and the clock of the leader's host, and run `agentctl cloud add` again";
constexpr const char* check_policy =
    "Allow it in the IAM policy; see docs/guides/cloud-overflow.md";
constexpr const char* check_network = "Correct the setting with `agentctl cloud add`";
constexpr const char* check_image = "Correct overflow.image; each region has its own IDs";
constexpr const char* check_quota = "Raise the account's quota, or lower overflow.max";

// The first match counts. Any other code is a refusal with status 4xx, and unknown with 5xx.
constexpr KnownError known_errors[] = {
    {"RequestLimitExceeded", CloudError::throttled, ""},
    {"RequestResourceCountExceeded", CloudError::throttled, ""},
    {"Throttling", CloudError::throttled, ""},
    {"InsufficientInstanceCapacity", CloudError::no_capacity, ""},
    {"InsufficientHostCapacity", CloudError::no_capacity, ""},
    {"InsufficientCapacity", CloudError::no_capacity, ""},
    {"InsufficientFreeAddressesInSubnet", CloudError::no_capacity, ""},
    {"SpotMaxPriceTooLow", CloudError::no_capacity, ""},
    {"UnfulfillableCapacity", CloudError::no_capacity, ""},
    {"UnsupportedOperation", CloudError::refused, ""},
    {"Unsupported", CloudError::no_capacity, ""},  // The zone does not offer the type.
    // Quotas apply to a family of types, so another type may still work.
    {"VcpuLimitExceeded", CloudError::no_capacity, check_quota},
    {"InstanceLimitExceeded", CloudError::no_capacity, check_quota},
    {"MaxSpotInstanceCountExceeded", CloudError::no_capacity, check_quota},
    {"IdempotentInstanceTerminated", CloudError::terminated, ""},
    {"IdempotentParameterMismatch", CloudError::unknown, ""},  // The token has an instance.
    {"InvalidInstanceID.NotFound", CloudError::unknown, ""},
    {"AuthFailure", CloudError::refused, check_credentials},
    {"SignatureDoesNotMatch", CloudError::refused, check_credentials},
    {"InvalidClientTokenId", CloudError::refused, check_credentials},
    {"RequestExpired", CloudError::refused, check_credentials},
    {"ExpiredToken", CloudError::refused, check_credentials},
    {"UnauthorizedOperation", CloudError::refused, check_policy},
    {"AccessDenied", CloudError::refused, check_policy},
    {"InvalidAMIID", CloudError::refused, check_image},
    {"InvalidSubnet", CloudError::refused, check_network},
    {"InvalidGroup", CloudError::refused, check_network},
};

// A response, parsed.
struct Answer {
  CloudReply reply;
  std::string code;  // The error code; empty after a success or without a response.
  pugi::xml_document document;

  [[nodiscard]] bool is_denied() const {
    return code.starts_with("UnauthorizedOperation") || code.starts_with("AccessDenied");
  }
};

// An error message may quote the request.
std::string without_credentials(std::string text, const Cloud& cloud) {
  for (const char* key : {secret_key, session_token, key_id})
    text = redact(std::move(text), credential(cloud, key));
  return text;
}

void read_error(const Cloud& cloud, const std::string& action, long status, Answer& answer) {
  const pugi::xml_node error = answer.document.select_node("//Error").node();
  answer.code = error.child_value("Code");
  if (answer.code.empty()) {
    answer.reply = {status / 100 == 4 ? CloudError::refused : CloudError::unknown,
                    action + ": " + cloud.endpoint + " answered with HTTP status " +
                        std::to_string(status) + " and not like EC2. Check the endpoint"};
    return;
  }
  std::string message = error.child_value("Message");
  message = message.substr(0, message.find(" Encoded authorization failure"));
  while (message.ends_with('.')) message.pop_back();
  const auto known = std::ranges::find_if(known_errors, [&](const KnownError& candidate) {
    return answer.code.starts_with(candidate.prefix);
  });
  const bool is_known = known != std::end(known_errors);
  const std::string advice = is_known ? known->advice : "";
  answer.reply = {is_known            ? known->error
                  : status / 100 == 4 ? CloudError::refused
                                      : CloudError::unknown,
                  action + ": " + brief(without_credentials(answer.code + ": " + message, cloud)) +
                      (advice.empty() ? "" : ". " + advice)};
}

Answer ask(const Driver::Send& send, const Cloud& cloud, const Parameters& parameters) {
  const std::string& action = parameters.front().second;
  const Response response = send(cloud, parameters);
  Answer answer;
  if (response.status == 0) {
    answer.reply = {response.sent ? CloudError::unknown : CloudError::refused,
                    action + ": no response from " + cloud.endpoint + ": " + response.failure +
                        ". Check that the leader's host can reach it"};
    return answer;
  }
  const bool parsed = answer.document.load_buffer(response.body.data(), response.body.size());
  const bool is_success = parsed && response.status == 200 &&
                          answer.document.document_element().name() == action + "Response";
  if (!is_success) read_error(cloud, action, response.status, answer);
  return answer;
}

CloudInstance::State state_of(std::string_view name) {
  using State = CloudInstance::State;
  if (name == "running") return State::running;
  if (name == "terminated") return State::terminated;
  const bool has_halted = name == "shutting-down" || name == "stopping" || name == "stopped";
  return has_halted ? State::halted : State::pending;
}

void read_instances(const pugi::xml_node& parent, std::vector<CloudInstance>& instances) {
  for (const pugi::xml_node& item : parent.child("instancesSet").children("item")) {
    CloudInstance made{item.child_value("instanceId")};
    if (made.id.empty()) continue;
    const pugi::xml_node state = item.child("instanceState");
    made.state = state_of((state ? state : item.child("currentState")).child_value("name"));
    for (const pugi::xml_node& tag : item.child("tagSet").children("item")) {
      const std::string_view key = tag.child_value("key");
      if (key == owner_tag) made.owner = tag.child_value("value");
      if (key == launch_tag) made.token = tag.child_value("value");
    }
    made.zone = item.child("placement").child_value("availabilityZone");
    for (const char* field : {"privateIpAddress", "ipAddress"}) {
      if (parse_ipv4(item.child_value(field))) made.endpoint = item.child_value(field);
    }
    made.reason = brief(item.child("stateReason").child_value("code"));
    made.lacked_capacity = made.reason == "Server.InsufficientInstanceCapacity";
    instances.push_back(std::move(made));
  }
}

// EC2 gives a spot request this status two minutes before it interrupts the instance.
Answer ask_for_interruptions(const Driver::Send& send, const Cloud& cloud) {
  return ask(send, cloud,
             {{"Action", "DescribeSpotInstanceRequests"},
              {"Filter.1.Name", "status-code"},
              {"Filter.1.Value.1", "marked-for-termination"}});
}

// A failure does not spoil the listing, which will still show the interruption itself.
void mark_interrupted(const Answer& answer, std::vector<CloudInstance>& instances) {
  for (const pugi::xpath_node& item : answer.document.select_nodes(
           "/*/spotInstanceRequestSet/item[status/code='marked-for-termination']")) {
    for (CloudInstance& instance : instances) {
      if (instance.id == item.node().child_value("instanceId")) instance.interrupted = true;
    }
  }
}

// An EBS volume of an image.
struct ImageVolume {
  std::string device, gibibytes;
};

// Without a mapping, each volume would inherit DeleteOnTermination from the image, where it is
// often false. EC2 does not need the size, but some of its imitations do.
Parameters launch_parameters(const LaunchRequest& request,
                             const std::vector<ImageVolume>& volumes) {
  Parameters parameters = {{"Action", "RunInstances"},
                           {"ClientToken", request.token},
                           {"ImageId", request.image},
                           {"InstanceType", request.type},
                           {"MinCount", "1"},
                           {"MaxCount", "1"},
                           {"SubnetId", request.placement},
                           {"SecurityGroupId.1", cloud_setting(request.settings, security_group)},
                           {"InstanceInitiatedShutdownBehavior", "terminate"},
                           {"MetadataOptions.HttpTokens", "required"}};
  const auto add_tags = [&](const std::string& specification, const char* type) {
    parameters.emplace_back(specification + ".ResourceType", type);
    for (int number = 0; const auto& [key, value] : request.tags) {
      const std::string tag = specification + ".Tag." + std::to_string(++number);
      parameters.insert(parameters.end(), {{tag + ".Key", key}, {tag + ".Value", value}});
    }
  };
  add_tags("TagSpecification.1", "instance");
  if (!volumes.empty()) add_tags("TagSpecification.2", "volume");
  for (int number = 0; const ImageVolume& volume : volumes) {
    const std::string mapping = "BlockDeviceMapping." + std::to_string(++number);
    parameters.insert(parameters.end(), {{mapping + ".DeviceName", volume.device},
                                         {mapping + ".Ebs.DeleteOnTermination", "true"}});
    if (!volume.gibibytes.empty())
      parameters.emplace_back(mapping + ".Ebs.VolumeSize", volume.gibibytes);
  }
  if (!request.user_data.empty())
    parameters.emplace_back("UserData", encode_base64(request.user_data.reveal()));
  if (request.spot) parameters.emplace_back("InstanceMarketOptions.MarketType", "spot");
  return parameters;
}

Answer describe_image(const Driver::Send& send, const Cloud& cloud, const std::string& image) {
  return ask(send, cloud, {{"Action", "DescribeImages"}, {"ImageId.1", image}});
}

// Returns the image's EBS volumes. A failure has launched nothing, and proves nothing about an
// earlier call.
std::expected<std::vector<ImageVolume>, CloudReply> find_volumes(const Driver::Send& send,
                                                                 const Cloud& cloud,
                                                                 const std::string& image) {
  Answer answer = describe_image(send, cloud, image);
  if (!answer.reply.ok()) {
    if (answer.reply.error != CloudError::throttled) answer.reply.error = CloudError::refused;
    return std::unexpected(answer.reply);
  }
  const pugi::xml_node found = answer.document.select_node("/*/imagesSet/item").node();
  if (!found) {  // EC2 answers so for a recently deregistered image.
    return std::unexpected(CloudReply{
        CloudError::refused, "DescribeImages: there is no image " + image + ". " + check_image});
  }
  std::vector<ImageVolume> volumes;
  for (const pugi::xpath_node& item : found.select_nodes("blockDeviceMapping/item[ebs]")) {
    volumes.push_back({item.node().child_value("deviceName"),
                       item.node().child("ebs").child_value("volumeSize")});
  }
  return volumes;
}

}  // namespace

CloudReply Driver::verify(const Cloud& cloud, const std::string& owner) {
  CloudReply verified = list(cloud, owner);
  if (!verified.ok()) return verified;
  Parameters query = {{"Action", "DescribeSubnets"}};
  for (const std::string& subnet : cloud.placements) {
    query.emplace_back("SubnetId." + std::to_string(query.size()), subnet);
  }
  const Answer described = ask(send_, cloud, query);
  if (!described.reply.ok()) return described.reply;
  const Answer group = ask(send_, cloud,
                           {{"Action", "DescribeSecurityGroups"},
                            {"GroupId.1", cloud_setting(cloud.settings, security_group)}});
  if (!group.reply.ok()) return group.reply;

  // No image is known yet, so every answer but a denial is good.
  LaunchRequest trial{"dry-run",      "ami-00000000", "t3.micro", cloud.placements.front(),
                      cloud.settings, false,          {},         {{owner_tag, owner}}};
  if (const Answer image = describe_image(send_, cloud, trial.image); image.is_denied())
    return image.reply;
  Parameters dry_run = launch_parameters(trial, {{"/dev/xvda", "8"}});
  dry_run.emplace_back("DryRun", "true");
  const Answer launched = ask(send_, cloud, dry_run);
  if (launched.is_denied() || (launched.code.empty() && !launched.reply.ok()))
    return launched.reply;

  const auto warn = [&](const std::string& text) {
    verified.text += (verified.text.empty() ? "" : "\n") + text;
  };
  if (!credential(cloud, session_token).empty()) {
    warn(
        "these credentials are temporary, and are not renewed. When they expire, no instance can "
        "be launched or terminated; use the access key of an IAM user");
  }
  if (!launched.reply.ok() && launched.code != "DryRunOperation") {
    warn("EC2 does not check the permission to launch without an image (" + launched.code +
         "), so only the first launch will show it");
  }
  // A policy that depends on the tag also denies this for an instance that does not exist.
  if (ask(send_, cloud,
          {{"Action", "TerminateInstances"}, {"InstanceId.1", "i-00000000"}, {"DryRun", "true"}})
          .is_denied()) {
    warn(
        "a dry run of TerminateInstances was denied. That is expected if the IAM "
        "policy limits it to tagged instances; otherwise allow it");
  }
  if (ask_for_interruptions(send_, cloud).is_denied()) {
    warn(
        "DescribeSpotInstanceRequests was denied. Allow it in the IAM policy, or spot instances "
        "will not be drained before an interruption");
  }
  for (const pugi::xpath_node& item : described.document.select_nodes("/*/subnetSet/item")) {
    const pugi::xml_node subnet = item.node();
    if (subnet.child("mapPublicIpOnLaunch").text().as_bool()) continue;
    warn(std::string(subnet.child_value("subnetId")) +
         " assigns no public addresses, so the gateway must be able to reach its private ones");
  }
  return verified;
}

CloudReply Driver::launch(const Cloud& cloud, const LaunchRequest& request) {
  const auto volumes = find_volumes(send_, cloud, request.image);
  if (!volumes) return volumes.error();
  Answer answer = ask(send_, cloud, launch_parameters(request, *volumes));
  if (!answer.reply.ok()) return answer.reply;
  read_instances(answer.document.document_element(), answer.reply.instances);
  if (!answer.reply.instances.empty()) return answer.reply;
  return {CloudError::unknown, "RunInstances: the response names no instance"};
}

CloudReply Driver::list(const Cloud& cloud, const std::string& owner) {
  CloudReply all;
  std::string next;
  bool has_spot = false;
  for (int page = 0; page < pages_max; ++page) {
    Parameters parameters = {{"Action", "DescribeInstances"},
                             {"Filter.1.Name", std::string("tag:") + owner_tag},
                             {"Filter.1.Value.1", owner},
                             {"MaxResults", "1000"}};
    if (!next.empty()) parameters.emplace_back("NextToken", next);
    const Answer answer = ask(send_, cloud, parameters);
    if (!answer.reply.ok()) return answer.reply;
    const pugi::xml_node root = answer.document.document_element();
    for (const pugi::xml_node& reservation : root.child("reservationSet").children("item")) {
      read_instances(reservation, all.instances);
    }
    next = root.child_value("nextToken");
    if (root.select_node("reservationSet/item/instancesSet/item[instanceLifecycle='spot']"))
      has_spot = true;
    if (!next.empty()) continue;
    if (has_spot) mark_interrupted(ask_for_interruptions(send_, cloud), all.instances);
    return all;
  }
  return {CloudError::unknown, "DescribeInstances: the listing does not end"};
}

// One call for each instance, because one unknown ID fails the whole request.
CloudReply Driver::terminate(const Cloud& cloud, const std::string& id) {
  Answer answer = ask(send_, cloud, {{"Action", "TerminateInstances"}, {"InstanceId.1", id}});
  if (answer.reply.ok()) read_instances(answer.document.document_element(), answer.reply.instances);
  return answer.reply;
}

}  // namespace cierzo::ec2
