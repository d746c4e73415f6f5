// The VM settings that a role overrides.
#include <gtest/gtest.h>

#include <algorithm>

#include "resources/desired/expand.hpp"
#include "resources/desired/script_input.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/model/instance.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::role_overrides_test {
namespace {

using Lines = std::vector<std::string>;

const std::map<std::string, std::string> files = {
    {"/key",
     "-----BEGIN OPENSSH PRIVATE KEY-----\n"
     "b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAAXAAAAABcw==\n"
     "-----END OPENSSH PRIVATE KEY-----\n"},
    {"/data", "#cloud-config\n"}};

// A web site with these attributes, and these fields of its balancer.
Read read(const std::string& attributes, const std::string& balancer) {
  return read_manifest("web: {a: {ensure: running" + attributes +
                           ", server: [10.0.0.2, a], database: [10.0.0.3, a],\n" +
                           "balancer: {ip: 10.0.0.1, image: a" + balancer + "}}}\n",
                       "m.yaml", files);
}

Instance instance(const Read& read, const std::string& role) {
  const Type type = read.own_type ? *read.own_type : built_in("web");
  const auto all = expand(read.resource.value(), type);
  const auto found = std::find_if(all.begin(), all.end(), [&](const Instance& candidate) {
    return candidate.roles.front().value == role;
  });
  return *found;
}

TEST(RoleOverrides, FallBackToTheResource) {
  const Read parsed = read(", vm_mem: 2 GiB, vm_ncpu: 2, pool: [node1, node2]",
                           ", vm_mem: 512 MiB, pool: edge, guest_setup: cloud-init, user_data: "
                           "/data, disk_mode: shared, "
                           "on_isolation: ignore");
  EXPECT_EQ(parsed.messages, Lines{});
  const Instance balancer = instance(parsed, "balancer"), server = instance(parsed, "server");
  EXPECT_EQ(balancer.memory_kib, 512U * 1024);
  EXPECT_EQ(balancer.vcpus, 2);
  EXPECT_EQ(balancer.pool, Lines{"edge"});
  EXPECT_EQ(balancer.network, NetworkBy::cloud_init);
  EXPECT_EQ(balancer.cloud_init.user_data, "#cloud-config\n");
  EXPECT_EQ(balancer.disk, Disk::shared);
  EXPECT_EQ(balancer.on_isolation, OnIsolation::ignore);
  EXPECT_EQ(server.memory_kib, 2U * 1024 * 1024);
  EXPECT_EQ(server.pool, (Lines{"node1", "node2"}));
  EXPECT_EQ(server.network, NetworkBy::agent);
  EXPECT_EQ(server.cloud_init, CloudInit{});
  EXPECT_EQ(server.disk, Disk::local);
}

// A resource's setting may apply only to the roles that use it.
TEST(RoleOverrides, SelectTheGuestChannel) {
  const Read balancer_with_ssh =
      read(", ssh_key: /key, ssh_user: admin", ", channel: ssh, guest_setup: image");
  EXPECT_EQ(balancer_with_ssh.messages, Lines{});
  EXPECT_EQ(instance(balancer_with_ssh, "balancer").ssh.user, "admin");
  EXPECT_EQ(instance(balancer_with_ssh, "server").ssh, Ssh{});

  const Read others = read(", channel: ssh, guest_setup: cloud-init, user_data: /data",
                           ", channel: agent, guest_setup: agent");
  EXPECT_EQ(others.messages, Lines{});
  EXPECT_EQ(instance(others, "balancer").ssh, Ssh{});
  EXPECT_EQ(instance(others, "balancer").cloud_init, CloudInit{});
  EXPECT_EQ(instance(others, "server").ssh.user, "root");

  EXPECT_EQ(read(", channel: ssh, guest_setup: cloud-init", ", guest_setup: agent").messages,
            (Lines{"m.yaml:1:28: web.a.balancer.channel: ssh requires `guest_setup: cloud-init` or "
                   "`guest_setup: "
                   "image`, because the guest must get its address without the guest agent"}));
  EXPECT_EQ(read("", ", user_data: /data").messages,
            (Lines{"m.yaml:2:36: web.a.balancer.user_data: requires `guest_setup: cloud-init`"}));
  EXPECT_EQ(read("", ", vm_mem: much").messages,
            (Lines{"m.yaml:2:44: web.a.balancer.vm_mem: must be a size with the unit K, M, G or T "
                   "(powers of 1024), such as 512M or 1.5G, got 'much'"}));
}

// A change of these settings runs no script again.
TEST(RoleOverrides, AreNotScriptInputs) {
  const Read plain = read("", ""),
             own = read("", ", vm_mem: 2 GiB, guest_setup: cloud-init, user_data: /data");
  const Type type = built_in("web");
  const auto input = [&](const Read& read) {
    const auto all = expand(*read.resource, type);
    return script_input(*read.resource, type, all, instance(read, "balancer"),
                        RoleName{"balancer"});
  };
  EXPECT_EQ(input(plain).digest, input(own).digest);
  EXPECT_EQ(input(plain).json, input(own).json);
  EXPECT_EQ(input(plain).environment, input(own).environment);
  EXPECT_EQ(print_attributes(*own.resource, false).at("balancer.vm_mem"), "2 GiB");
  EXPECT_EQ(print_attributes(*own.resource, true).at("balancer.user_data"), "#cloud-config\n");
}

// A role that is declared in several parts has one set of settings.
TEST(RoleOverrides, ApplyToAllPartsOfARole) {
  const Read read = read_manifest(
      "web: {a: {ensure: running, balancer: [10.0.0.1, a], database: [10.0.0.3, a],\n"
      "server: [{ip: 10.0.0.4, image: a, vm_mem: 1 GiB}, {ip: 10.0.0.5, image: a, vm_mem: 2 GiB}]"
      "}}\n",
      "m.yaml");
  EXPECT_EQ(
      read.messages,
      (Lines{"m.yaml:2:76: web.a.server.vm_mem: is set twice; it applies to all VMs of the role"}));
}

// One address with several roles is one VM.
TEST(RoleOverrides, ComeFromTheLastRoleOfASharedVm) {
  const Read read = read_manifest(
      "generic: {a: {ensure: running,\n"
      "front: {ip: 10.0.0.1, image: a, vm_mem: 2 GiB},\n"
      "back: {ip: 10.0.0.1, image: a, vm_mem: 3 GiB}, other: {ip: 10.0.0.2, image: a}}}\n",
      "m.yaml");
  ASSERT_EQ(read.messages.size(), 2U) << "the second warning is about the shared VM";
  EXPECT_EQ(read.messages[1],
            "m.yaml:3:1: warning: generic.a.back.vm_mem: 10.0.0.1 has a different value in the "
            "role front; using the "
            "value of back");
  EXPECT_EQ(instance(read, "front").memory_kib, 3U * 1024 * 1024);
  EXPECT_EQ(instance(read, "other").memory_kib, 1024U * 1024);
}

}  // namespace
}  // namespace cierzo::test::role_overrides_test
