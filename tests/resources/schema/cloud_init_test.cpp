// The cloud-init and SSH attributes of a manifest, and the files of a seed.
// tests/types/test_cloud.py tests them with the real cloud-init.
#include "resources/guest/nocloud_seed.hpp"

#include <gtest/gtest.h>

#include "resources/desired/desired.hpp"
#include "resources/desired/expand.hpp"
#include "resources/model/network/network.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/schema/export/validation.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::cloud_init_test {
namespace {

using Lines = std::vector<std::string>;

// The limits exist because this data is sent with every VM start.
TEST(Seed, UserDataAndKeysHaveSizeLimits) {
  const std::string manifest =
      "web:\n  a:\n    ensure: running\n    guest_setup: cloud-init\n    user_data: /long\n"
      "    ssh_authorized_keys: /many\n    balancer: [10.0.0.1, a]\n    server: [10.0.0.2, a]\n"
      "    database: [10.0.0.3, a]\n";
  std::string keys;
  for (int i = 0; i < 65; ++i) keys += "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= one\n";
  const Read read = read_manifest(
      manifest, "m.yaml", {{"/long", "#!/bin/sh\n" + std::string(65536, '#')}, {"/many", keys}});
  EXPECT_EQ(read.messages,
            (Lines{"/many:65:1: web.a.ssh_authorized_keys: at most 64 keys are allowed",
                   "m.yaml:5:16: web.a.user_data: /long: larger than 64 KiB; use "
                   "`#include` to load the rest"}));
}

TEST(Seed, AcceptsEveryUserDataFormat) {
  const std::string manifest =
      "web:\n  a:\n    ensure: running\n    guest_setup: cloud-init\n    user_data: /data\n"
      "    balancer: [10.0.0.1, a]\n    server: [10.0.0.2, a]\n    database: [10.0.0.3, a]\n";
  for (const std::string form : {"## template: jinja\n#cloud-config\n", "MIME-Version: 1.0\n",
                                 "\n #Cloud-Config\n", "content-type: text/x\n"}) {
    const Read read = read_manifest(manifest, "m.yaml", {{"/data", form}});
    EXPECT_EQ(read.messages, Lines{});
    ASSERT_TRUE(read.resource);
    EXPECT_EQ(expand(*read.resource, built_in("web")).front().cloud_init.user_data, form);
  }
}

Lines messages_for_user_data(const std::string& text, const std::string& attributes = {}) {
  const std::string manifest =
      "web:\n  a:\n    ensure: running\n    guest_setup: cloud-init\n    user_data: /data\n"
      "    balancer: [10.0.0.1, a]\n    server: [10.0.0.2, a]\n    database: [10.0.0.3, a]\n";
  return read_manifest(manifest + attributes, "m.yaml", {{"/data", text}}).messages;
}

Lines messages_for_cloud_config(const std::string& text) {
  return messages_for_user_data("#cloud-config" + text);
}

TEST(Seed, UserDataThatIsRefusedGetsTheTrueCause) {
  EXPECT_EQ(messages_for_user_data("\x1f\x8b\x08"),
            Lines{"/data:1:2: web.a.user_data: invalid UTF-8: save the file as UTF-8; it cannot be "
                  "compressed"});
  EXPECT_EQ(messages_for_user_data("\n#Cloud-Config\n- nginx\n"),
            Lines{"/data:3:1: web.a.user_data: cloud-init would ignore this file: it must have "
                  "'key: value' lines"});
}

TEST(Seed, OtherFormatsThanCloudConfigMustBeginAtTheFirstByte) {
  for (const std::string form :
       {"#!/bin/sh", "## template: jinja", "MIME-Version: 1.0", "#cloud-boothook"})
    EXPECT_EQ(messages_for_user_data("\n" + form + "\n").size(), 1U) << form;
}

TEST(Seed, AnotherMtuMakesNoGuestBootTwice) {
  GuestInterface interface { {}, Addressing::dhcp };
  const auto before = seed_files(Instance{}, {interface}, "disk");
  interface.mtu = 9000;
  EXPECT_EQ(seed_files(Instance{}, {interface}, "disk").at("vendor-data"),
            before.at("vendor-data"));
}

TEST(Seed, AMisspelledKeyOfACloudConfigIsAWarning) {
  EXPECT_EQ(messages_for_cloud_config("\npackage: [a]\nuser: a\nrunCmd: [a]\nmy_anchors: 1\n"),
            (Lines{"/data:2:1: warning: web.a.user_data: cloud-init ignores 'package'; did you "
                   "mean 'packages'?",
                   "/data:4:1: warning: web.a.user_data: cloud-init ignores 'runCmd'; did you mean "
                   "'runcmd'?"}));
}

TEST(Seed, YamlThatCloudInitCannotReadIsRefused) {
  for (const auto& [text, cause] : std::map<std::string, std::string>{
           {"packages: [git]\n\t\nruncmd: [ls]\n", "tab in indentation: indent with spaces"},
           {"packages:\tgit\n", "tab before a value: use a space"},
           {"runcmd:\n  - [wget, http://x/a?b=1]\n", "'?' in brackets: quote the value"},
           {"runcmd: [ls]\n---\n", "second document"}}) {
    const Lines messages = messages_for_user_data("#cloud-config\n" + text);
    ASSERT_EQ(messages.size(), 1U) << text;
    EXPECT_TRUE(messages[0].contains("would ignore this file: " + cause)) << messages[0];
  }
  EXPECT_EQ(messages_for_user_data(
                "#cloud-config\nruncmd:\n  - wget http://x/a?b\n  - |\n    a\n    \tb\n"),
            Lines{});
}

TEST(Seed, KeysThatWouldReachNoUserAreAWarning) {
  const std::string keys =
      "    ssh_authorized_keys: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= ana\n";
  EXPECT_EQ(messages_for_user_data("#cloud-config\nusers: [{name: ana}]\n", keys),
            Lines{"/data:2:8: warning: web.a.user_data: without `- default` in `users`, no user "
                  "gets the manifest's ssh_authorized_keys"});
  EXPECT_EQ(messages_for_user_data("#cloud-config\nusers: [default, {name: ana}]\n", keys),
            Lines{});
  EXPECT_EQ(messages_for_user_data("#cloud-config\nusers: [{name: ana}]\n"), Lines{});
}

TEST(Seed, ThePlanNamesTheVmsThatKeepTheirKeysAndUserData) {
  const auto with = [](const std::string& key, const std::string& command,
                       const std::string& image) {
    const Read read = read_manifest(
        "generic:\n  a: {ensure: running, guest_setup: cloud-init, user_data: /data,\n"
        "      ssh_authorized_keys: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= " +
            key + ", vm: [10.0.0.1, " + image + "]}\n",
        "m.yaml", {{"/data", "#!/bin/sh\n" + command}});
    return make_desired(std::make_shared<Resource>(read.resource.value()),
                        std::make_shared<Type>(read.own_type.value()));
  };
  const DesiredResource before = with("old", "old", "a");
  EXPECT_EQ(difference(&before, with("new", "old", "a")).effects,
            Lines{"VMs that keep their old SSH keys, removed ones too, until you edit "
                  "authorized_keys in the guest: a-vm-1"});
  EXPECT_EQ(difference(&before, with("old", "new", "a")).effects,
            Lines{"VMs that run only `bootcmd` and the added sections of the new user_data, at "
                  "their next start (the rest needs a new disk or `cloud-init clean`): a-vm-1"});
  EXPECT_EQ(difference(&before, with("new", "new", "b")).effects,
            difference(&before, with("old", "old", "b")).effects);
}

TEST(Seed, ACloudConfigThatIsNotYamlIsRefusedWithoutQuotingItsSecrets) {
  for (const char* text :
       {"\npackages: [nginx\n", "\nusers:\n\t- name: a\n", "\nruncmd:\n  - echo a: b: c\n",
        "\npassword: 'hunter2\n", "\npassword: !hunter2\n", "\npassword: *hunter2\n",
        "\nhostname: a\nhunter2\n", "\n- hunter2\n", "\nhunter2\n", "\na: 1\n---\nb: 2\n"}) {
    const Lines messages = messages_for_cloud_config(text);
    ASSERT_EQ(messages.size(), 1U) << text;
    EXPECT_TRUE(messages[0].starts_with("/data:")) << messages[0];
    EXPECT_TRUE(messages[0].contains("cloud-init would ignore this file")) << messages[0];
    EXPECT_FALSE(messages[0].contains("hunter2")) << messages[0];
  }
}

TEST(Seed, AStoredResourceWithABrokenCloudConfigStaysValid) {
  Read read = read_manifest(
      "web:\n  a:\n    ensure: running\n    guest_setup: cloud-init\n"
      "    balancer: [10.0.0.1, a]\n    server: [10.0.0.2, a]\n    database: [10.0.0.3, a]\n",
      "m.yaml", {});
  ASSERT_TRUE(read.resource);
  read.resource->cloud_init.user_data = "#cloud-config\npackages: [nginx\n";
  EXPECT_EQ(find_record_errors(*read.resource, built_in("web")), Lines{});
}

TEST(Seed, ACloudConfigMayUseAllOfYaml) {
  for (const char* text :
       {"", "\r\nhostname: a\r\n",
        "\n---\nwrite_files:\n- content: !!binary aGk=\n  permissions: 0644\n",
        "\nbase: &b {a: 1}\nother: {<<: *b}\n", "-archive\n- type: text/cloud-config\n"})
    EXPECT_EQ(messages_for_cloud_config(text), Lines{}) << text;
  EXPECT_EQ(messages_for_cloud_config("\nruncmd: [a]\nruncmd: [b]\n"),
            Lines{"/data:3:1: warning: web.a.user_data: 'runcmd': duplicate key, first on line 2; "
                  "cloud-init uses only the last one"});
}

TEST(Seed, AMissingNetworkIsReported) {
  EXPECT_EQ(describe_missing_network("10.9.0.1"),
            "no network of this host contains 10.9.0.1; see: agentctl network list");
}

Instance server() {
  Instance instance;
  instance.name.value = "shop-server-1";
  instance.address = "10.77.1.11";
  instance.mac = "52:54:00:4d:01:0b";
  instance.network = NetworkBy::cloud_init;
  return instance;
}

TEST(Seed, SetsTheHostNameAndMatchesTheInterfaceByMac) {
  const std::vector<NetworkConfig> networks{
      {"lan", "10.77.0.0/16", "br0", "10.77.0.1", {"10.77.0.2", "10.77.0.3"}}};
  const auto files =
      seed_files(server(), guest_interfaces(interfaces_of(server()), networks), "shop-server-1-5f");
  EXPECT_EQ(files.at("meta-data"),
            "instance-id: \"shop-server-1-5f\"\nlocal-hostname: \"shop-server-1\"\n");
  EXPECT_EQ(files.at("network-config"), R"(version: 2
ethernets:
  eth0:
    match: {macaddress: "52:54:00:4d:01:0b"}
    set-name: eth0
    addresses: ["10.77.1.11/16"]
    routes: [{to: 0.0.0.0/0, via: "10.77.0.1"}]
    nameservers: {addresses: ["10.77.0.2", "10.77.0.3"]}
)");
  EXPECT_EQ(files.at("user-data"), "#cloud-config\n{}\n");
}

TEST(Seed, OmitsAMissingGatewayAndNameServers) {
  const std::string text =
      seed_files(server(), guest_interfaces(interfaces_of(server()), {}), "x").at("network-config");
  EXPECT_EQ(text.find("routes"), text.npos);
  EXPECT_EQ(text.find("nameservers"), text.npos);
}

// User data cannot override the host's settings, and a key cannot inject another key.
TEST(Seed, PassesUserDataAndKeysUnchanged) {
  Instance instance = server();
  instance.cloud_init.user_data = "#!/bin/sh\necho \"$HOME\" 'x' \\\n";
  instance.cloud_init.ssh_keys = {"ssh-ed25519 AAAA one \"two\"", "command=\"a\" ssh-rsa AAAA"};
  const auto files = seed_files(instance, {}, "x");
  EXPECT_EQ(files.at("user-data"), instance.cloud_init.user_data);
  EXPECT_NE(
      files.at("meta-data")
          .find(R"(public-keys: ["ssh-ed25519 AAAA one \"two\"", "command=\"a\" ssh-rsa AAAA"])"),
      std::string::npos)
      << files.at("meta-data");
}

