// Stored resources as manifests (`agentctl get`), hidden secrets, the check of --keep-disks, and
// the thesis' older attributes.
#include <gtest/gtest.h>

#include <fstream>
#include <iterator>

#include "manifests/join.hpp"
#include "manifests/print.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/desired/stateful_changes.hpp"
#include "resources/schema/export/declaration.hpp"
#include "tests/resources/read.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::test::export_test {
namespace {

using Lines = std::vector<std::string>;

const std::map<std::string, std::string> files = {
    {"/user-data", "#cloud-config\npassword: hunter2\n"},
    {"/key",
     "-----BEGIN OPENSSH PRIVATE KEY-----\n"
     "b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAAXAAAAABcw==\n"
     "-----END OPENSSH PRIVATE KEY-----\nhunter2\n"},
    {"/plain.xml", "<domain>\n  <name><%= vm[:name] %></name>\n</domain>\n"},
    {"/vnc.xml", "<domain><devices><graphics type='vnc' passwd = \"hunter2\"/></devices></domain>"},
    {"/ip.yaml", "--- \n:head: 10.0.0.10\n:compute:\n- 10.0.0.11\n- 10.0.0.13\n"},
    {"/img.yaml", ":head: \"/var/tmp/a.img\"\n:compute:\n- /var/tmp/b.img\n- /var/tmp/c.img\n"},
    {"/head-only.yaml", "head: a.img\n"},
    {"/typo.yaml", ":haed: 10.0.0.10\n"},
    {"/list.yaml", "- 10.0.0.10\n"}};

struct Stored {
  Resource resource;
  Type type;
};

Stored stored(const std::string& text, const std::string& name = "m.yaml") {
  const Read read = read_manifest(text, name, files);
  if (!read.resource) throw std::runtime_error(text + manifests::join(read.messages, "\n"));
  Stored result{*read.resource, read.own_type.value_or(built_in(read.resource->type))};
  result.resource.default_disk = result.resource.default_scsi = false;
  return result;
}

std::string exported(const Stored& record) {
  return manifests::print_yaml({export_declaration(record.resource, record.type)});
}

// Exports the manifest's resource in both syntaxes, and reads it back without any file.
void expect_round_trip(const std::string& manifest) {
  Stored before = stored(manifest);
  fill_secrets(before.resource, before.type, nullptr, [] { return "hunter2"; });
  const std::vector<manifests::Declaration> declarations{
      export_declaration(before.resource, before.type)};
  for (const auto& [text, name] : {std::pair{manifests::print_yaml(declarations), "get.yaml"},
                                   std::pair{manifests::print_puppet(declarations), "get.pp"}}) {
    SCOPED_TRACE(text);
    EXPECT_EQ(text.find("hunter2"), text.npos);
    const Read read = read_manifest(text, name);
    ASSERT_TRUE(read.resource) << manifests::join(read.messages, "\n");
    Resource after = *read.resource;
    after.default_disk = after.default_scsi = false;
    EXPECT_EQ(restore_hidden_secrets(after, &before.resource), Lines{});
    fill_secrets(after, before.type, &before.resource, [] { return "another"; });
    EXPECT_EQ(after.attributes, before.resource.attributes);
    EXPECT_EQ(after.secrets, before.resource.secrets);
    EXPECT_EQ(after.type_digest, before.resource.type_digest);
    EXPECT_TRUE(after == before.resource);
  }
}

TEST(Export, KeepsChannelsAndChecksFromTheHost) {
  expect_round_trip(R"(generic:
  a:
    ensure: running
    channel: none
    fw: {ip: 10.0.0.1, image: a, health_check: {ping: true, interval: 1s}}
    app: {ip: 10.0.0.2, image: a, channel: agent, health_check: {http: {port: 81, path: "/#"}}}
)");
  expect_round_trip(R"(web:
  a:
    ensure: running
    server: {ip: 10.0.0.2, image: a, health_check: {http: {}, failure_threshold: 5}}
    balancer: {ip: 10.0.0.1, image: a, health_check: {tcp: 80}, allow_reset: false}
    database: [10.0.0.3, a]
)");
}

TEST(Export, KeepsReplicatedVolumesOffScsi) {
  const std::string text = exported(stored(R"(generic:
  a:
    ensure: running
    scsi_disks: none
    db: {ip: 10.0.0.1, image: a, disk_mode: replicated, volumes: {data: {size: 1G, mount: /srv}}}
)"));
  EXPECT_NE(text.find("scsi_disks: none"), text.npos) << text;
}

TEST(Export, ShowsOnlyWhatDiffersFromTheDefaults) {
  Stored web = stored(R"(web:
  shop:
    ensure: running
    port: 8000
    vm_domain: /plain.xml
    database_password: hunter2
    balancer: [10.0.0.10, web.qcow2]
    server: {ips: [10.0.0.11, 10.0.0.12, 10.0.0.13, 10.0.0.19], image: web.qcow2, count: 2}
    database: {ip: 10.0.0.20, image: web.qcow2, disk_mode: replicated}
)");
  web.resource.roles[RoleName{"server"}].scaled = 4;
  EXPECT_EQ(exported(web), R"(web:
  shop:
    ensure: running
    vm_domain: |
      <domain>
        <name><%= vm[:name] %></name>
      </domain>
    port: 8000
    database: {ip: 10.0.0.20, image: web.qcow2, disk_mode: replicated}
    server:
      ips: [10.0.0.11-10.0.0.13, 10.0.0.19]
      image: web.qcow2
      count: 2
    balancer: {ip: 10.0.0.10, image: web.qcow2}
)");
}

TEST(Export, TheExamplesSurviveARoundTrip) {
  for (const char* name : {"cloud", "generic", "sge", "slurm", "web"}) {
    std::ifstream file(source_path("manifests/examples/") + name + ".yaml");
    expect_round_trip({std::istreambuf_iterator<char>(file), {}});
  }
}

TEST(Export, EveryCommonAttributeSurvivesARoundTrip) {
  expect_round_trip(R"(web:
  shop:
    ensure: stopped
    vm_mem: 300000
    vm_ncpu: 2
    vm_domain: /vnc.xml
    pool: [node2, node1]
    on_isolation: ignore
    starting_mac_address: "52:54:00:01:00:00"
    guest_setup: cloud-init
    user_data: /user-data
    ssh_authorized_keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= one
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= two
    update: manual
    priority: -5
    channel: ssh
    ssh_user: admin
    ssh_key: /key
    disk_size: 2G
    application: "80"
    backup: {repo: "007", every: off, verify: monthly, keep: {last: 3, daily: 7}, roles: database}
    balancer: {ip: 10.0.0.10, image: a, guest_setup: agent, channel: agent, affinity: database}
    server:
      ips: 10.0.0.254-10.0.1.1
      images: [a, b, /c, a]
      ssh_authorized_keys: []
      vm_domain: /plain.xml
      disk_size: ""
      volumes: {}
      anti_affinity: [server, mail.store]
    database:
      ip: 10.0.0.20
      image: a
      stateful: true
      ssh_user: root
      vm_domain: /vnc.xml
      vm_mem: 300000
      pool: node1
      volumes: {data: {size: 20G, mount: /srv/data}}
)");
}

TEST(Export, SecretsThatOnlyARoleUsesSurviveARoundTrip) {
  expect_round_trip(R"(appscale:
  apps:
    ensure: running
    app_password: hunter2
    user_data: /user-data
    ssh_key: /key
    controller: {ip: 10.0.0.10, image: a, guest_setup: cloud-init, channel: ssh}
    servers: {ips: 10.0.0.11, image: a, anti_affinity: required}
)");
}

TEST(Export, AutoscalingPoliciesSurviveARoundTrip) {
  for (const std::string policy :
       {"{}", "{min: 0, max: 3, warm: 1, high_water: 2.5, low_water: 1, scale_in_delay: 90s}",
        "{metric: cpu}", "{metric: load, target: 0.25, headroom: 29%}", "{program: mine}",
        "{time_windows: [{min: 2, when: sat, time_zone: UTC}, "
        "{min: 3, when: 'mon-wed,fri 22:00-02:00', time_zone: UTC}]}"}) {
    expect_round_trip(
        "slurm: {batch: {ensure: running, node_cpus: 4, head: [10.0.0.10, a], compute: "
        "{ips: 10.0.0.11-14, image: a, count: 2, autoscale: " +
        policy + "}}}");
  }
}

TEST(Export, CloudOverflowSurvivesARoundTrip) {
  for (const std::string rest : {"spot: true}, image: a", "only: true}"}) {
    expect_round_trip(
        "generic: {farm: {ensure: running, node: {ips: 10.0.0.11-14, overflow: "
        "{cloud: aws, max: 2, image: ami-01, types: [b.large, a.large], " +
        rest + "}}}");
  }
}

TEST(Export, SeveralCloudsSurviveARoundTrip) {
  for (const std::string more : {"return_after: off", "return_after: 90s", "only: true"}) {
    expect_round_trip(
        "generic: {farm: {ensure: running, node: {ips: 10.0.0.11-14, image: a, overflow: ["
        "{cloud: uni, max: 2, image: 'Debian 12: [new] #1', types: [m1 small, '42'], " +
        more + "}, {cloud: aws, max: 1, image: ami-01, types: a, " + more + "}]}}}");
  }
}

TEST(Export, TheCommandsOfAGenericResourceSurviveARoundTrip) {
  expect_round_trip(R"(generic:
  mail:
    ensure: running
    zeta:
      stop: "true"
      ips: 10.0.0.10
      image: a
      start: {timeout: 60s, run: "#!/bin/sh\n\techo \"é\" \\ \n\n"}
      outputs: {token: {secret: true}, url: {}}
      metrics: {run: echo load=1, names: [queued]}
      max_attempts: 3
    archive:
      ip: 10.0.0.11
      image: a
      after: zeta
      subscribe: []
      health_check: {run: "one\ntwo", failure_threshold: 5}
      member_of: {zeta: {join: echo join, leave: {run: echo leave, timeout: 9s}}}
    alpha: [10.0.0.12, a]
)");
}

TEST(Export, LabsSurviveARoundTrip) {
  expect_round_trip("lab: {intro: {ensure: running, seats: 2, ips: 10.0.0.10-19, image: a}}");
  expect_round_trip(R"(lab:
  pairs:
    ensure: running
    roster: ["ana,Ana Diaz"]
    ips: [10.0.0.10-19, 10.0.0.30]
    image: a
    sudo: false
    expires: 2099-01-15 18:00 +01:00
    roles:
      desk: {after: db, start: {run: "#!/usr/bin/perl\nprint 1;\n", timeout: 9s}, stop: halt}
      db: {image: b, stateful: false, vm_mem: 2G, health_check: "true"}
)");
}

TEST(HiddenSecrets, NeedAStoredValue) {
  const std::string roles = "controller: [10.0.0.10, a]}}";
  const Stored before = stored(
      "appscale: {apps: {ensure: running, app_password: hunter2, vm_domain: /vnc.xml, " + roles);
  Resource again = stored(exported(before)).resource;
  EXPECT_EQ(restore_hidden_secrets(again, nullptr),
            (Lines{"appscale.apps.app_password: no such secret is stored; write the real value "
                   "instead of (stored secret)",
                   "appscale.apps.vm_domain: no such secret is stored; write the real value "
                   "instead of (stored secret)"}));
  again.domain_template += "\n";
  EXPECT_EQ(restore_hidden_secrets(again, &before.resource),
            Lines{"appscale.apps.vm_domain: the template has changed; write the real value "
                  "instead of (stored secret)"});
}

TEST(KeepDisks, FindsEachWayToDeleteAStatefulDisk) {
  const auto with = [](const std::string& ensure, const std::string& store) {
    return stored("generic: {db: {ensure: " + ensure + ", front: [10.0.0.20-21, a], " + store +
                  "}}");
  };
  const std::string two = "store: {ips: 10.0.0.10-11, image: a, stateful: true";
  Stored before = with("running", two + "}");
  const auto discarded = [&](const Stored& after) {
    return manifests::join(
        find_discarded_disks(before.resource, before.type, after.resource, after.type), "\n");
  };
  const std::string removed =
      "generic.db: stateful VMs would be removed, and their disks deleted after the retention "
      "period: ";
  EXPECT_EQ(discarded(with("stopped", two + ", vm_mem: 2G}")), "");
  EXPECT_EQ(discarded(stored("generic: {db: {ensure: running, " + two + "}}}")), "");
  EXPECT_EQ(discarded(with("absent", two + "}")),
            "generic.db: the resource would be deleted with its disks");
  EXPECT_EQ(discarded(with("running", two + ", count: 1}")), removed + "db-store-2");
  EXPECT_EQ(discarded(with("running", "vm_ncpu: 1")), removed + "db-store-1, db-store-2");
  EXPECT_EQ(discarded(with("running", "store: [10.0.0.10-11, a]")), "");
  EXPECT_NE(discarded(with("running", "store: {ips: 10.0.0.10-11, image: a, stateful: false}"))
                .find("become stateless"),
            std::string::npos);
  const std::string with_volume = ", volumes: {data: {size: 1G, mount: /data}}}";
  before = with("running", two + with_volume);
  EXPECT_NE(discarded(with("running", "store: {ips: 10.0.0.10-11, image: b" + with_volume))
                .find("would get another image"),
            std::string::npos);
  // A count that the administrator has scaled survives the apply.
  before = with("running", two + ", count: 1}");
  before.resource.roles[RoleName{"store"}].scaled = 2;
  EXPECT_EQ(discarded(with("running", two + ", count: 1}")), "");
}

std::string torque_messages(const std::string& attributes) {
  return manifests::join(
      read_manifest("torque { 'b':\n" + attributes + " }", "m.pp", files).messages, "\n");
}

TEST(LegacyAttributes, AreReadAsRoles) {
  EXPECT_TRUE(stored("torque { 'b': ensure => running, ip_file => '/ip.yaml', "
                     "img_file => '/img.yaml', domain => '/plain.xml', head => undef }",
                     "m.pp")
                  .resource ==
              stored("torque: {b: {ensure: running, vm_domain: /plain.xml, "
                     "head: [10.0.0.10, /var/tmp/a.img], compute: [[10.0.0.11, /var/tmp/b.img], "
                     "[10.0.0.13, /var/tmp/c.img]]}}")
                  .resource);
}

TEST(LegacyAttributes, ErrorsSayWhatToWrite) {
  const std::string instead =
      "; or declare each role instead of ip_file and img_file, as in head => [ADDRESS, IMAGE]";
  const auto with_files = [](const std::string& ips, const std::string& images) {
    return torque_messages("ip_file => '" + ips + "', img_file => '" + images +
                           "', ensure => running");
  };
  EXPECT_EQ(with_files("/none", "/img.yaml"),
            "m.pp:2:12: torque.b.ip_file: /none: no such file; create this file" + instead);
  EXPECT_EQ(torque_messages("ip_file => '/ip.yaml', ensure => running"),
            "m.pp:2:12: torque.b.ip_file: requires img_file" + instead);
  EXPECT_EQ(with_files("/ip.yaml", "/head-only.yaml"),
            "m.pp:2:36: torque.b.img_file: the file has no image for the role compute");
  EXPECT_TRUE(with_files("/typo.yaml", "/img.yaml")
                  .starts_with("/typo.yaml:1:1: torque.b.ip_file: unknown role 'haed'"));
  EXPECT_NE(with_files("/list.yaml", "/img.yaml").find("as in `:head: VALUE`"), std::string::npos);
  EXPECT_EQ(torque_messages("head => ['10.0.0.9', a], ip_file => '/ip.yaml', "
                            "img_file => '/img.yaml', ensure => running"),
            "m.pp:2:1: torque.b.head: is also set by ip_file; remove one of them");
}

TEST(LegacyAttributes, AStopManifestWithoutRolesNamesTheCommand) {
  EXPECT_EQ(read_manifest("appscale { 'apps': pool => ['a'], ensure => stopped }", "m.pp").messages,
            Lines{"m.pp:1:12: appscale.apps.ensure: a stopped resource must still declare its "
                  "roles; otherwise run: agentctl stop apps"});
}

}  // namespace
}  // namespace cierzo::test::export_test
