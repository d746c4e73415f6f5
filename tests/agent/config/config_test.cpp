// Tests the configuration parser, including each kind of error and its position.
#include "agent/config/config.hpp"

#include <gtest/gtest.h>

#include <stdexcept>

#include "agent/config/host_keys.hpp"
#include "agent/daemon.hpp"

namespace cierzo::config_test {
namespace {

using namespace std::chrono_literals;

const KeyPair& keys(std::size_t host) {
  static const KeyPair pairs[] = {generate_keys(), generate_keys(), generate_keys(),
                                  generate_keys()};
  return pairs[host];
}

std::string host_line(int id, const std::string& more = {}) {
  const std::string number = std::to_string(id);
  return "  - {id: " + number + ", name: node" + number + ", address: 10.77.0.1" + number +
         ", key: '" + keys(static_cast<std::size_t>(id)).public_key + "'" + more + "}\n";
}

// Returns lines 1 to 6 of a valid file. Tests append to it.
std::string cluster() {
  return "host: {id: 1, name: node1}\n"
         "secret_key_file: /etc/cierzo/secret.key\n"
         "hosts:\n" +
         host_line(1) + host_line(2) + host_line(3);
}

ConfigRead read(const std::string& text) {
  return read_config(text, "agentd.yaml", [](const std::string&) { return keys(1).secret_key; });
}

std::string errors_of(const ConfigRead& read) {
  std::string all;
  for (const auto& diagnostic : read.diagnostics) all += to_string(diagnostic) + "\n";
  return all;
}

std::string errors_of(const std::string& text) { return errors_of(read(text)); }

TEST(Config, a_host_may_have_an_address_for_each_link) {
  const auto with = [](const std::string& addresses) {
    return cluster() + "  - {id: 4, name: node4, address: " + addresses + ", key: '" +
           keys(0).public_key + "'}\n";
  };
  const ConfigRead good = read(with("[10.77.0.14, 10.78.0.14]") +
                               "listen: [10.77.0.11, 10.78.0.11]\nmigration: {link: 1}\n");
  ASSERT_TRUE(good.config) << errors_of(good);
  EXPECT_EQ(good.config->hosts[3].more_addresses, std::vector<std::string>{"10.78.0.14"});
  EXPECT_EQ(good.config->listen.size(), 2U);
  EXPECT_EQ(good.config->migration_link, 1U);
  EXPECT_EQ(good.config->replication_link, 0U);
  EXPECT_FALSE(read(with("[10.77.0.14, 10.78.0.14]") +
                    "  - {id: 5, name: node5, address: node5, key: '" + generate_keys().public_key +
                    "'}\n")
                   .config)
      << "another host has a DNS name";
  for (const char* bad :
       {"[]", "[10.77.0.14, node4]", "[10.77.0.14, 10.77.0.11]", "[10.77.0.14, '*']"}) {
    EXPECT_FALSE(read(with(bad)).config) << bad;
    EXPECT_NE(errors_of(with(bad)).find("hosts[3].address: "), std::string::npos) << bad;
  }
}

// The reader of "networks[].bridge" would write to the last entry of an empty list.
TEST(Config, a_dotted_key_is_unknown) {
  for (const std::string key : {"networks[].bridge", "hosts[].id", "host.id"}) {
    const std::string why = errors_of(cluster() + key + ": 1\n");
    EXPECT_NE(why.find(key + ": unknown key"), std::string::npos) << why;
  }
}

TEST(Config, replication_settings_are_read) {
  const ConfigRead given =
      read(cluster() + "replication: {ports: 9000-9009}\nbandwidth_limit: 2 MiB/s\n");
  ASSERT_TRUE(given.config) << errors_of(given);
  EXPECT_EQ(given.config->replication.first_port, 9000);
  EXPECT_EQ(given.config->replication.last_port, 9009);
  EXPECT_EQ(given.config->bandwidth_limit, 2U << 20);
  EXPECT_TRUE(read(cluster() + "bandwidth_limit: off\n").config);
  EXPECT_NE(errors_of(cluster() + "bandwidth_limit: 200M\n").find("MiB/s"), std::string::npos);
  for (const std::string ports : {"9000", "9-1", "0-5", "1-70000", "1--2", "1-2x"}) {
    const std::string why = errors_of(cluster() + "replication: {ports: " + ports + "}\n");
    EXPECT_EQ(why.find("agentd.yaml:7:22: replication.ports: must be a range"), 0U) << why;
  }
}

TEST(Config, the_ceph_section_is_read_and_checked) {
  const ConfigRead good = read(cluster() + "ceph: {monitors: [mon1:3300, 'fd00::5'], pool: vms}\n");
  ASSERT_TRUE(good.config) << errors_of(good);
  EXPECT_EQ(good.config->ceph.monitors, (std::vector<std::string>{"mon1:3300", "[fd00::5]"}));
  EXPECT_EQ(good.config->ceph.keyring, "/etc/ceph/ceph.client.cierzo.keyring");
  const auto why = [](const std::string& section) { return errors_of(cluster() + section); };
  EXPECT_NE(why("ceph: {monitors: mon1}\n").find("ceph.pool: required"), std::string::npos);
  EXPECT_NE(why("ceph: {monitors: 'a b', pool: vms}\n").find("got 'a b'"), std::string::npos);
}

TEST(Config, control_socket_groups_are_read) {
  const ConfigRead least = read(cluster());
  ASSERT_TRUE(least.config) << errors_of(least);
  EXPECT_EQ(least.config->operators, std::vector<std::string>{"cierzo"});
  EXPECT_FALSE(least.config->operators_given) << "so that the group need not exist";
  EXPECT_TRUE(least.config->readers.empty());
  const ConfigRead given =
      read(cluster() + "control: {operators: [ops, admins], readers: staff}\n");
  ASSERT_TRUE(given.config) << errors_of(given);
  EXPECT_EQ(given.config->operators, (std::vector<std::string>{"ops", "admins"}));
  EXPECT_TRUE(given.config->operators_given);
  EXPECT_EQ(given.config->readers, std::vector<std::string>{"staff"});
  EXPECT_EQ(errors_of(cluster() + "control: {writers: staff}\n").find("agentd.yaml:7:11: "), 0U);
}

TEST(Config, a_minimal_file_gets_the_defaults) {
  const ConfigRead got = read(cluster());
  ASSERT_TRUE(got.config) << errors_of(got);
  EXPECT_EQ(errors_of(got), "");
  EXPECT_EQ(got.config->self, HostId{1});
  EXPECT_EQ(got.config->name, "node1");
  EXPECT_EQ(got.config->listen, std::vector<std::string>{"*:7400"});
  EXPECT_EQ(got.config->hosts.size(), 3U);
  EXPECT_TRUE(got.config->hosts[2].voter);
  EXPECT_EQ(got.config->secret_key, keys(1).secret_key);
  EXPECT_EQ(got.config->state, "/var/lib/cierzo");
  EXPECT_EQ(got.config->socket, "/run/cierzo/agent.sock");
  EXPECT_EQ(got.config->guard.shared_memory, "/run/cierzo/guard.shm");
  EXPECT_TRUE(got.config->guard.require) << "the default must be safe";
  EXPECT_EQ(got.config->timing, election::default_timing());
  EXPECT_EQ(got.config->virtualization, "auto");
  EXPECT_EQ(got.config->types.back(), "/etc/cierzo/types");
  EXPECT_FALSE(got.config->capacity.memory_kib);
}

TEST(Config, fence_options_are_read_and_secrets_refused) {
  const auto with = [](const std::string& fence) {
    std::string text = cluster();
    const std::size_t at = text.rfind("}");
    return text.insert(at, ", fence: " + fence);
  };
  const ConfigRead got =
      read(with("{agent: fence_ipmilan, options: {ip: 192.0.2.3, lanplus: 1, passwd_file: /s}}"));
  ASSERT_TRUE(got.config) << errors_of(got);
  ASSERT_TRUE(got.config->hosts[2].fence);
  EXPECT_FALSE(got.config->hosts[0].fence);
  EXPECT_EQ(got.config->hosts[2].fence->agent, "fence_ipmilan");
  EXPECT_EQ(got.config->hosts[2].fence->options.at("lanplus"), "1");
  const std::string secret = errors_of(with("{agent: a, options: {passwd: s3cret}}"));
  EXPECT_NE(secret.find("passwd: secrets are not allowed"), std::string::npos) << secret;
  EXPECT_NE(errors_of(with("{agent: a, options: {snmp_auth_password: s3cret}}"))
                .find("secrets are not allowed"),
            std::string::npos);
  EXPECT_EQ(secret.find("s3cret"), std::string::npos) << "the error must not quote the secret";
  EXPECT_NE(errors_of(with("{options: {ip: a}}")).find("fence.agent: required"), std::string::npos);
  EXPECT_NE(errors_of(with("{agent: a, options: {action: on}}")).find("action: is set by Cierzo"),
            std::string::npos);
  EXPECT_NE(errors_of(with("{agent: a, options: {ip: \"x\\naction=on\"}}")).find("line break"),
            std::string::npos);
  EXPECT_NE(errors_of(with("{agent: a, options: [ip]}")).find("must be a mapping"),
            std::string::npos);
}

TEST(Config, addresses_are_compared_by_value) {
  const auto with = [](const std::string& second, const std::string& third) {
    std::string text = cluster();
    text.replace(text.find("10.77.0.12"), 10, "'" + second + "'");
    return errors_of(text.replace(text.find("10.77.0.13"), 10, "'" + third + "'"));
  };
  EXPECT_TRUE(with("fd00::a", "[FD00:0::0A]:7400").contains("is already used by hosts[1]"));
  for (const char* wildcard : {"0.0.0.0", "0", "[::]:7400", "0::0"})
    EXPECT_TRUE(with("10.77.0.12", wildcard).contains("must be ADDRESS[:PORT]")) << wildcard;
  EXPECT_EQ(errors_of(cluster() + "http: {listen: '[0:0:0:0:0:0:0:1]:99'}\n"), "");
}

TEST(Config, a_community_is_accepted_only_as_a_file) {
  const auto with = [](const std::string& options) {
    std::string text = cluster();
    return errors_of(text.insert(text.rfind('}'), ", fence: {agent: a, options: " + options + "}"));
  };
  EXPECT_EQ(with("{community_file: /etc/cierzo/pdu}"), "");
  EXPECT_TRUE(with("{community: s3cret}").contains("set community_file"));
  EXPECT_TRUE(with("{community_file: pdu}").contains("must be an absolute path"));
}

TEST(Config, a_shutdown_that_systemd_would_cut_short_gets_a_warning) {
  EXPECT_EQ(errors_of(cluster() + "migration: {shutdown_time: 20m}\n"), "");
  const ConfigRead got = read(cluster() + "migration: {shutdown_time: 25m}\n");
  EXPECT_TRUE(got.config);
  EXPECT_TRUE(errors_of(got).contains("JobTimeoutSec")) << errors_of(got);
}

TEST(Config, a_setting_of_the_cluster_is_refused_with_its_command) {
  EXPECT_EQ(errors_of(cluster() + "retention: {period: 30d, min_free: 1 GiB}\n"),
            "agentd.yaml:7:13: retention.period: is a setting of the cluster; remove it from this "
            "file, and run once: agentctl cluster set retention.period=30d\n");
  EXPECT_NE(errors_of(cluster() + "recovery: {failover_capacity: 0}\n")
                .find("agentctl cluster set recovery.failover_capacity=0"),
            std::string::npos);
}

TEST(Config, keys_for_tests_are_accepted_but_neither_documented_nor_suggested) {
  EXPECT_TRUE(read(cluster() + "guard: {program: /bin/guard}\n").config);
  const std::string errors = errors_of(cluster() + "guard: {programm: /bin/guard}\n");
  EXPECT_NE(errors.find("(accepted: require)"), std::string::npos) << errors;
  EXPECT_EQ(errors.find("did you mean"), std::string::npos) << errors;
  EXPECT_EQ(config_help().find("guard.program"), std::string::npos);
  EXPECT_EQ(config_manual("1").find("guard.program"), std::string::npos);
}

TEST(Config, missing_groups_and_files_are_reported) {
  Config config;
  config.images = "/no/such/images";
  config.operators = {"no-such-group"};
  EXPECT_TRUE(missing_prerequisites(config).groups.empty()) << "the default need not exist";
  config.readers = {"no-such-readers"};
  const MissingPrerequisites missing = missing_prerequisites(config);
  ASSERT_EQ(missing.groups.size(), 1U);
  EXPECT_NE(missing.groups[0].find("control.readers"), std::string::npos) << missing.groups[0];
  EXPECT_EQ(missing.files,
            std::vector<std::string>{"images: directory /no/such/images does not exist"});
}

TEST(Config, a_storage_class_that_is_missing_or_not_mounted_is_reported) {
  Config config;
  config.images = "/";
  config.storage_classes = {{"hdd", "/no/such"}, {"mounted", "/proc"}, {"nvme", "/proc/self"}};
  const MissingPrerequisites missing = missing_prerequisites(config);
  ASSERT_EQ(missing.files.size(), 2U);
  EXPECT_EQ(missing.files[0], "storage.classes.hdd: directory /no/such does not exist");
  EXPECT_TRUE(missing.files[1].starts_with("storage.classes.nvme: /proc/self is not mounted"));
  EXPECT_TRUE(missing.groups.empty()) << "the other classes must stay usable";
}

TEST(Config, every_key_is_read) {
  const ConfigRead got =
      read(cluster() +
           "listen: '[::1]:7401'\n"
           "hypervisor: test:///default\n"
           "images: /srv/images\n"
           "networks:\n"
           "  - {name: guests, cidr: 10.78.0.0/16, bridge: br0, gateway: 10.78.0.1, dns: 9.9.9.9}\n"
           "  - {name: back, cidr: 10.79.0.0/24, bridge: br1, dns: [9.9.9.9, 1.1.1.1]}\n"
           "capacity: {memory: 2 GiB, cpus: 3}\n"
           "state: /srv/state\n"
           "socket: /srv/agent.sock\n"
           "guard: {shared_memory: /srv/guard.shm, program: /srv/cierzo-guard, require: false}\n"
           "timing: {profile: fast, heartbeat: 10ms, clock_drift: 2%}\n"
           "types: /srv/types\n"
           "virtualization: qemu\n"
           "log: {level: warning}\n");
  ASSERT_TRUE(got.config) << errors_of(got);
  const Config& config = *got.config;
  EXPECT_EQ(config.listen, std::vector<std::string>{"[::1]:7401"});
  EXPECT_EQ(config.hypervisor, "test:///default");
  EXPECT_EQ(config.images, "/srv/images");
  ASSERT_EQ(config.networks.size(), 2U);
  EXPECT_EQ(config.networks[0].gateway, "10.78.0.1");
  EXPECT_EQ(config.networks[0].dns, std::vector<std::string>{"9.9.9.9"});
  EXPECT_EQ(config.networks[1].dns.size(), 2U);
  EXPECT_EQ(config.capacity.memory_kib, 2U * 1024 * 1024);
  EXPECT_EQ(config.capacity.cpus, 3);
  EXPECT_EQ(config.state, "/srv/state");
  EXPECT_EQ(config.socket, "/srv/agent.sock");
  EXPECT_EQ(config.guard.shared_memory, "/srv/guard.shm");
  EXPECT_EQ(config.guard.program, "/srv/cierzo-guard");
  EXPECT_FALSE(config.guard.require);
  EXPECT_EQ(config.timing.heartbeat, 10ms);
  EXPECT_EQ(config.timing.leader_lease, election::fast_timing().leader_lease);
  EXPECT_DOUBLE_EQ(config.timing.drift, 0.02);
  EXPECT_EQ(config.types.back(), "/srv/types");
  EXPECT_EQ(config.virtualization, "qemu");
  EXPECT_EQ(config.log_level, LogLevel::warning);
}

TEST(Config, http_beyond_loopback_needs_tls_and_a_token) {
  const auto http = [](const std::string& keys) {
    return read(cluster() + "http: {" + keys + "}\n");
  };
  const ConfigRead least = read(cluster());
  ASSERT_TRUE(least.config);
  EXPECT_EQ(least.config->http.address, "127.0.0.1");
  EXPECT_EQ(least.config->http.port, 7480);
  EXPECT_EQ(least.config->hooks, "/etc/cierzo/hooks.d");
  EXPECT_EQ(http("listen: '[::1]:99'").config->http.port, 99);
  EXPECT_EQ(http("listen: 127.0.0.2").config->http.port, 7480);
  EXPECT_TRUE(http("listen: 'off'").config->http.address.empty());

  const std::string tls = "certificate: /c.pem, key: /k.pem";
  for (const std::string address : {"0.0.0.0", "'*:80'", "10.77.0.11:7480", "'[fd00::1]:7480'"}) {
    EXPECT_FALSE(http("listen: " + address + ", " + tls).config.value().http.anonymous) << address;
    const std::string why = errors_of(http("listen: " + address));
    EXPECT_NE(why.find("agentd.yaml:7:8: http.listen: "), std::string::npos) << why;
    EXPECT_NE(why.find("is reachable from other hosts: set http.certificate and http.key"),
              std::string::npos)
        << why;
    EXPECT_FALSE(http("listen: " + address + ", anonymous: true, " + tls).config);
  }
  EXPECT_TRUE(least.config->http.anonymous);
  EXPECT_FALSE(http("certificate: /c.pem").config) << "without its key";
  EXPECT_FALSE(http("listen: node1:7480").config) << "a name may come to mean another address";
}

TEST(Config, off_means_no_minimum_of_free_space) {
  EXPECT_EQ(read(cluster() + "retention: {min_free: off}\n").config.value().retention_min_free, 0U);
}

TEST(Config, a_size_needs_a_unit) {
  for (const std::string line : {"capacity: {memory: 4096}", "capacity: {reserved_memory: 512}",
                                 "retention: {min_free: 10}"}) {
    EXPECT_NE(errors_of(cluster() + line + "\n").find("must be a size with a unit"),
              std::string::npos)
        << line;
  }
}

TEST(Config, reserved_and_total_capacity_exclude_each_other) {
  const Capacity kept = read(cluster() + "capacity: {reserved_memory: 0, reserved_cpus: 1}\n")
                            .config.value()
                            .capacity;
  EXPECT_EQ(kept.reserved_memory_kib, 0U);
  EXPECT_EQ(kept.reserved_cpus, 1);
  EXPECT_EQ(errors_of(cluster() +
                      "capacity: {memory: 2 GiB, reserved_memory: 1 GiB, reserved_cpus: 1}\n"),
            "agentd.yaml:7:27: capacity.reserved_memory: cannot be combined with capacity.memory; "
            "remove one of them\n");
}

TEST(Config, all_errors_are_reported_with_their_positions) {
  EXPECT_EQ(
      errors_of("host: {id: 0, name: -x}\n"
                "secret_key_file: secret.key\n"
                "lisen: 10.77.0.11\n"
                "capacity: {memory: much, cpus: two}\n"
                "timing: {leader_lease: 500}\n"
                "virtualization: kmv\n" +
                std::string("hosts:\n") + host_line(1)),
      "agentd.yaml:1:12: host.id: must be a whole number from 1 to 65535, got '0'\n"
      "agentd.yaml:1:21: host.name: must be a name of at most 63 letters, digits, '.', '-' and "
      "'_', got '-x'\n"
      "agentd.yaml:2:18: secret_key_file: must be an absolute path, got 'secret.key'\n"
      "agentd.yaml:3:1: lisen: unknown key; did you mean 'listen'?\n"
      "agentd.yaml:4:20: capacity.memory: must be a size with a unit, such as 512M or 2 GiB, "
      "got 'much'\n"
      "agentd.yaml:4:32: capacity.cpus: must be a whole number from 1 to 65535, got 'two'\n"
      "agentd.yaml:5:24: timing.leader_lease: must be a duration with a unit, such as 100ms, 2s "
      "or 1m, got '500'\n"
      "agentd.yaml:6:17: virtualization: unknown value 'kmv'; did you mean 'kvm'? "
      "(accepted: auto, kvm, qemu)\n");
}

TEST(Config, missing_required_keys_are_reported) {
  const std::string errors = errors_of("hosts: [{id: 1}]\n");
  for (const char* path :
       {"hosts[0].name: required", "hosts[0].address: required", "hosts[0].key: required",
        "secret_key_file: required", "host: required"}) {
    EXPECT_NE(errors.find(path), std::string::npos) << path << " in\n" << errors;
  }
}

TEST(Config, duplicate_host_values_are_errors) {
  const std::string errors = errors_of(cluster() + host_line(3));
  EXPECT_NE(errors.find("agentd.yaml:7:6: hosts[3].id: 3 is already used by hosts[2]"),
            std::string::npos)
      << errors;
  for (const char* path : {"hosts[3].name", "hosts[3].key", "hosts[3].address"}) {
    EXPECT_NE(errors.find(path), std::string::npos) << path << " in\n" << errors;
  }
}

TEST(Config, this_host_is_in_the_list_under_its_name) {
  const std::string text = cluster();
  std::string other = text;
  EXPECT_NE(
      errors_of(other.replace(text.find("id: 1"), 5, "id: 9")).find("host.id: 9 is not in hosts[]"),
      std::string::npos);
  other = text;
  EXPECT_NE(errors_of(other.replace(text.find("name: node1"), 11, "name: node7"))
                .find("host.name: is node7, but the host with ID 1 in hosts[] is named node1"),
            std::string::npos);
}

TEST(Config, the_public_key_must_match_the_secret_key) {
  const ConfigRead got =
      read_config(cluster(), "agentd.yaml", [](const std::string&) { return keys(2).secret_key; });
  EXPECT_FALSE(got.config);
  EXPECT_NE(errors_of(got).find(
                "hosts[0].key: is not the public key of /etc/cierzo/secret.key, which is " +
                keys(2).public_key),
            std::string::npos)
      << errors_of(got);
}

TEST(Config, an_unreadable_secret_key_is_an_error_with_a_position) {
  const ConfigRead got = read_config(
      cluster(), "agentd.yaml",
      [](const std::string& path) -> std::string { throw KeyError(path + ": cannot be opened"); });
  EXPECT_EQ(errors_of(got),
            "agentd.yaml:2:1: secret_key_file: /etc/cierzo/secret.key: cannot be opened\n");
}

TEST(Config, a_published_example_key_is_refused) {
  std::string text = cluster();
  text.replace(text.find(keys(2).public_key), key_characters,
               "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID");
  EXPECT_NE(errors_of(text).find("hosts[1].key: is a public example"), std::string::npos);
}

TEST(Config, an_even_number_of_voters_is_only_a_warning) {
  std::string text = cluster();
  text.replace(text.find(host_line(3)), host_line(3).size(), host_line(3, ", voter: false"));
  const ConfigRead got = read(text);
  ASSERT_TRUE(got.config);
  EXPECT_FALSE(got.config->hosts[2].voter);
  EXPECT_NE(errors_of(got).find("warning: hosts: 2 voters tolerate no more failures than 1;"),
            std::string::npos)
      << errors_of(got);
}

TEST(Config, inconsistent_timing_is_refused) {
  const std::string errors = errors_of(cluster() + "timing: {host_lease: 1s}\n");
  EXPECT_NE(errors.find("agentd.yaml:7:10: timing.host_lease: must be at least 3 times "
                        "leader_lease"),
            std::string::npos)
      << errors;
}

TEST(Config, invalid_networks_are_refused) {
  const std::string errors =
      errors_of(cluster() +
                "networks:\n"
                "  - {name: a, cidr: 10.78.0.0, bridge: br0}\n"
                "  - {name: a, cidr: 10.79.0.0/16, bridge: br0, gateway: 10.80.0.1}\n"
                "  - {name: c, cidr: 10.81.0.1/16, bridge: br0, gateway: 10.81.0.0}\n"
                "  - {name: d, cidr: 10.82.0.0/16, bridge: br0, gateway: 10.82.255.255}\n");
  for (const char* path :
       {"networks[0].cidr: must be a network", "networks[1].name: a is already used by networks[0]",
        "networks[1].gateway: must be an address of 10.79.0.0/16, got '10.80.0.1'",
        "networks[2].cidr: has host bits set; use 10.81.0.0/16",
        "networks[2].gateway: 10.81.0.0 is the address of the network c itself",
        "networks[3].gateway: 10.82.255.255 is the broadcast address of the network d"}) {
    EXPECT_NE(errors.find(path), std::string::npos) << path << " in\n" << errors;
  }
}

TEST(Config, the_help_names_every_key_with_its_default) {
  const std::string help = config_help();
  for (const char* part :
       {"timing.host_lease", "default: 2s (fast: 400ms)", "hosts[].key", "required", "log.level"}) {
    EXPECT_NE(help.find(part), std::string::npos) << part;
  }
}

TEST(Config, a_missing_file_is_an_error) {
  const ConfigRead got = load_config("/nonexistent/agentd.yaml");
  EXPECT_FALSE(got.config);
  EXPECT_EQ(errors_of(got),
            "/nonexistent/agentd.yaml: cannot be read: No such file or directory\n");
  EXPECT_EQ(errors_of(load_config("/dev/null")), "/dev/null: cannot be read: the file is empty\n");
}

}  // namespace
}  // namespace cierzo::config_test
