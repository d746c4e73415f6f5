// The `backup` attribute of a manifest, the schedule, and the declaration of a restored copy.
#include "resources/backup/policy.hpp"

#include <gtest/gtest.h>

#include "resources/backup/groups.hpp"
#include "resources/backup/rename.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/expand.hpp"
#include "resources/schema/export/validation.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::policy_test {
namespace {

Read web_with(const std::string& line) {
  return read_manifest(
      "web:\n  shop:\n    ensure: running\n    balancer: {ip: 10.0.0.10, image: w}\n"
      "    server: {ips: 10.0.0.11-10.0.0.12, image: w}\n"
      "    database: {ip: 10.0.0.20, image: w}\n    " +
          line + "\n",
      "shop.yaml", {{"/usr/share/zoneinfo/Europe/Madrid", "TZif2"}});
}

DesiredResource desired_web(const std::string& line) {
  return make_desired(std::make_shared<Resource>(web_with(line).resource.value()),
                      std::make_shared<Type>(built_in("web")));
}

TEST(BackupPolicy, IsReadFromTheManifestAndSurvivesItsStoredForm) {
  const Read read = web_with(
      "backup: {repo: nas, every: 1h, keep: {hourly: 24, daily: 7, weekly: 4}, verify: weekly}");
  ASSERT_TRUE(read.resource) << testing::PrintToString(read.messages);
  EXPECT_EQ(to_string(read.resource->backup.value()),
            "to nas, every 1h, verify 1w, hourly 24, daily 7, weekly 4");
  EXPECT_EQ(read.resource->backup, (BackupPolicy{"nas", 3600, 604800, {0, 24, 7, 4, 0, 0}}));
}

TEST(BackupPolicy, VerifiesScheduledBackupsWeeklyUnlessThatCannotWork) {
  const auto verify_of = [](const std::string& lines) {
    return web_with(lines).resource.value().backup.value().verify;
  };
  EXPECT_EQ(verify_of("backup: {repo: nas}"), 604800);
  EXPECT_EQ(verify_of("backup: {repo: nas, at: '02:00', time_zone: UTC}"), 604800);
  EXPECT_EQ(verify_of("backup: {repo: nas, verify: off}"), 0);
  EXPECT_EQ(verify_of("backup: {repo: nas, every: off}"), 0);
  const Read shared = read_manifest(
      "generic: {g: {ensure: running, backup: {repo: nas, roles: a}, a: {ip: 10.0.0.1, image: a}, "
      "b: {ip: 10.0.0.2, image: /nas/b.raw, disk_mode: shared}}}",
      "g.yaml");
  EXPECT_EQ(shared.resource.value().backup.value().verify, 0);
  EXPECT_TRUE(testing::PrintToString(shared.messages).contains("is not verified"));
  const Read batch = read_manifest(
      "slurm: {s: {ensure: running, backup: {repo: nas}, home: 'nas:/home', head: [10.0.0.1, a], "
      "compute: [10.0.0.2, a]}}",
      "s.yaml");
  EXPECT_EQ(batch.resource.value().backup.value().verify, 0);
}

TEST(BackupPolicy, HasTimesOfDayInATimeZone) {
  const auto policy_of = [](const std::string& keys) {
    return web_with("backup: {repo: nas, " + keys + "}").resource.value().backup.value();
  };
  const BackupPolicy nightly = policy_of("every: daily, at: '02:00', time_zone: Europe/Madrid");
  EXPECT_EQ(to_string(nightly), "to nas, at 02:00 Europe/Madrid, verify 1w");
  EXPECT_EQ(backup_minutes(nightly).size(), 7U);
  // The alert for an overdue backup must not fire on a weekend.
  EXPECT_EQ(policy_of("at: ['mon-fri 08:00', 'mon-fri 20:00'], time_zone: UTC").every, 60 * 3600);
  EXPECT_NE(web_with("backup: {repo: nas, at: '02:00'}").messages.at(0).find("is in UTC"),
            std::string::npos);
}

TEST(BackupPolicy, NeitherRestartsAVmNorRunsAScriptAgain) {
  const DesiredResource without = desired_web(""), with = desired_web("backup: {repo: nas}");
  EXPECT_EQ(without.instances, with.instances);
  EXPECT_EQ(without.wanted[0].start_digests, with.wanted[0].start_digests);
}

TEST(BackupPolicy, CoversTheStatefulRolesUnlessItNamesOthers) {
  const std::set<RoleName> database{{"database"}};
  EXPECT_EQ(roles_without_scheduled_backup(desired_web("")), database);
  EXPECT_TRUE(roles_without_scheduled_backup(desired_web("backup: {repo: nas}")).empty());
  EXPECT_EQ(roles_without_scheduled_backup(desired_web("backup: {repo: nas, roles: [server]}")),
            database);
}

TEST(BackupPolicy, ErrorsHaveAPositionAndSayWhatIsExpected) {
  const std::pair<const char*, const char*> cases[] = {
      {"nas", "must be a mapping"},
      {"{every: 1h}", "backup.repo: required"},
      {"{repo: 'a b'}", "backup.repo: must be a name"},
      {"{repo: nas, every: 0h}", "backup.every: must be a duration"},
      {"{repo: nas, every: 99999999999999999999h}", "backup.every: must be a duration"},
      {"{repo: nas, verify: true}", "backup.verify: must be a duration"},
      {"{repo: nas, at: '24:00'}", "backup.at: must be a time of day"},
      {"{repo: nas, at: 'someday 02:00'}", "backup.at: must be a time of day"},
      {"{repo: nas, at: []}", "backup.at: must have 1 to 48"},
      {"{repo: nas, at: '02:00', time_zone: Mars/Base}", "backup.time_zone: must be UTC or"},
      {"{repo: nas, at: '02:00', time_zone: UTC, every: 1h}", "backup.every: contradicts `at`"},
      {"{repo: nas, time_zone: UTC}", "backup.time_zone: applies only to `at`"},
      {"{repo: nas, evry: 1h}", "did you mean 'every'"},
      {"{repo: nas, keep: 7}", "backup.keep: must be a mapping"},
      {"{repo: nas, keep: {dayly: 7}}", "did you mean 'daily'"},
      {"{repo: nas, keep: {daily: -1}}", "backup.keep.daily: must be a number"},
      {"{repo: nas, keep: {daily: 0}}", "must keep at least one backup"},
      {"{repo: nas, exclude: [{}]}", "backup.exclude: must be the path of a disk"},
      {"{repo: nas, roles: [databse]}", "did you mean 'database'"}};
  for (const auto& [value, expected] : cases) {
    const Read read = web_with(std::string("backup: ") + value);
    EXPECT_FALSE(read.resource) << value;
    ASSERT_EQ(read.messages.size(), 1U) << value << testing::PrintToString(read.messages);
    EXPECT_TRUE(read.messages[0].starts_with("shop.yaml:7:")) << read.messages[0];
    EXPECT_NE(read.messages[0].find(expected), std::string::npos) << read.messages[0];
  }
}

TEST(BackupPolicy, IsRefusedIfItWouldCoverNothing) {
  const Read read = read_manifest(
      "generic: {g: {ensure: running, backup: {repo: nas}, vm: {ip: 10.0.0.1, image: a, stateful: "
      "false}}}",
      "g.yaml");
  ASSERT_EQ(read.messages.size(), 1U);
  EXPECT_NE(read.messages[0].find("no role is stateful"), std::string::npos);
}

Read with_template_disk(const std::string& policy, const std::string& ensure = "running") {
  return read_manifest(R"(generic:
  g:
    db: {ip: 10.0.0.1, image: a, stateful: true}
    cache:
      ip: 10.0.0.2
      image: a
      stateful: false
      vm_domain: |
        <domain><devices>
          <disk type='file' device='disk'><target dev='vda'/></disk>
          <disk type='block' device='disk'><source dev='/dev/sdb'/><target dev='vdb'/></disk>
        </devices></domain>
    ensure: )" + ensure +
                           "\n    backup: " + policy + "\n",
                       "g.yaml");
}

