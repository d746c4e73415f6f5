// Tests the replication driver as far as libvirt's test driver allows. Its monitor is a fake.
#include <arpa/inet.h>
#include <dlfcn.h>
#include <gtest/gtest.h>
#include <libvirt/libvirt-qemu.h>
#include <sys/mount.h>
#include <sys/socket.h>

#include <cstring>
#include <filesystem>

#include "resources/domain_xml/backup.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/providers/libvirt/replication/driver.hpp"
#include "resources/providers/libvirt/replication/monitor.hpp"
#include "tests/resources/providers/fixture.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::libvirt::replication_test {

// While this is set, it answers the monitor commands of this thread, by their names.
thread_local std::function<Json(const std::string&)> fake_monitor;

extern "C" int virDomainQemuMonitorCommand(virDomainPtr domain, const char* command, char** result,
                                           unsigned flags) {
  if (!fake_monitor) {
    const auto real = reinterpret_cast<decltype(&::virDomainQemuMonitorCommand)>(
        dlsym(dlopen("libvirt-qemu.so.0", RTLD_NOW), "virDomainQemuMonitorCommand"));
    return real(domain, command, result, flags);
  }
  const Json reply = {{"return", fake_monitor(Json::parse(command).at("execute"))}};
  *result = strdup(reply.dump().c_str());
  return 0;
}

// While this is set, it is the type of every VM's backup job for this thread, or -1 for an error.
thread_local std::optional<int> fake_backup_job;

extern "C" int virDomainGetJobStats(virDomainPtr domain, int* type, virTypedParameterPtr* values,
                                    int* count, unsigned flags) {
  const auto real = reinterpret_cast<decltype(&::virDomainGetJobStats)>(
      dlsym(dlopen("libvirt.so.0", RTLD_NOW), "virDomainGetJobStats"));
  if (!fake_backup_job) return real(domain, type, values, count, flags);
  if (*fake_backup_job < 0) return real(nullptr, type, values, count, flags);
  *type = *fake_backup_job;
  int capacity = 0;
  return virTypedParamsAddInt(values, count, &capacity, VIR_DOMAIN_JOB_OPERATION,
                              VIR_DOMAIN_JOB_OPERATION_BACKUP);
}

