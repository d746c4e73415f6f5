// Gives the contract test access to one cloud driver, without a cluster.
//
//     cloud_driver PROVIDER ENDPOINT [SETTING=VALUE...]
//
// The credentials come from the environment. Each line of input is a call whose words are separated
// by tabs, and each line of output is its reply in JSON.
#include <fmt/core.h>

#include <fstream>
#include <iostream>
#include <sstream>

#include "manifests/join.hpp"
#include "resources/common/json.hpp"
#include "resources/providers/clouds/providers.hpp"
#include "resources/providers/ec2/driver.hpp"
#include "resources/providers/openstack/driver.hpp"

namespace cierzo {
namespace {

std::vector<std::string> split(const std::string& text, char separator) {
  std::vector<std::string> words;
  std::istringstream in(text);
  for (std::string word; std::getline(in, word, separator);) words.push_back(word);
  return words;
}

Cloud read_cloud(const std::vector<std::string>& arguments) {
  Cloud cloud{"test", arguments.at(0), arguments.at(1)};
  for (std::size_t i = 2; i < arguments.size(); ++i) {
    const auto setting = split(arguments[i], '=');
    cloud.settings[setting.at(0)].push_back(setting.at(1));
  }
  AccountSource source;
  source.variable = [](const std::string& name) {
    const char* value = std::getenv(name.c_str());
    return std::string(value ? value : "");
  };
  source.read = [](const std::string& path) {
    return (std::ostringstream() << std::ifstream(path).rdbuf()).str();
  };
  const CloudProvider& provider = *find_cloud_provider(cloud.provider);
  if (const auto error = provider.read_account(source, cloud))
    throw std::runtime_error(error->text);
  provider.complete(cloud);
  return cloud;
}

CloudReply make_call(CloudDriver& driver, const Cloud& cloud,
                     const std::vector<std::string>& words) {
  const std::string &call = words.at(0), &first = words.at(1);
  if (call == "verify") return driver.verify(cloud, first);
  if (call == "list") return driver.list(cloud, first);
  if (call == "terminate") return driver.terminate(cloud, first);
  if (call == "release") return driver.release(cloud, {first, words.at(2)});
  const std::string& token = words.at(2);  // launch OWNER TOKEN IMAGE TYPE
  return driver.launch(cloud, {token,
                               words.at(3),
                               words.at(4),
                               cloud.placements.front(),
                               cloud.settings,
                               false,
                               "#cloud-config\n",
                               {{"Name", "contract"}, {owner_tag, first}, {launch_tag, token}}});
}

std::string to_json(const CloudReply& reply) {
  const char* errors[] = {"none", "unknown", "refused", "throttled", "no_capacity", "terminated"};
  const char* states[] = {"pending", "running", "halted", "terminated"};
  const auto instance = [&](const CloudInstance& vm) {
    return fmt::format(R"({{"id":"{}","state":"{}","owner":"{}","token":"{}","zone":"{}",)"
                       R"("endpoint":"{}","reason":{},"lacked_capacity":{}}})",
                       vm.id, states[static_cast<int>(vm.state)], vm.owner, vm.token, vm.zone,
                       vm.endpoint, json_string(vm.reason), vm.lacked_capacity);
  };
  const auto attachment = [](const CloudAttachment& attached) {
    return fmt::format(R"({{"kind":"{}","id":"{}","token":"{}","in_use":{}}})", attached.kind,
                       attached.id, attached.token, attached.in_use);
  };
  return fmt::format(R"({{"error":"{}","text":{},"instances":[{}],"attachments":[{}]}})",
                     errors[static_cast<int>(reply.error)], json_string(reply.text),
                     manifests::join(reply.instances, ",", instance),
                     manifests::join(reply.attachments, ",", attachment));
}

}  // namespace
}  // namespace cierzo

int main(int count, char** arguments) {
  using namespace cierzo;
  const Cloud cloud = read_cloud({arguments + 1, arguments + count});
  ec2::Driver amazon;
  openstack::Driver nova;
  const CloudDrivers drivers{{{"ec2", &amazon}, {"openstack", &nova}}};
  for (std::string line; std::getline(std::cin, line);) {
    std::cout << to_json(make_call(*drivers.providers.at(cloud.provider), cloud, split(line, '\t')))
              << std::endl;
  }
}