TEST(BackupPolicy, IsRefusedUntilItExcludesTheWritableDisksOfTheTemplate) {
  for (const char* policy : {"{repo: nas}", "{repo: nas, exclude: /dev/sdc}"}) {
    const Read read = with_template_disk(policy);
    EXPECT_FALSE(read.resource);
    EXPECT_TRUE(testing::PrintToString(read.messages).contains("exclude: ['/dev/sdb']"))
        << testing::PrintToString(read.messages);
  }
  EXPECT_TRUE(with_template_disk("{repo: nas, exclude: [/dev/sdb]}").resource);
  EXPECT_TRUE(with_template_disk("{repo: nas, exclude: /dev/sd*}").resource);
  EXPECT_TRUE(with_template_disk("{repo: nas, roles: db}").resource);
  EXPECT_TRUE(with_template_disk("{repo: nas}", "absent").resource);
}

TEST(BackupPolicy, OfAnEarlierReleaseStaysValid) {
  Read read = with_template_disk("{repo: nas, exclude: /dev/sdb}");
  read.resource.value().backup = BackupPolicy{"nas", 86400};
  EXPECT_EQ(find_record_errors(*read.resource, read.own_type.value()), std::vector<std::string>{});
}

TEST(BackupSchedule, RetriesWithABackoffButNeverLaterThanTheNextRun) {
  EXPECT_FALSE(is_run_due(0, 30, {}, 5000));
  EXPECT_FALSE(is_run_due(3600, 30, {5000}, 8599));
  EXPECT_TRUE(is_run_due(3600, 30, {5000}, 8600));
  EXPECT_FALSE(is_run_due(3600, 30, {5000, 5100, 2}, 5159));
  EXPECT_TRUE(is_run_due(3600, 30, {5000, 5100, 2}, 5160));
  EXPECT_TRUE(is_run_due(3600, 30, {5000, 5100, 4000}, 8600));
  EXPECT_TRUE(is_run_due(3600, 30, {999999}, 5000)) << "a wrong clock must not stop the backups";
}

