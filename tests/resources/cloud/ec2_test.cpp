// What the EC2 driver concludes from responses that the emulator of `tests/run cloud` never gives.
#include <gtest/gtest.h>

#include <deque>

#include "resources/cloud/lifecycle.hpp"
#include "resources/cloud/user_data.hpp"
#include "resources/providers/ec2/driver.hpp"

namespace cierzo::ec2::ec2_test {
namespace {

using State = CloudInstance::State;

Response error(long status, const std::string& code, const std::string& message = "text") {
  return {status, "<?xml version=\"1.0\"?><Response><Errors><Error><Code>" + code +
                      "</Code><Message>" + message + "</Message></Error></Errors></Response>"};
}

Response page(const std::string& instances, const std::string& next = {}) {
  return {200,
          "<DescribeInstancesResponse xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15/\">"
          "<reservationSet><item><instancesSet>" +
              instances +
              "</instancesSet></item></reservationSet>"
              "<nextToken>" +
              next + "</nextToken></DescribeInstancesResponse>"};
}

std::string item(const std::string& id, const std::string& state, const std::string& more = {}) {
  return "<item><instanceId>" + id + "</instanceId><instanceState><name>" + state +
         "</name></instanceState>" + more + "</item>";
}

Response image(const std::string& mappings) {
  return {200, "<DescribeImagesResponse><imagesSet><item><blockDeviceMapping>" + mappings +
                   "</blockDeviceMapping></item></imagesSet></DescribeImagesResponse>"};
}

class Ec2Driver : public testing::Test {
 protected:
  Ec2Driver() {
    cloud.credentials = {{"access_key_id", "AKIAKEY"}, {"secret_access_key", "the-secret"}};
  }

  CloudReply launch(Response response) {
    responses = {image(""), std::move(response)};
    return driver.launch(cloud, {});
  }