// ---- channel: ssh

const std::string open_key =
    "-----BEGIN OPENSSH PRIVATE KEY-----\n"
    "b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAAXAAAAABcw==\n"
    "-----END OPENSSH PRIVATE KEY-----\n";

Read read_with(const std::string& attributes) {
  return read_manifest(
      "web: {a: {ensure: running, balancer: [10.0.0.1, a], server: [10.0.0.2, a], "
      "database: [10.0.0.3, a],\n" +
          attributes + "}}\n",
      "m.yaml",
      {{"/key", open_key},
       {"/closed", "-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXktdjEAAAAACmFlczI1\n"}});
}

TEST(Ssh, RequiresAnAddressAndAKey) {
  const Read plain = read_with("channel: ssh, guest_setup: cloud-init");
  EXPECT_EQ(plain.messages, Lines{});
  ASSERT_TRUE(plain.resource);
  const Instance instance = expand(*plain.resource, built_in("web")).front();
  EXPECT_EQ(instance.ssh, (Ssh{"root", ""}));
  EXPECT_EQ(instance.spec.access, GuestAccess::ssh);
  EXPECT_EQ(instance.spec.settings.at("ssh_user"), "root");

  const Read own = read_with("channel: ssh, guest_setup: image, ssh_user: admin, ssh_key: /key");
  EXPECT_EQ(own.messages, Lines{});
  ASSERT_TRUE(own.resource);
  EXPECT_EQ(own.resource->ssh, (Ssh{"admin", open_key}));

  EXPECT_EQ(
      read_with("channel: ssh").messages,
      (Lines{"m.yaml:2:1: web.a.channel: ssh requires `guest_setup: cloud-init` or `guest_setup: "
             "image`, because the guest must get its address without the guest agent"}));
  EXPECT_EQ(read_with("channel: ssh, guest_setup: image").messages,
            (Lines{"m.yaml:2:1: web.a.channel: ssh with `guest_setup: image` requires `ssh_key`, "
                   "because no key can be installed in the guest"}));
  EXPECT_EQ(read_with("ssh_user: admin").messages,
            (Lines{"m.yaml:2:1: web.a.ssh_user: requires `channel: ssh`"}));
  EXPECT_EQ(read_with("channel: ssh, guest_setup: cloud-init, ssh_user: -oProxyCommand=x").messages,
            (Lines{"m.yaml:2:50: web.a.ssh_user: must be a valid user name, got "
                   "'-oProxyCommand=x'"}));
}