TEST(RepositoryUrl, IsADirectorySftpOrS3WithoutAPassword) {
  const std::pair<const char*, const char*> cases[] = {
      {"/mnt/nas/", "/mnt/nas"},
      {"file:///mnt/nas", "/mnt/nas"},
      {"sftp:me@nas:/b", "sftp:me@nas:/b"},
      {"sftp://me@nas:2222//b", "sftp://me@nas:2222//b"},
      {"s3:http://10.0.0.1:9000/b", "s3:http://10.0.0.1:9000/b"},
      {"s3://bucket/path", "s3:s3.amazonaws.com/bucket/path"},
      {"relative/path", ""},
      {"rclone:remote:", ""},
      {"sftp:-oProxyCommand=x:/b", ""},
      {"s3:https://key:secret@server/b", ""}};
  for (const auto& [url, expected] : cases) {
    std::string error;
    EXPECT_EQ(normalize_repository_url(url, error), expected);
    EXPECT_EQ(error.empty(), *expected != '\0') << url;
  }
}

TEST(RestoredCopy, GetsOtherNamesAddressesAndMacsButNoPolicy) {
  Resource copy = web_with("backup: {repo: nas}\n    starting_mac_address: '52:54:00:00:00:01'")
                      .resource.value();
  ASSERT_EQ(
      rename_resource(copy, built_in("web"), {"test", {{"10.0.0.20", "10.0.9.9"}}, "10.0.1.1"}),
      "");
  std::vector<std::string> made;
  for (const Instance& instance : expand(copy, built_in("web")))
    made.push_back(instance.name.value + " " + instance.address);
  EXPECT_EQ(made, (std::vector<std::string>{"test-database-1 10.0.9.9", "test-server-1 10.0.1.2",
                                            "test-server-2 10.0.1.3", "test-balancer-1 10.0.1.1"}));
  EXPECT_EQ(copy.first_mac, "");
  EXPECT_FALSE(copy.backup);
}

TEST(RestoredCopy, NeverUsesTheSharedDiskOfTheOriginal) {
  const auto renamed = [](const std::string& field, std::string& error) {
    Read read = read_manifest(
        "generic: {g: {ensure: running, vm: {ip: 10.0.0.1, image: /nfs/a.img, " + field + "}}}",
        "g.yaml");
    error = rename_resource(read.resource.value(), *read.own_type, {"copy", {}, "10.0.0.2"});
    return read.resource->roles.at({"vm"}).slots[0].image;
  };
  std::string error;
  EXPECT_EQ(renamed("disk_mode: shared", error), "/nfs/copy-a.img");
  EXPECT_EQ(error, "");
}

