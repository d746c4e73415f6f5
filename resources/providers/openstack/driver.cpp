#include "resources/providers/openstack/driver.hpp"

#include <fmt/core.h>

#include <future>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "resources/common/base64.hpp"
#include "resources/providers/openstack/listing.hpp"
#include "resources/providers/openstack/settings.hpp"

namespace cierzo::openstack {
namespace {

using cloud_http::form_encode;

// A slow preparation must not cut off the one request whose outcome would then be unknown.
constexpr Duration create_limit = std::chrono::seconds(12);
// The API gives up after 9 s, and could not say which service hangs.
constexpr Duration verify_limit = std::chrono::milliseconds(8500);

// ---- Names and IDs

bool is_uuid(const std::string& text) {
  return text.size() == 36 && manifests::consists_of(text, "0123456789abcdef-");
}

// Returns the only object with this ID or name. `setting` is where the administrator has named it.
Json choose(const Session& session, Json::array_t all, const std::string& wanted,
            const std::string& noun, const std::string& setting) {
  for (Json& item : all) {
    if (text_of(item, "id") == wanted) return std::move(item);
  }
  std::erase_if(all, [&](const Json& item) { return text_of(item, "name") != wanted; });
  if (all.size() == 1) return std::move(all.front());
  if (all.empty()) {
    throw Failure{CloudError::refused,
                  fmt::format("the project has no {0} '{1}'. Correct {2}; see `openstack {0} list`",
                              noun, wanted, setting)};
  }
  const std::string ids =
      manifests::join(all, ", ", [](const Json& item) { return text_of(item, "id"); });
  throw Failure{CloudError::refused,
                fmt::format("more than one {} is named '{}'. Give {} one of the IDs {}", noun,
                            wanted, setting, session.quote(ids))};
}

Json find_image(Session& session, const std::string& wanted) {
  Json::array_t found;
  if (!is_uuid(wanted)) {
    // Without `eq:`, Glance would take the start of a name with a colon for an operator.
    found = session.list(glance, "/images?status=active&name=eq:" + form_encode(wanted), "images");
  } else if (auto image = session.request_if_found(glance, "GET", "/images/" + wanted)) {
    found.push_back(std::move(*image));  // A listing would omit hidden and community images.
  }
  Json image = choose(session, std::move(found), wanted, "image", "overflow.image");
  // Nova would create the volumes of this mapping without tags, and may leave them behind.
  const std::string mapping = text_of(image, "block_device_mapping");
  if (mapping.contains("volume") || mapping.contains("snapshot")) {
    throw Failure{CloudError::refused,
                  "the image '" + wanted +
                      "' creates volumes, which could outlast their server. Give overflow.image "
                      "an image without volumes; see `openstack image create --volume`"};
  }
  return image;
}

Json find_flavor(Session& session, const std::string& wanted) {
  return choose(session, session.list(nova, "/flavors?limit=1000", "flavors"), wanted, "flavor",
                "overflow.types");
}

Json find_network(Session& session, const std::string& wanted, const std::string& option) {
  const std::string filter = (is_uuid(wanted) ? "id=" : "name=") + form_encode(wanted);
  return choose(session, session.list(neutron, "/networks?" + filter, "networks"), wanted,
                "network", option + " of `agentctl cloud add`");
}

// Every project has a group named `default`, so a name counts only in our own.
Json find_security_group(Session& session, const std::string& wanted) {
  const std::string filter =
      is_uuid(wanted)
          ? "id=" + wanted
          : "name=" + form_encode(wanted) + "&project_id=" + form_encode(session.login().project);
  return choose(session, session.list(neutron, "/security-groups?" + filter, "security_groups"),
                wanted, "security group", "--security-group of `agentctl cloud add`");
}

// ---- Verification

bool admits_tunnel(const Json& rule) {
  const std::string protocol = text_of(rule, "protocol");
  const Json &first = member(rule, "port_range_min"), &last = member(rule, "port_range_max");
  return text_of(rule, "direction") == "ingress" && text_of(rule, "ethertype") == "IPv4" &&
         text_of(rule, "remote_group_id").empty() &&
         (protocol.empty() || protocol == "udp" || protocol == "17") &&
         (first.is_null() || (first <= tunnel_port && last >= tunnel_port));
}

void verify_networks(Session& session, const Cloud& cloud, std::vector<std::string>& warnings) {
  const std::string floating = cloud_setting(cloud.settings, floating_network);
  if (!floating.empty() &&
      member(find_network(session, floating, "--floating-network"), "router:external") != true) {
    throw Failure{CloudError::refused, "the network '" + floating +
                                           "' has no floating IPs. Correct --floating-network; see "
                                           "`openstack network list --external`"};
  }
  std::string group = cloud_setting(cloud.settings, security_group);
  for (const std::string& name : cloud.placements) {
    const Json network = find_network(session, name, "--network");
    if (items(network, "subnets").empty())
      throw Failure{CloudError::refused, "the network '" + name + "' has no subnet. Create one"};
    if (floating.empty() && member(network, "router:external") != true) {
      warnings.push_back("the gateway must be able to reach the addresses of the network '" + name +
                         "'; if it cannot, add --floating-network");
    }
    if (group.empty() && member(network, "port_security_enabled") == true) group = "default";
  }
  if (group.empty()) return;
  const Json found = find_security_group(session, group);
  if (std::ranges::any_of(items(found, "security_group_rules"), admits_tunnel)) return;
  warnings.push_back(
      fmt::format("the security group '{}' does not allow UDP port {}, which the VPN needs; add a "
                  "rule, or use another --security-group",
                  group, tunnel_port));
}

void verify_zone(Session& session, const std::string& zone) {
  if (zone.empty()) return;
  const Json listed = session.request(nova, "GET", "/os-availability-zone");
  std::vector<std::string> names;
  for (const Json& listed_zone : items(listed, "availabilityZoneInfo"))
    names.push_back(text_of(listed_zone, "zoneName"));
  if (std::ranges::count(names, zone) > 0) return;
  throw Failure{CloudError::refused, "there is no availability zone '" + zone +
                                         "'. Choose --availability-zone from: " +
                                         session.quote(manifests::join(names, ", "))};
}

// ---- Launches

// Creates an object, and returns its ID.
std::string create(Session& session, const Service& service, const std::string& noun,
                   const Json& fields) {
  return id_of(member(session.request(service, "POST", "/" + noun + "s", {{noun, fields}}), noun));
}

// Creates what the server needs, notes it in `made`, and returns the fields of the server. All
// names are resolved first, so that a wrong one creates nothing.
Json prepare_server(Session& session, const LaunchRequest& request,
                    std::vector<CloudAttachment>& made) {
  const std::string owner = mark(owner_tag, value_or(request.tags, owner_tag));
  Json server = {{"name", value_or(request.tags, "Name")},
                 {"tags", Json::array({owner, mark(launch_tag, request.token)})}};
  server["config_drive"] = true;  // A provider network may have no metadata service.
  server["imageRef"] = id_of(find_image(session, request.image));
  server["flavorRef"] = text_of(find_flavor(session, request.type), "id");
  if (!request.user_data.empty()) server["user_data"] = encode_base64(request.user_data.reveal());
  if (const auto zone = cloud_setting(request.settings, availability_zone); !zone.empty())
    server["availability_zone"] = zone;

  Json port = {{"name", port_name_prefix + request.token}, {"description", owner}};
  port["network_id"] = id_of(find_network(session, request.placement, "--network"));
  if (const auto group = cloud_setting(request.settings, security_group); !group.empty())
    port["security_groups"].push_back(id_of(find_security_group(session, group)));
  std::string floating = cloud_setting(request.settings, floating_network);
  if (!floating.empty()) floating = id_of(find_network(session, floating, "--floating-network"));

  session.set_time_limit(cloud_call_limit);  // However long the lookups have taken.
  const std::string port_id = create(session, neutron, "port", port);
  made.push_back({port_kind, port_id});
  server["networks"][0]["port"] = port_id;
  if (!floating.empty()) {
    const std::string id =
        create(session, neutron, "floatingip",
               {{"floating_network_id", floating}, {"port_id", port_id}, {"description", owner}});
    made.push_back({floating_ip_kind, id});
    server["tags"].push_back(mark(floating_tag, "yes"));
  }
  return server;
}

template <class Work>
CloudReply reply_of(Work work) {
  try {
    return work();
  } catch (const Failure& failure) {
    return {failure.error, failure.text};
  }
}

CloudReply delete_object(Session& session, const Service& service, const std::string& path) {
  return reply_of([&] {
    session.request_if_found(service, "DELETE", path);
    return CloudReply{};
  });
}

CloudReply delete_attachment(Session& session, const CloudAttachment& attachment) {
  return delete_object(
      session, neutron,
      (attachment.kind == port_kind ? "/ports/" : "/floatingips/") + attachment.id);
}

}  // namespace

CloudReply Driver::verify(const Cloud& cloud, const std::string& owner) {
  Session session(connector_, cloud);
  session.set_time_limit(verify_limit);
  session.forget_login();
  return reply_of([&] {
    std::vector<std::string> warnings;
    for (const auto& [type, url] : session.login().urls) {
      if (url.starts_with("http://") && cloud.endpoint.starts_with("https://"))
        warnings.push_back("the " + type +
                           " endpoint is not encrypted, so others can read the token");
    }
    // One after the other, these requests would take a slow cloud longer than the limit.
    auto listing =
        std::async([&, own = session]() mutable { return list_owned(own, cloud, owner); });
    auto others = std::async([&, own = session]() mutable {
      verify_zone(own, cloud_setting(cloud.settings, availability_zone));
      own.request(glance, "GET", "/images?limit=1");
    });
    verify_networks(session, cloud, warnings);
    others.get();
    CloudReply verified = listing.get();
    verified.text = manifests::join(warnings, "\n");
    return verified;
  });
}

CloudReply Driver::launch(const Cloud& cloud, const LaunchRequest& request) {
  Session session(connector_, cloud);
  std::vector<CloudAttachment> made;
  bool is_prepared = false;
  CloudReply reply = reply_of([&] {
    const Json server = prepare_server(session, request, made);
    is_prepared = true;
    session.set_time_limit(create_limit);
    const CloudInstance instance{create(session, nova, "server", server),
                                 CloudInstance::State::pending, value_or(request.tags, owner_tag),
                                 request.token};
    return CloudReply{.instances = {instance}};
  });
  if (reply.error == CloudError::unknown && !is_prepared) reply.error = CloudError::refused;
  if (reply.ok() || reply.error == CloudError::unknown) return reply;
  // This frees the quota for the next attempt. The sweep finds whatever remains.
  for (; !made.empty(); made.pop_back()) delete_attachment(session, made.back());
  return reply;
}

CloudReply Driver::list(const Cloud& cloud, const std::string& owner) {
  Session session(connector_, cloud);
  return reply_of([&] { return list_owned(session, cloud, owner); });
}

CloudReply Driver::terminate(const Cloud& cloud, const std::string& id) {
  Session session(connector_, cloud);
  return reply_of([&] {
    // An administrator may have removed the tag in order to keep the server.
    const auto shown = session.request_if_found(nova, "GET", "/servers/" + id);
    const bool is_tagged = shown && !tag_of(member(*shown, "server"), owner_tag).empty();
    return is_tagged ? delete_object(session, nova, "/servers/" + id) : CloudReply{};
  });
}

CloudReply Driver::release(const Cloud& cloud, const CloudAttachment& attachment) {
  Session session(connector_, cloud);
  return delete_attachment(session, attachment);
}

}  // namespace cierzo::openstack
