#include "agent/api/access/compromise.hpp"

#include "agent/cluster/join_tokens.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "manifests/join.hpp"
#include "resources/model/attribute_table.hpp"

namespace cierzo::api {
namespace {

std::vector<std::string> list_resource_secrets(const DesiredResource& desired) {
  std::set<std::string> names;
  for (const auto& [name, value] : print_attributes(*desired.resource, true)) {
    if (!value.empty()) names.insert(name);
  }
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    if (attribute.secret && !attribute.print(*desired.resource).empty())
      names.emplace(attribute.name);
  }
  for (const RoleType& role : desired.type->roles) {
    for (const auto& [output, is_secret] : role.outputs) {
      if (is_secret) names.insert(role.name.value + "." + output);
    }
  }
  return {names.begin(), names.end()};
}

}  // namespace

std::vector<election::CatalogChange> revoke_all_access(const Call& call) {
  std::vector<election::CatalogChange> changes{{login_epoch_key, call.host.random_id()}};
  for (const std::string& prefix : {std::string(api_token_prefix), invitation_key("")}) {
    for (const CatalogEntry& entry : entries_under(call.cluster.committed(), prefix))
      changes.push_back({entry.key, std::nullopt});
  }
  return changes;
}

std::vector<std::string> describe_exposed_secrets(const Call& call, const Leader& leader,
                                                  const std::string& host) {
  std::vector<std::string> exposed;
  const auto add = [&](const std::string& what, const std::string& remedy) {
    exposed.push_back("exposed: " + what + "; " + remedy);
  };
  for (const auto& [name, repository] : leader.backups().records().repositories) {
    add("the password and the login of backup repository " + name,
        "change the login, and create a new repository, because a new password keeps the master "
        "key");
  }
  for (const auto& [name, cloud] : leader.clouds().clouds)
    add("the credentials of cloud " + name + " and its gateway's key",
        "remove it, and add it with new credentials");
  for (const CatalogEntry& entry : entries_under(call.cluster.committed(), notify_target_prefix))
    add("the URL and the login of notification target " + entry.name, "replace them");
  for (const auto& [name, desired] : leader.desired().declared()) {
    if (const auto secrets = list_resource_secrets(desired); !secrets.empty())
      add(manifests::join(secrets, ", ") + " of " + name.value, "give each a new value");
  }
  for (const auto& deletion : leader.cluster().deletions)
    add("the secrets of the deleted resource " + deletion->resource.name.value,
        "replace them if you undelete it");
  add("the disks, replicas and images on " + host, "replace the secrets inside those guests");
  add("the accounts, SSH keys and TLS key of " + host +
          ", and its logins to fence devices, Ceph and file servers",
      "replace them wherever they are accepted");
  return exposed;
}

}  // namespace cierzo::api