TEST(VerificationGroups, AreTheSeatsOfALabWithUnchangedInputs) {
  const Read read = read_manifest(
      "lab: {c: {ensure: running, seats: 3, ips: 10.0.0.1-10.0.0.6, image: a,"
      " roles: {db: {}, desk: {after: db, subscribe: db}}}}",
      "c.yaml");
  const DesiredResource lab = make_desired(std::make_shared<Resource>(read.resource.value()),
                                           std::make_shared<Type>(read.own_type.value()));
  const std::vector<DesiredResource> groups = verification_groups(lab);
  ASSERT_EQ(groups.size(), 3U);
  ASSERT_EQ(groups[2].instances.size(), 2U);
  EXPECT_EQ(groups[2].instances.back(), lab.instances.back());
  EXPECT_EQ(groups[2].wanted.back().start_digests, lab.wanted.back().start_digests);
  EXPECT_EQ(verification_groups(desired_web("")).at(0).instances.size(), 4U);
  for (const Instance& instance : groups[2].instances) {
    const bool has_dependency = instance.roles.front().value == "desk";
    EXPECT_EQ(find_booted_instances(groups[2], instance.name).size(), has_dependency ? 2U : 1U);
    EXPECT_TRUE(find_booted_instances(groups[0], instance.name).empty());
  }
}

TEST(BackupPolicy, CoversSharedDisksWhichNoImageCanReplace) {
  Instance stateless;
  stateless.roles = {{"server"}};
  EXPECT_FALSE(is_backed_up(stateless, {}));
  stateless.disk = Disk::shared;
  EXPECT_TRUE(is_backed_up(stateless, {}));
  EXPECT_FALSE(is_backed_up(stateless, {{"database"}}));
}

TEST(VerificationGroups, LeaveOutRolesThatNeedTheCloudButNoData) {
  const Read read = read_manifest(R"(generic: {g: {ensure: running,
      edge: {ip: 10.0.0.1, image: a, after: proxy}, proxy: {ip: 10.0.0.2, image: a, after: app},
      app: {ip: 10.0.0.3, overflow: {cloud: aws, max: 1, image: ami-1, types: [t], only: true}},
      archive: {ip: 10.0.0.4, image: a, after: app, stateful: true},
      cache: {ip: 10.0.0.5, image: a}}})",
                                  "g.yaml");
  ASSERT_TRUE(read.resource) << testing::PrintToString(read.messages);
  const auto groups = verification_groups(make_desired(
      std::make_shared<Resource>(*read.resource), std::make_shared<Type>(read.own_type.value())));
  std::set<std::string> names;
  for (const Instance& instance : groups.at(0).instances) names.insert(instance.name.value);
  EXPECT_EQ(names, (std::set<std::string>{"g-archive-1", "g-cache-1"}));
}

TEST(RestoredCopy, ExcludesTheOriginalOfAnImportOnlyAtTheSameAddress) {
  Resource copy = web_with("").resource.value();
  copy.imported_from = "uuid";
  ASSERT_EQ(rename_resource(copy, built_in("web"), {"same", {}, ""}), "");
  EXPECT_EQ(copy.imported_from, "uuid");
  ASSERT_EQ(rename_resource(copy, built_in("web"), {"moved", {}, "10.0.1.1"}), "");
  EXPECT_EQ(copy.imported_from, "");
}

// A backup has the record of its resource, which earlier rules have accepted.
TEST(BackupPolicy, ARecordWithATypoCanBeRestored) {
  const Read read = read_manifest(
      "generic: {g: {ensure: running, guest_setup: cloud-init, vm: [10.0.0.1, a]}}", "g.yaml");
  Resource record = read.resource.value();
  record.memory_kib = 32768;
  record.roles.at({"vm"}).slots.at(0).image = "“a.qcow2”";
  record.cloud_init.ssh_keys = {"\xEF\xBB\xBFssh-ed25519 AAAAC3NzaC1l"};
  record.cloud_init.user_data = "#!/bin/sh\r\ntrue\r\n";
  EXPECT_EQ(find_record_errors(record, read.own_type.value()), std::vector<std::string>{});
}

}  // namespace
}  // namespace cierzo::test::policy_test