namespace {

constexpr auto read_error = R"({"node-name":"libvirt-1-format","type":"read","error":"I/O error"})";
constexpr auto no_space =
    R"({"node-name":"libvirt-1-format","type":"write","error":"No space left on device"})";

TEST(OwnDiskErrors, include_a_read_that_the_replica_has_served) {
  OwnDiskErrors errors;
  const auto now = OwnDiskErrors::Clock::now();
  errors.take_event("db", R"({"node-name":"cz-peer-2-0","type":"read","error":"I/O error"})", now);
  EXPECT_EQ(errors.problem("db", now), "");
  EXPECT_TRUE(errors.blames("db", 2));
  EXPECT_FALSE(errors.blames("db", 0x12));
  errors.take_event("db", read_error, now);
  errors.take_event("db", no_space, now);
  EXPECT_NE(errors.problem("db", now + std::chrono::hours(1)), "");
}

TEST(OwnDiskErrors, include_a_full_file_system_for_a_while) {
  OwnDiskErrors errors;
  const auto now = OwnDiskErrors::Clock::now();
  errors.take_event("db", no_space, now);
  EXPECT_NE(errors.problem("db", now + OwnDiskErrors::full_hold_time / 2), "");
  EXPECT_EQ(errors.problem("db", now + OwnDiskErrors::full_hold_time), "");
}

TEST(OwnDiskErrors, tell_an_io_error_from_a_lack_of_space) {
  OwnDiskErrors errors;
  errors.note_error("broken", "BLOCK_IO_ERROR", R"({"reason":"Read-only file system"})");
  errors.note_error("full", "BLOCK_IO_ERROR", R"({"reason":"No space left on device"})");
  errors.note_error("resumed", "RESUME", "");
  const auto domains = errors.take_domains_with_errors();
  EXPECT_EQ(domains.any.size(), 3U);
  EXPECT_EQ(domains.io, std::set<std::string>{"broken"});
  EXPECT_TRUE(errors.take_domains_with_errors().io.empty());
}

TEST(ReplicaSync, cancels_a_backup_only_if_the_replica_is_reachable) {
  std::string why;
  const auto host = make_test_host(HostKind::test_driver, why);
  StartVm start = start_of(1, 1);
  start.instance.disk = Disk::replicated;
  const InstanceName& name = start.instance.name;
  const Outcome started = host->drivers().compute.create(start);
  ASSERT_TRUE(started.ok()) << started.text;

  // All connections of a process to the test driver have the same VMs.
  LibvirtConfig config;
  config.uri = "test:///default";
  config.state_directory = config.images_directory = testing::TempDir() + "cierzo-replica-sync";
  const Disks disks(config.images_directory, config.state_directory);
  Hypervisor hypervisor(config);
  Firewall firewall(config);
  LibvirtReplication replication(config, hypervisor, disks, firewall);
  const auto is_connected = [&] { return guarded([&] { (void)hypervisor.link.get(); }).ok(); };
  ASSERT_TRUE(host->wait(is_connected, 10));
  TaskControl backup;
  hypervisor.block_jobs.register_backup(name, backup);

  // A bound socket refuses connections until it listens.
  const UniqueFd server(socket(AF_INET, SOCK_STREAM, 0));
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  ASSERT_EQ(bind(server.get(), reinterpret_cast<sockaddr*>(&address), size), 0);
  ASSERT_EQ(getsockname(server.get(), reinterpret_cast<sockaddr*>(&address), &size), 0);
  Replicate copy{Replicate::Step::copy, 1};
  copy.address = "127.0.0.1";
  copy.port = ntohs(address.sin_port);
  const Outcome refused = replication.perform(name, copy);
  EXPECT_NE(refused.text.find("Connection refused"), std::string::npos) << refused.text;
  EXPECT_FALSE(backup.is_canceled());

  ASSERT_EQ(listen(server.get(), 1), 0);
  (void)replication.perform(name, copy);
  EXPECT_TRUE(backup.is_canceled());
  std::filesystem::remove_all(config.state_directory);
}

TEST(ReplicaSync, changes_the_block_graph_only_if_libvirt_reports_no_backup_job) {
  std::string why;
  const auto host = make_test_host(HostKind::test_driver, why);
  StartVm start = start_of(1, 1);
  start.instance.disk = Disk::replicated;
  const InstanceName& name = start.instance.name;
  ASSERT_TRUE(host->drivers().compute.create(start).ok());

  LibvirtConfig config;
  config.uri = "test:///default";
  config.state_directory = config.images_directory = testing::TempDir() + "cierzo-backup-job";
  const Disks disks(config.images_directory, config.state_directory);
  Hypervisor hypervisor(config);
  Firewall firewall(config);
  LibvirtReplication replication(config, hypervisor, disks, firewall);
  const auto is_connected = [&] { return guarded([&] { (void)hypervisor.link.get(); }).ok(); };
  ASSERT_TRUE(host->wait(is_connected, 10));

  int monitor_commands = 0;
  fake_monitor = [&](const std::string&) {
    ++monitor_commands;
    return Json::array();
  };
  const auto attach_with_job = [&](int type) {
    fake_backup_job = type;
    return replication.perform(name, {Replicate::Step::attach, 1}).text;
  };
  EXPECT_EQ(attach_with_job(VIR_DOMAIN_JOB_UNBOUNDED),
            "the backup of " + name.value + " has not ended yet");
  const std::string unknown = attach_with_job(-1);
  EXPECT_TRUE(unknown.starts_with("libvirt does not say whether " + name.value)) << unknown;
  EXPECT_EQ(monitor_commands, 0);
  (void)attach_with_job(VIR_DOMAIN_JOB_NONE);
  EXPECT_GT(monitor_commands, 0);
  fake_backup_job.reset();
  fake_monitor = {};
  std::filesystem::remove_all(config.state_directory);
}

TEST(ReplicaSync, hashes_no_disk_whose_flush_may_have_failed) {
  SKIP_WITHOUT_ROOT();
  std::string why;
  const auto host = make_test_host(HostKind::test_driver, why);
  StartVm start = start_of(1, 1);
  start.instance.disk = Disk::replicated;
  const InstanceName& name = start.instance.name;
  ASSERT_TRUE(host->drivers().compute.create(start).ok());

  LibvirtConfig config;
  config.uri = "test:///default";
  config.state_directory = config.images_directory = testing::TempDir() + "cierzo-failed-flush";
  const Disks disks(config.images_directory, config.state_directory);
  Hypervisor hypervisor(config);
  Firewall firewall(config);
  const auto is_connected = [&] { return guarded([&] { (void)hypervisor.link.get(); }).ok(); };
  ASSERT_TRUE(host->wait(is_connected, 10));
  const DomainFound domain = hypervisor.find(name).value();

  int bitmaps = 0;
  const Json node = {{"node-name", "top"},
                     {"drv", "qcow2"},
                     {"file", disks.overlay_path(name)},
                     {"image", {{"virtual-size", 1 << 20}}}};
  fake_monitor = [&](const std::string& command) {
    if (command == "query-block") return Json::array({{{"qdev", "disk"}, {"inserted", node}}});
    if (command == "transaction") ++bitmaps;
    return command == "query-named-block-nodes" ? Json::array({node}) : Json::array();
  };
  const auto hash = [&] {
    return LibvirtReplication(config, hypervisor, disks, firewall)
        .perform(name, {Replicate::Step::hash, 1})
        .text;
  };
  EXPECT_EQ(hash(), "the disk cannot be compared while its VM is paused");
  EXPECT_EQ(virDomainResume(domain.handle.get()), 0);

  const std::string directory = disks.directory_of(name);
  EXPECT_EQ(mount("tmpfs", directory.c_str(), "tmpfs", 0, "size=64k"), 0);
  EXPECT_EQ(hash(), "the disk cannot be compared while its file system is full");
  EXPECT_EQ(run_state(domain.handle), RunState::running);
  EXPECT_EQ(bitmaps, 0);

  EXPECT_EQ(umount2(directory.c_str(), MNT_DETACH), 0);
  EXPECT_EQ(hash(), "");
  EXPECT_EQ(bitmaps, 1);
  fake_monitor = {};
  std::filesystem::remove_all(config.state_directory);
}

TEST(ScratchFiles, are_told_from_external_snapshots) {
  BackupTarget target;
  target.device = "vdb";
  EXPECT_TRUE(names_scratch_file("/mnt/scratch-ssd/work" + scratch_file_suffix(target)));
  EXPECT_FALSE(names_scratch_file("/mnt/scratch-ssd/scratch-db-1.qcow2"));
  EXPECT_FALSE(names_scratch_file("/var/lib/cierzo/images/scratch-base.qcow2"));
}

}  // namespace
}  // namespace cierzo::libvirt::replication_test