// The value may be the key itself instead of its path.
TEST(Ssh, MessagesNeverQuoteTheKey) {
  const std::string manifest = "channel: ssh, guest_setup: image, ssh_key: ";
  EXPECT_EQ(read_with(manifest + "'MIIEpAIBA'").messages,
            (Lines{"m.yaml:2:44: web.a.ssh_key: must be the path of a file: no such file"}));
  EXPECT_EQ(read_with(manifest + "/closed").messages,
            (Lines{"m.yaml:2:44: web.a.ssh_key: /closed: must be an OpenSSH private key without a "
                   "passphrase; create one with `ssh-keygen -t ed25519`"}));
}

TEST(Ssh, TheSeedAuthorizesTheHostKey) {
  Instance instance = server();
  instance.access = GuestAccess::ssh;
  instance.ssh.user = "root";
  const std::string key = "ssh-ed25519 AAAA host's";
  auto files = seed_files(instance, {}, "x", key);
  EXPECT_EQ(files.at("vendor-data").rfind("#cloud-boothook\n#!/bin/sh\n", 0), 0U);
  EXPECT_NE(files.at("vendor-data").find("\nkey='ssh-ed25519 AAAA host'\\''s'\n"),
            std::string::npos)
      << files.at("vendor-data");
  EXPECT_EQ(files.at("vendor-data").find("qemu"), std::string::npos);
  EXPECT_EQ(files.at("meta-data").find("public-keys"), std::string::npos);
  instance.ssh.user = "debian";
  files = seed_files(instance, {}, "x", key);
  EXPECT_NE(files.at("meta-data").find("public-keys: [\"ssh-ed25519 AAAA host's\"]"),
            std::string::npos);
  EXPECT_NE(files.at("vendor-data").find("\nuser='debian'\n"), std::string::npos);
}

}  // namespace
}  // namespace cierzo::test::cloud_init_test