  Cloud cloud;
  std::deque<Response> responses;
  std::vector<Parameters> requests;
  Driver driver{[this](const Cloud&, const Parameters& parameters) {
    requests.push_back(parameters);
    Response next = responses.at(0);
    responses.pop_front();
    return next;
  }};
};

TEST_F(Ec2Driver, TemporaryCredentialsGetAWarning) {
  cloud.placements.push_back("subnet-a");
  const auto warnings = [&] {
    responses = {page(""),
                 Response{200, "<DescribeSubnetsResponse/>"},
                 Response{200, "<DescribeSecurityGroupsResponse/>"},
                 error(400, "InvalidAMIID.NotFound"),
                 error(412, "DryRunOperation"),
                 error(412, "DryRunOperation"),
                 Response{200, "<DescribeSpotInstanceRequestsResponse/>"}};
    return driver.verify(cloud, "owner").text;
  };
  EXPECT_EQ(warnings(), "");
  cloud.credentials = {{"access_key_id", "ASIAKEY"},
                       {"secret_access_key", "the-secret"},
                       {"session_token", "the-token"}};
  EXPECT_TRUE(warnings().starts_with("these credentials are temporary"));
}

TEST_F(Ec2Driver, OnlyACertainRefusalSaysThatNothingWasLaunched) {
  EXPECT_EQ(launch({0, {}, "connection refused", false}).error, CloudError::refused);
  EXPECT_EQ(launch(error(400, "InvalidParameterValue")).error, CloudError::refused);
  EXPECT_EQ(launch({0, {}, "timeout", true}).error, CloudError::unknown);
  EXPECT_EQ(launch(error(500, "InternalError")).error, CloudError::unknown);
  EXPECT_EQ(launch(error(400, "IdempotentParameterMismatch")).error, CloudError::unknown);
  EXPECT_EQ(launch({502, "<html>Bad gateway</html>"}).error, CloudError::unknown);
  EXPECT_EQ(launch({200, "<RunInstancesResponse><instancesSet>"}).error, CloudError::unknown);
  EXPECT_EQ(launch({200, "<RunInstancesResponse/>"}).error, CloudError::unknown);
}

TEST_F(Ec2Driver, EachVolumeOfTheImageIsTaggedAndEndsWithTheInstance) {
  const std::string kept = "<ebs><deleteOnTermination>false</deleteOnTermination></ebs></item>";
  responses = {image("<item><deviceName>/dev/sda1</deviceName>" + kept +
                     "<item><deviceName>/dev/sdb</deviceName><virtualName>ephemeral0</virtualName>"
                     "</item><item><deviceName>/dev/sdf</deviceName>" +
                     kept),
               error(500, "InternalError")};
  LaunchRequest request;
  request.tags = {{owner_tag, "us"}};
  (void)driver.launch(cloud, request);
  std::string sent;
  for (const auto& [name, value] : requests.back()) {
    if (name.starts_with("BlockDevice") || name.starts_with("TagSpecification.2"))
      sent += name + "=" + value + "\n";
  }
  EXPECT_EQ(sent, R"(TagSpecification.2.ResourceType=volume
TagSpecification.2.Tag.1.Key=cierzo:cluster
TagSpecification.2.Tag.1.Value=us
BlockDeviceMapping.1.DeviceName=/dev/sda1
BlockDeviceMapping.1.Ebs.DeleteOnTermination=true
BlockDeviceMapping.2.DeviceName=/dev/sdf
BlockDeviceMapping.2.Ebs.DeleteOnTermination=true
)");
}

TEST_F(Ec2Driver, NothingIsLaunchedWhileTheVolumesOfTheImageAreUnknown) {
  for (const Response& response : {error(403, "UnauthorizedOperation"), error(500, "InternalError"),
                                   Response{200, "<DescribeImagesResponse/>"}}) {
    responses = {response};
    const CloudReply reply = driver.launch(cloud, {});
    EXPECT_EQ(reply.error, CloudError::refused);
    EXPECT_TRUE(reply.text.starts_with("DescribeImages: ")) << reply.text;
  }
  EXPECT_EQ(requests.size(), 3U);
}

TEST_F(Ec2Driver, AListingMarksOnlyTheAnnouncedInterruptions) {
  const std::string spot = "<instanceLifecycle>spot</instanceLifecycle>";
  const Response listing = page(item("i-1", "running", spot) + item("i-2", "running", spot));
  responses = {listing,
               {200,
                "<DescribeSpotInstanceRequestsResponse><spotInstanceRequestSet>"
                "<item><status><code>fulfilled</code></status><instanceId>i-1</instanceId></item>"
                "<item><status><code>marked-for-termination</code></status>"
                "<instanceId>i-2</instanceId></item>"
                "</spotInstanceRequestSet></DescribeSpotInstanceRequestsResponse>"}};
  const CloudReply reply = driver.list(cloud, "owner");
  EXPECT_FALSE(reply.instances.at(0).interrupted);
  EXPECT_TRUE(reply.instances.at(1).interrupted);

  responses = {listing, error(403, "UnauthorizedOperation")};
  EXPECT_TRUE(driver.list(cloud, "owner").ok());
}

TEST_F(Ec2Driver, CapacityThrottlingAndATerminatedTokenAreRecognized) {
  EXPECT_EQ(launch(error(500, "InsufficientInstanceCapacity")).error, CloudError::no_capacity);
  EXPECT_EQ(launch(error(400, "Unsupported")).error, CloudError::no_capacity);
  EXPECT_EQ(launch(error(503, "RequestLimitExceeded")).error, CloudError::throttled);
  EXPECT_EQ(launch(error(400, "IdempotentInstanceTerminated")).error, CloudError::terminated);
}

TEST_F(Ec2Driver, LackOfCapacityAfterAnAcceptedLaunchTriesTheNextTypeAtOnce) {
  cloud.placements = {"subnet-a"};
  LaunchOrder order;
  order.overflow.types = {"large", "medium", "small"};
  LaunchHistory history;
  const auto type_after = [&](const std::string& state, const std::string& reason) {
    CloudLaunch accepted;
    accepted.id = "i-1";
    responses = {
        page(item("i-1", state, "<stateReason><code>" + reason + "</code></stateReason>"))};
    LaunchProgress progress;
    const LaunchUpdate update =
        apply_cloud_listing(accepted, driver.list(cloud, "owner"), progress, Time{}, 1);
    note_launch_end(history, update, order.overflow.types.size(), "subnet", false, Time{});
    return make_launch(order, cloud, {}, history, {}, LaunchMode::idempotent).request.type;
  };
  EXPECT_EQ(type_after("shutting-down", "Server.InsufficientInstanceCapacity"), "medium");
  EXPECT_EQ(type_after("terminated", "Server.InsufficientInstanceCapacity"), "small");
  EXPECT_EQ(type_after("terminated", "Server.SpotInstanceTermination"), "large");
  EXPECT_EQ(history.retry_at, Time{});
}

TEST_F(Ec2Driver, NotFoundIsNoProofOfATermination) {
  responses = {error(400, "InvalidInstanceID.NotFound")};
  EXPECT_EQ(driver.terminate(cloud, "i-1").error, CloudError::unknown);
}

TEST_F(Ec2Driver, AnErrorThatQuotesTheCredentialsDoesNotPassThemOn) {
  const std::string text = launch(error(401, "AuthFailure", "AKIAKEY:the-secret is wrong")).text;
  EXPECT_EQ(text.find("AKIAKEY"), text.npos) << text;
  EXPECT_EQ(text.find("the-secret"), text.npos) << text;
}

TEST_F(Ec2Driver, AListingIsCompleteOrFails) {
  const std::string addresses = "<privateIpAddress>10.0.0.5</privateIpAddress>";
  responses = {page(item("i-1", "running", addresses + "<ipAddress>192.0.2.1</ipAddress>"), "more"),
               page(item("i-2", "running", addresses) + item("i-3", "stopped"))};
  const CloudReply all = driver.list(cloud, "owner");
  ASSERT_EQ(all.instances.size(), 3U);
  EXPECT_EQ(all.instances[0].endpoint, "192.0.2.1");
  EXPECT_EQ(all.instances[1].endpoint, "10.0.0.5");
  EXPECT_EQ(all.instances[2].state, State::halted);
  EXPECT_EQ(requests.back().back(), (std::pair<std::string, std::string>{"NextToken", "more"}));

  responses = {page(item("i-1", "running"), "more"), error(500, "InternalError")};
  EXPECT_FALSE(driver.list(cloud, "owner").ok());
  responses = {{200, "<html>Please log in</html>"}};
  EXPECT_FALSE(driver.list(cloud, "owner").ok());
}

TEST(CloudUserData, TheLargestThatAManifestMayHaveFitsIntoTheLimit) {
  GuestSettings guest{{std::string(63, 'n')},
                      std::string(32, 't'),
                      "192.168.100.100",
                      std::vector<std::string>(16, "192.168.100.100/24"),
                      std::string(44, 'k'),
                      std::string(44, 'g'),
                      "root",
                      std::string(100, 's'),
                      cloud_timeout_default,
                      {}};
  guest.is_bound_to_id = true;
  guest.own.user_data = std::string(own_user_data_max, '#');
  EXPECT_LE(cloud_user_data(guest).size(), cloud_user_data_max);
}

TEST(CloudLifecycle, AnInstanceThatTheCloudHasForgottenIsCutOffBeforeItCountsAsTerminated) {
  CloudLaunch launch;
  launch.id = "i-1";
  launch.phase = LaunchPhase::launched;
  LaunchProgress progress;
  const auto phase_after = [&](Duration time) {
    launch = apply_cloud_listing(launch, {}, progress, time, 1).launch;
    return launch.phase;
  };
  constexpr Duration second = std::chrono::seconds(1);
  EXPECT_EQ(phase_after(second), LaunchPhase::launched);
  EXPECT_EQ(phase_after(listing_delay_max), LaunchPhase::launched);
  EXPECT_EQ(phase_after(listing_delay_max + second), LaunchPhase::terminating);
  EXPECT_EQ(phase_after(2 * listing_delay_max), LaunchPhase::terminating);
  EXPECT_EQ(phase_after(2 * listing_delay_max + second), LaunchPhase::terminated);
}

TEST(CloudLifecycle, ARefusalDoesNotSpeakForAnEarlierLeadersCall) {
  const CloudReply refusal{CloudError::refused, "denied"};
  LaunchProgress inherited, own;
  own.may_exist = false;
  EXPECT_EQ(apply_launch_reply({}, refusal, inherited, 1).launch.phase, LaunchPhase::requested);
  EXPECT_EQ(apply_launch_reply({}, refusal, own, 1).launch.phase, LaunchPhase::terminated);
}

TEST(CloudLifecycle, ASecondInstanceOfOneTokenIsAnOrphan) {
  CloudLaunch launch;
  launch.request.token = "token";
  const std::vector<CloudInstance> listed = {{"i-1", State::running, "us", "token"},
                                             {"i-2", State::running, "us", "token"}};
  EXPECT_TRUE(find_orphans(listed, "us", {{{"a"}, launch}}).empty());
  launch.id = "i-1";
  const auto orphans = find_orphans(listed, "us", {{{"a"}, launch}});
  ASSERT_EQ(orphans.size(), 1U);
  EXPECT_EQ(orphans[0].id, "i-2");
}

}  // namespace
}  // namespace cierzo::ec2::ec2_test
