// Runs the guest scripts in real shells and private namespaces, with an empty /run and /var/lib,
// one network interface and a boot ID that the test sets.
#include "resources/guest/scripts.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <thread>

#include "resources/guest/machine_id.hpp"
#include "resources/guest/nocloud_seed.hpp"
#include "resources/guest/qemu_agent_protocol.hpp"
#include "resources/os/subprocess.hpp"
#include "tests/support/drivers/script_purpose.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::scripts_test {
namespace {

namespace fs = std::filesystem;

// A simulated guest that lasts for one test. Each run() runs one script in it.
class Sandbox : public testing::TestWithParam<const char*> {
 protected:
  void SetUp() override {
    const std::string shell = GetParam();
    const auto found = run_program({"sh", "-c", "command -v " + shell.substr(0, shell.find(' '))},
                                   std::chrono::seconds(5));
    // CI runs as root, and tests/packages lists all of these shells.
    SKIP_WITHOUT_ROOT();
    if (!found.ok) GTEST_SKIP() << "not run: this host has no " << shell;
    std::string name = (fs::temp_directory_path() / "cierzo-guest-XXXXXX").string();
    directory_ = mkdtemp(name.data());
    fs::create_directories(directory_ / "run");
    fs::create_directories(directory_ / "etc");
    fs::create_directories(directory_ / "lib");
    fs::create_directories(directory_ / "log");
    set_boot("boot-1");
  }
  void TearDown() override {
    std::error_code error;
    if (!directory_.empty()) fs::remove_all(directory_, error);
  }
  void set_boot(const std::string& boot) { write("boot_id", boot + "\n"); }
  void write(const std::string& name, const std::string& text) {
    std::ofstream(directory_ / name, std::ios::binary) << text;
  }
  std::string read(const std::string& name) {
    std::ifstream in(directory_ / name, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
  }
  // Returns the exit status; `printed_` has what it printed.
  int run(const std::string& script) {
    write("script", script);
    const std::string outer =
        "d=" + directory_.string() +
        "; mount --bind $d/run /run && mount --bind $d/etc /etc && mount --bind $d/lib /var/lib &&"
        " mount --bind $d/log /var/log && mount --bind $d/boot_id /proc/sys/kernel/random/boot_id "
        "&&"
        " mount -t sysfs sys /sys && ip link set lo up &&"
        " ip link add eth7 address 52:54:00:aa:bb:01 type veth peer name other || exit 99\n" +
        std::string(GetParam()) +
        " $d/script >$d/printed 2>&1; echo $? >$d/status;"
        " hostname >$d/hostname; ip -4 -o addr show dev eth7 >$d/addresses;"
        " ip route show >$d/routes";
    const auto ended =
        run_program({"unshare", "-m", "-n", "-u", "sh", "-c", outer}, std::chrono::seconds(20));
    EXPECT_TRUE(ended.ok) << ended.output;
    printed_ = read("printed");
    return std::atoi(read("status").c_str());
  }
  // Runs the script while the one in the file `first` is running, each with its own CIERZO_RUN.
  int run_beside_first(const std::string& script) {
    write("second", script);
    const std::string shell = GetParam(), directory = directory_.string();
    return run("CIERZO_RUN=r1 " + shell + " " + directory + "/first >/dev/null & sleep 0.3\n" +
               "CIERZO_RUN=r2 " + shell + " " + directory + "/second");
  }
  ProbeResult probe() {
    EXPECT_EQ(run(probe_script()), 0);
    return read_probe(printed_);
  }
  static RunScript start(const std::string& text, const std::string& digest) {
    RunScript script;
    script.role = {"server"};
    script.text = text;
    script.input = {{}, "{\"it's\": \"$HOME\\n`x` \\\\\"}\n", digest};
    return script;
  }
  static RunScript stop(const std::string& text, const std::string& digest) {
    auto script = start(text, digest);
    script.kind = ScriptKind::stop;
    return script;
  }

  static RunScript about(ScriptKind kind, const std::string& text, const std::string& digest) {
    auto script = start(text, digest);
    script.kind = kind;
    script.member = {{"f-node-2"}, {"node"}, "10.0.0.12", 2};
    return script;
  }

  // Runs the boothook of the seed for a VM with this address. `reboot` only prints its name.
  void run_boothook(const std::string& address) {
    for (const char* name : {"run/bin", "run/cloud-init", "lib/cloud/instance/sem", "etc/netplan",
                             "etc/cloud/cloud.cfg.d"})
      fs::create_directories(directory_ / name);
    if (!fs::exists(directory_ / "run/bin/cloud-init")) {
      write("etc/netplan/50-cloud-init.yaml", "from cloud-init");
      write("lib/cloud/instance/sem/consume_data", "");
      fs::create_symlink("/bin/true", directory_ / "run/bin/cloud-init");
      // Debian's awk is a link through /etc, which the sandbox replaces.
      fs::create_symlink(fs::canonical("/usr/bin/awk"), directory_ / "run/bin/awk");
    }
    Instance instance;
    instance.access = GuestAccess::none;
    const GuestInterface interface {
      {}, Addressing::fixed, {
        { address, 16 }
      }
    };
    ASSERT_EQ(run("reboot() { echo reboot; }\n" +
                  seed_files(instance, {interface}, "disk").at("vendor-data")),
              0)
        << printed_;
  }
  CloudInitResult probe_cloud_init() {
    EXPECT_EQ(run("PATH=/run/bin:$PATH\n" + probe_script()), 0);
    return read_probe(printed_).cloud_init;
  }

  fs::path directory_;
  std::string printed_;
};

std::string shell_name(const testing::TestParamInfo<const char*>& info) {
  const std::string words = info.param;
  return words.substr(0, words.find(' '));
}
INSTANTIATE_TEST_SUITE_P(Shells, Sandbox, testing::Values("dash", "bash --posix", "busybox sh"),
                         shell_name);

TEST_P(Sandbox, a_successful_start_is_recorded_with_its_digest) {
  EXPECT_TRUE(probe().configured.empty());
  EXPECT_EQ(run(role_script(start("#!/bin/sh\nset -eu\necho 'it works'\n", "d1"))), 0) << printed_;
  EXPECT_EQ(printed_, "it works\n");
  const auto result = probe();
  EXPECT_EQ(result.boot, "boot-1");
  EXPECT_EQ(result.configured, (std::map<RoleName, std::string>{{{"server"}, "d1"}}));
  EXPECT_EQ(read("run/cierzo/resource.json"), "{\"it's\": \"$HOME\\n`x` \\\\\"}\n");
  EXPECT_EQ(fs::status(directory_ / "run/cierzo/resource.json").permissions(), fs::perms(0600));
}

TEST_P(Sandbox, a_start_requests_a_systemd_scope_and_runs_without_one) {
  fs::create_directories(directory_ / "run/systemd/system");
  const std::string bin = directory_.string();
  const std::string script =
      "PATH=" + bin + ":$PATH\nexport bin=" + bin + "\n" + role_script(start("echo works", "d1"));
  for (const char* status : {"0", "1"}) {
    write("busctl", "#!/bin/sh\necho \"$*\" >$bin/asked\nexit " + std::string(status) + "\n");
    fs::permissions(directory_ / "busctl", fs::perms::owner_all);
    EXPECT_EQ(run(script), 0) << printed_;
    EXPECT_EQ(printed_, "works\n");
    const std::string asked = read("asked");
    EXPECT_NE(asked.find(" StartTransientUnit "), asked.npos) << asked;
    EXPECT_NE(asked.find(" cierzo-server."), asked.npos) << asked;
  }
}

TEST_P(Sandbox, a_failed_start_is_not_recorded) {
  EXPECT_EQ(run(role_script(start("exit 3", "d1"))), 3);
  EXPECT_TRUE(probe().configured.empty());
  EXPECT_EQ(run(role_script(start("true", "d1"))), 0);
  EXPECT_EQ(run(role_script(start("set -e; false; echo 'went on'", "d2"))), 1);
  EXPECT_EQ(printed_, "") << "set -e must work";
  EXPECT_EQ(probe().configured[{"server"}], "unfinished") << "a rollback must run d1 again";
  EXPECT_NE(run(role_script(start("if; then", "d3"))), 0) << "a syntax error";
  EXPECT_EQ(probe().configured[{"server"}], "unfinished");
  EXPECT_EQ(run(role_script(start("true", "d1"))), 0);
  EXPECT_EQ(run(role_script(start("false", "d1"))), 1);
  EXPECT_EQ(probe().configured[{"server"}], "d1") << "a failed repair changes no inputs";
}

TEST_P(Sandbox, a_drain_keeps_its_first_start_time_and_a_start_ends_it) {
  auto drain = start("echo '2 jobs are running'; exit 1", "");
  drain.kind = ScriptKind::drain;
  EXPECT_EQ(run(role_script(start("true", "d1"))), 0);
  EXPECT_EQ(run(role_script(drain)), 1);
  EXPECT_EQ(printed_, "2 jobs are running\n");
  const auto asked = probe();
  EXPECT_TRUE(asked.configured.empty()) << "health checks end";
  ASSERT_EQ(asked.drained.count({"server"}), 1U);
  EXPECT_FALSE(asked.drained.at({"server"}).done);
  EXPECT_GE(asked.up, asked.drained.at({"server"}).asked_at);
  write("run/cierzo/roles/server", "drain boot-1 7\n");  // Backdate the drain.
  EXPECT_EQ(run(role_script(drain)), 1);
  EXPECT_EQ(probe().drained.at({"server"}).asked_at, std::chrono::seconds(7));
  drain.text = "true";
  EXPECT_EQ(run(role_script(drain)), 0);
  EXPECT_TRUE(probe().drained.at({"server"}).done);
  EXPECT_EQ(probe().drained.at({"server"}).asked_at, std::chrono::seconds(7));
  EXPECT_EQ(run(role_script(start("exit 1", "d1"))), 1);
  EXPECT_TRUE(probe().drained.empty()) << "even a failed start ends the drain";
  EXPECT_EQ(run(role_script(start("true", "d1"))), 0);
  EXPECT_EQ(probe().configured[{"server"}], "d1");
  set_boot("boot-2");
  EXPECT_EQ(run(role_script(drain)), 0);
  EXPECT_NE(probe().drained.at({"server"}).asked_at, std::chrono::seconds(7));
}

TEST_P(Sandbox, a_member_is_recorded_on_disk_until_it_leaves) {
  const auto join = about(ScriptKind::join, "true", "j1");
  EXPECT_TRUE(probe().joined.empty());
  EXPECT_EQ(run(role_script(join)), 0) << printed_;
  EXPECT_EQ(probe().joined, (std::vector<Joined>{{{"server"}, join.member, "j1", {}}}));
  auto twice = join;  // The same VM in another role.
  twice.member.role = {"store"};
  EXPECT_EQ(run(role_script(twice)), 0);
  EXPECT_EQ(probe().joined.size(), 2U);
  twice.kind = ScriptKind::leave;
  EXPECT_EQ(run(role_script(twice)), 0);
  EXPECT_EQ(probe().joined, (std::vector<Joined>{{{"server"}, join.member, "j1", {}}}));
  set_boot("boot-2");
  EXPECT_EQ(probe().joined, (std::vector<Joined>{{{"server"}, join.member, "", {}}}))
      << "it has not joined in this boot, but may still need a leave";
  EXPECT_EQ(run(role_script(about(ScriptKind::leave, "exit 4", "-"))), 4);
  EXPECT_EQ(probe().joined.size(), 1U) << "it still needs a leave";
  ASSERT_EQ(run(role_script(join)), 0);
  EXPECT_EQ(run(role_script(about(ScriptKind::leave, "exit 4", "-"))), 4);
  EXPECT_EQ(probe().joined, (std::vector<Joined>{{{"server"}, join.member, "", {}}}))
      << "a failed leave invalidates the join";
  EXPECT_EQ(run(role_script(about(ScriptKind::leave, "", "-"))), 0);
  EXPECT_TRUE(probe().joined.empty());
  EXPECT_EQ(run(role_script(about(ScriptKind::leave, "true", "-"))), 0) << "a leave is idempotent";
}

TEST_P(Sandbox, a_failed_join_still_needs_a_leave) {
  EXPECT_EQ(run(role_script(about(ScriptKind::join, "exit 3", "j1"))), 3);
  const auto joined = probe().joined;
  ASSERT_EQ(joined.size(), 1U);
  EXPECT_EQ(joined.front().digest, "");
  EXPECT_EQ(run(role_script(about(ScriptKind::join, "true", "j1"))), 0);
  EXPECT_EQ(run(role_script(about(ScriptKind::join, "exit 3", "j2"))), 3);
  EXPECT_EQ(probe().joined.front().digest, "") << "a failed join invalidates the earlier one";
}

TEST_P(Sandbox, outputs_are_kept_after_a_successful_start) {
  const std::string write_outputs = "printf 'port=80\\nurl=http://it is/?a=b\\n' >>$CIERZO_OUTPUTS";
  EXPECT_EQ(run(role_script(start(write_outputs, "d1"))), 0) << printed_;
  const Outputs outputs = {{"port", "80"}, {"url", "http://it is/?a=b"}};
  EXPECT_EQ(probe().outputs.at({"server"}), outputs);
  EXPECT_EQ(fs::status(directory_ / "run/cierzo/outputs/server").permissions(), fs::perms(0600));
  EXPECT_EQ(run(role_script(start("echo port=81 >>$CIERZO_OUTPUTS; exit 1", "d1"))), 1);
  EXPECT_EQ(probe().outputs.at({"server"}), outputs) << "from the last successful start";
  EXPECT_EQ(run(role_script(start("true", "d2"))), 0);
  EXPECT_TRUE(probe().outputs.empty()) << "each start replaces all outputs";
  for (const char* wrong : {"80", "=80", "a b=80", "1a=80", "a-b=80"}) {
    EXPECT_EQ(run(role_script(start("echo '" + std::string(wrong) + "' >>$CIERZO_OUTPUTS", "d3"))),
              1);
    EXPECT_EQ(printed_, "invalid output line, expected KEY=VALUE: " + std::string(wrong) + "\n");
  }
  const std::string many = "for i in $(seq 33); do echo \"k$i=v\" >>$CIERZO_OUTPUTS; done";
  EXPECT_EQ(run(role_script(start(many, "d3"))), 1);
  EXPECT_NE(printed_.find("limit of 32 lines"), std::string::npos) << printed_;
  EXPECT_EQ(run(role_script(start(write_outputs, "d1"))), 0);
  set_boot("boot-2");
  EXPECT_TRUE(probe().outputs.empty());
}

TEST_P(Sandbox, a_reboot_clears_the_recorded_starts) {
  EXPECT_EQ(run(role_script(start("true", "d1"))), 0);
  set_boot("boot-2");
  const auto result = probe();
  EXPECT_EQ(result.boot, "boot-2");
  EXPECT_TRUE(result.configured.empty()) << "even if /run survives the reboot";
}

TEST_P(Sandbox, a_successful_stop_replaces_the_recorded_start) {
  EXPECT_EQ(run(role_script(start("true", "d1"))), 0);
  EXPECT_EQ(run(role_script(stop("exit 1", "d2"))), 1);
  EXPECT_EQ(probe().configured.size(), 1U);
  EXPECT_EQ(run(role_script(stop("true", "d2"))), 0);
  EXPECT_TRUE(probe().configured.empty());
  EXPECT_EQ(probe().stopped[{"server"}], "d2");
  EXPECT_EQ(run(role_script(start("exit 1", "d3"))), 1);
  EXPECT_TRUE(probe().stopped.empty()) << "a failed start clears the stopped state";
  EXPECT_TRUE(probe().configured.empty());
}

// A restarted agent does not know that the script is still running.
TEST_P(Sandbox, a_second_run_waits_for_the_first_and_finds_the_work_done) {
  const std::string tries = (directory_ / "tries").string();
  const auto script = role_script(start("echo x >>" + tries + "; sleep 0.5", "d1"));
  write("first", script);
  EXPECT_EQ(run_beside_first(script), 0) << printed_;
  EXPECT_EQ(read("tries"), "x\n");
  EXPECT_NE(printed_.find("waiting for an earlier script"), std::string::npos) << printed_;
  EXPECT_EQ(run(script), 0) << "a later request runs the script again";
  EXPECT_EQ(read("tries"), "x\nx\n");
}

TEST_P(Sandbox, the_quick_lock_of_a_former_standby_excludes_other_runs) {
  fs::create_directories(directory_ / "run/cierzo");
  write("run/cierzo/standby", "boot-1\n");
  const std::string script = role_script(start("sleep 1; echo ran >>/run/count", "d1"));
  write("first", script);
  EXPECT_EQ(run_beside_first(script), 0) << printed_;
  fs::remove(directory_ / "run/cierzo/server.lock");
  write("run/cierzo/server.lock.after..", "999999992 r2\n");
  EXPECT_EQ(run(script), 1) << printed_;
  EXPECT_EQ(read("run/count"), "ran\n");
}

TEST_P(Sandbox, a_second_run_does_the_work_where_the_first_failed) {
  const std::string tries = (directory_ / "tries").string();
  const auto script = role_script(start("echo x >>" + tries + "; sleep 0.5; [ -e " +
                                            (directory_ / "again").string() + " ] || { : >" +
                                            (directory_ / "again").string() + "; exit 1; }",
                                        "d1"));
  write("first", script);
  EXPECT_EQ(run_beside_first(script), 0) << printed_;
  EXPECT_EQ(read("tries"), "x\nx\n");
  EXPECT_EQ(probe().configured[RoleName{"server"}], "d1");
}

// The first run is killed, and its daemons have other pids than the lock names.
TEST_P(Sandbox, a_daemon_of_an_earlier_run_does_not_hold_the_lock) {
  write("first", role_script(start("sleep 3 >/dev/null 2>&1 & kill -KILL $$", "d1")));
  EXPECT_EQ(run_beside_first(role_script(start("echo again", "d2"))), 0);
  EXPECT_EQ(printed_.find("waiting"), std::string::npos) << printed_;
}

// The runs race for the lock that the previous round left behind.
TEST_P(Sandbox, concurrent_runs_are_mutually_exclusive) {
  const std::string directory = directory_.string(), shell = GetParam();
  const std::string text = "mkdir " + directory + "/busy || echo two >>" + directory + "/two\n" +
                           "echo x >>" + directory + "/done; rmdir " + directory + "/busy";
  constexpr int rounds = 6, runs = 5;
  for (int run = 0; run < runs; ++run) {  // Distinct digests, so that each has work to do.
    write("run" + std::to_string(run),
          "sleep() { :; }\n" + role_script(start(text, "d" + std::to_string(run))));
  }
  EXPECT_EQ(this->run("round=0; while [ $round -lt " + std::to_string(rounds) +
                      " ]; do for run in 0 1 2 3 4; do CIERZO_RUN=r$round-$run " + shell + " " +
                      directory + "/run$run & done; wait; round=$((round + 1)); done"),
            0);
  EXPECT_EQ(read("two"), "") << printed_;
  EXPECT_EQ(read("done").size(), 2U * rounds * runs) << printed_;
  EXPECT_TRUE(fs::exists(directory_ / "run/cierzo/server.lock"));
  const auto files = std::distance(fs::directory_iterator(directory_ / "run/cierzo"), {});
  EXPECT_EQ(files, 4) << "the lock, the facts, the outputs and resource.json";
}

// Two runs were killed after they had claimed the lock.
TEST_P(Sandbox, the_claim_of_a_killed_run_is_taken_over) {
  fs::create_directories(directory_ / "run/cierzo");
  write("run/cierzo/server.lock", "999999991 r1\n");
  write("run/cierzo/server.lock.after.999999991.r1", "999999992 r2\n");
  write("run/cierzo/server.lock.after.999999992.r2", "999999993 r3\n");
  EXPECT_EQ(run(role_script(start("echo begun", "d1"))), 0);
  EXPECT_EQ(printed_, "begun\n");
  EXPECT_FALSE(fs::exists(directory_ / "run/cierzo/server.lock.after.999999991.r1"));
  EXPECT_FALSE(fs::exists(directory_ / "run/cierzo/server.lock.after.999999992.r2"));
}

TEST_P(Sandbox, an_unwritable_lock_fails_the_script) {
  const auto script = role_script(start("echo begun", "d1"));
  EXPECT_EQ(run("mount -t tmpfs -o size=8k full /run; mkdir -p /run/cierzo/roles;"
                " head -c 9000 /dev/zero >/run/data 2>/dev/null\n" +
                script),
            1);
  EXPECT_NE(printed_.find("cannot write /run/cierzo/server.lock"), std::string::npos) << printed_;
}

TEST_P(Sandbox, a_script_may_name_its_interpreter) {
  EXPECT_EQ(run(role_script(start("#!/bin/bash\na=(1 2 3); exit ${#a[@]}\n", "d1"))), 3);
  EXPECT_EQ(run(role_script(start("#!/usr/bin/env sh\necho \"it's '$((1 + 1))'\"", "d1"))), 0);
  EXPECT_EQ(printed_, "it's '2'\n");
}

TEST_P(Sandbox, a_health_check_returns_its_status_and_records_nothing) {
  RoleCheck check;
  check.role = {"server"};
  check.text = "#!/bin/sh\nset -eu\necho 'no answer'\nexit 42";
  EXPECT_EQ(run(check_script(check)), 42);
  EXPECT_EQ(printed_, "no answer\n");
  EXPECT_FALSE(fs::exists(directory_ / "run/cierzo"));
  check.text = "#!/bin/bash\na=(1 2); exit ${#a[@]}\n";
  EXPECT_EQ(run(check_script(check)), 2);
}

TEST_P(Sandbox, the_cpu_time_is_the_average_of_the_guests_cpus) {
  write("stat",
        "cpu  600 20 100 9000 500 30 50 0 0 0\ncpu0 300 10 50 4500 250 15 25 0 0 0\n"
        "cpu1 300 10 50 4500 250 15 25 0 0 0\nintr 1 2 3\nctxt 4\n");
  RoleCheck metrics;
  metrics.role = {"server"};
  metrics.text = "echo load=1";
  metrics.cpu = true;
  EXPECT_EQ(run("mount --bind " + (directory_ / "stat").string() + " /proc/stat\n" +
                metrics_script(metrics)),
            0);
  EXPECT_EQ(printed_, "cpu_ticks_total=400\nload=1\n");
}

TEST_P(Sandbox, a_guest_gets_its_address_and_names) {
  const Configure configure{
      {}, "10.77.1.11", "", "web-server-1", "127.0.0.1 localhost\n10.1 a'$b\n", "n1"};
  const GuestInterface interface {
    "52:54:00:AA:BB:01", Addressing::fixed, {{"10.77.1.11", 16, "10.77.0.1"}}, {
      "10.77.0.2", "10.77.0.3"
    }
  };
  EXPECT_EQ(run(configure_script(configure, {interface})), 0) << printed_;
  EXPECT_NE(read("addresses").find("inet 10.77.1.11/16 brd 10.77.255.255"), std::string::npos);
  EXPECT_NE(read("routes").find("default via 10.77.0.1 dev eth7"), std::string::npos);
  EXPECT_EQ(read("hostname"), "web-server-1\n");
  EXPECT_EQ(read("etc/hostname"), "web-server-1\n");
  EXPECT_EQ(read("etc/hosts"), "127.0.0.1 localhost\n10.1 a'$b\n");
  EXPECT_EQ(read("etc/resolv.conf"), "nameserver 10.77.0.2\nnameserver 10.77.0.3\n");
  EXPECT_EQ(probe().network_digest, "n1");
  set_boot("boot-2");
  EXPECT_EQ(probe().network_digest, "");
}

// The lengths of the serial numbers include the codes of a tab and of a newline.
TEST_P(Sandbox, a_scsi_volume_is_found_by_its_whole_serial_number) {
  std::string script = "mount --bind " + (directory_ / "block").string() + " /sys/block\n";
  const std::string part = require_volumes_snippet({{"data", {1 << 20, "/data"}}});
  script += part.substr(0, part.find("require_volume()"));
  std::string disk = "block/sda";
  for (const std::string serial : {"vol-data", "vol-data1", "vol-data12", "vol-vol-data"}) {
    fs::create_directories(directory_ / disk / "device");
    write(disk + "/device/vpd_pg80",
          std::string("\0\x80\0", 3) + static_cast<char>(serial.size()) + serial);
    script += "find_volume data " + serial + " && echo $device\n";
    ++disk.back();
  }
  fs::create_directories(directory_ / disk);  // It has no serial number.
  EXPECT_EQ(run(script + "find_volume dat vol-dat"), 1);
  EXPECT_EQ(printed_, "/dev/sda\n/dev/sdb\n/dev/sdc\n/dev/sdd\n");
}

// Each run has a mount namespace of its own, so the second one finds the directory uncovered.
TEST_P(Sandbox, a_standby_covers_its_mount_points_once_in_a_boot) {
  write("standby", standby_script({.volumes = {{"cz-test", {1 << 20, "/var/lib/cz-test"}}}}));
  const std::string script = "(sync() { :; }; . " + (directory_ / "standby").string() +
                             ") || exit 9; touch /var/lib/cz-test/file";
  EXPECT_EQ(run(script), 1) << printed_;
  EXPECT_EQ(run(script), 0) << printed_;
}

std::string preparation(const std::string& text, const std::string& digest) {
  return standby_role_script({{"server"}, text, {}, {}}, digest);
}
const Configure takeover{{}, "10.77.1.11", "", "web-server-1", "", "n1", NetworkBy::image};

TEST_P(Sandbox, prepare_standby_runs_once_for_each_digest_and_never_after_a_takeover) {
  fs::create_directories(directory_ / "run/cierzo");
  write("run/cierzo/standby", "boot-1\n");
  EXPECT_EQ(run(preparation("echo failed >>/run/ran; exit 3", "d1")), 3) << printed_;
  for (const std::string digest : {"d1", "d1", "d2"})
    EXPECT_EQ(run(preparation("echo " + digest + " >>/run/ran", digest)), 0) << printed_;
  EXPECT_EQ(run(configure_script(takeover, {})), 0) << printed_;
  write("run/cierzo/network", "");  // As while that script is still running.
  EXPECT_EQ(run(preparation("echo late >>/run/ran", "d3")), 0) << printed_;
  EXPECT_EQ(read("run/ran"), "failed\nd1\nd2\n");
}

TEST_P(Sandbox, a_takeover_kills_a_running_prepare_standby) {
  fs::create_directories(directory_ / "run/cierzo");
  write("run/cierzo/standby", "boot-1\n");
  write("first", preparation(": >/run/began; sleep 15; : >/run/ended", "d1"));
  write("second", configure_script(takeover, {}));
  const std::string shell = GetParam() + (" " + directory_.string());
  EXPECT_EQ(run("CIERZO_RUN=preparation$$ " + shell + "/first &\n" +
                "until [ -e /run/began ]; do sleep 0.05; done\n" + shell + "/second && wait $!"),
            137)
      << printed_;
  EXPECT_FALSE(fs::exists(directory_ / "run/ended"));
}

TEST_P(Sandbox, the_services_of_a_standby_wait_until_all_roles_have_started) {
  const std::string fakes =
      "sync() { :; }; systemctl() { [ $1 != start ] || echo $3 >>/run/started; }\n";
  const std::string hold = "etc/systemd/system/db.service.d/cierzo-held.conf";
  Configure configure{{}, "10.77.1.11", "", "web-server-1", "", "n1", NetworkBy::image};
  configure.roles_with_start = {{"server"}, {"cache"}};
  RunScript cache = start("true", "d1");
  cache.role = {"cache"};
  fs::create_directories(directory_ / "run/cierzo");
  write("run/cierzo/stopped-units", "db.service\n");
  EXPECT_EQ(run(fakes + standby_script({})), 0) << printed_;
  EXPECT_EQ(run(fakes + configure_script(configure, {})), 0) << printed_;
  EXPECT_EQ(run(fakes + role_script(cache)), 0) << printed_;
  EXPECT_EQ(run(fakes + role_script(start("false", "d1"))), 1) << printed_;
  EXPECT_EQ(read("run/started"), "");
  EXPECT_NE(read(hold), "");
  EXPECT_EQ(run(fakes + role_script(start("true", "d1"))), 0) << printed_;
  EXPECT_EQ(run(fakes + role_script(start("true", "d2"))), 0) << printed_;
  EXPECT_EQ(read("run/started"), "db.service\n");
  EXPECT_EQ(read(hold), "");

  write("lib/cierzo/held-units", "other.service\n");
  configure.roles_with_start.clear();
  EXPECT_EQ(run(fakes + configure_script(configure, {})), 0) << printed_;
  EXPECT_EQ(read("run/started"), "db.service\nother.service\n");
}

TEST_P(Sandbox, the_services_of_a_new_image_wait_for_start_if_a_volume_has_data) {
  const std::string fakes = R"sh(mount -t tmpfs none /sys/block && mkdir /sys/block/vdzz || exit 9
echo vol-data >/sys/block/vdzz/serial; echo 4096 >/sys/block/vdzz/size
mount() { :; }; sync() { :; }; od() { echo 256; }; ls() { :; }; grep() { false; }
systemctl() { [ $1 != start ] || echo $3 >>/run/started; }
)sh";
  Configure configure{{}, "10.77.1.11", "", "web-server-1", "", "n1", NetworkBy::image};
  configure.roles_with_start = {{"server"}};
  GuestDisks disks;
  disks.volumes["data"].mount = "/run/data";
  fs::create_directories(directory_ / "run/cierzo");
  write("run/cierzo/stopped-units", "db.service\n");
  EXPECT_EQ(run(fakes + configure_script(configure, {}, disks)), 0) << printed_;
  EXPECT_EQ(read("run/started"), "");
  EXPECT_EQ(run(fakes + role_script(start("true", "d1"))), 0) << printed_;
  EXPECT_EQ(read("run/started"), "db.service\n");
}

TEST_P(Sandbox, a_start_that_keeps_failing_gets_its_service_without_the_filter_again) {
  const std::string fakes = R"sh(systemctl() {
  case $1 in
    start) echo active >/run/state ;;
    stop) echo inactive >/run/state ;;
    is-active) cat /run/state ;;
  esac
}
)sh";
  const RunScript failing = start(
      "cat /run/state >>/run/seen; ls /run/systemd/system/db.service.d >>/run/seen; false", "d1");
  fs::create_directories(directory_ / "lib/cierzo");
  fs::create_directories(directory_ / "run/systemd/system/db.service.d");
  write("lib/cierzo/held-units", "db.service\n");
  write("run/state", "inactive\n");
  for (int attempt = 1; attempt <= 7; ++attempt) {
    write("run/seen", "");
    EXPECT_EQ(run(fakes + role_script(failing)), 1) << printed_;
    const bool is_held = attempt == 1 || attempt == 6;
    EXPECT_EQ(read("run/seen"), is_held ? "inactive\n" : "active\ncierzo-local.conf\n") << attempt;
  }
}

TEST_P(Sandbox, only_a_takeover_restarts_the_dhcp_client_of_the_guest) {
  const Configure configure{{}, "10.77.1.11", "", "web-server-1", "", "n1", NetworkBy::image};
  // The pipe ends only with the background process.
  const std::string script = "setsid() { echo \"restarted $4\" >&4; }\n{\n" +
                             configure_script(configure, {}) + "} 4>&1 | cat";
  fs::create_directories(directory_ / "run/cierzo");
  write("run/cierzo/standby", "boot-1\n");
  write("run/dhclient.eth7.pid", "1\n");
  for (const char* expected : {"restarted eth7\n", ""}) {
    run(script);
    EXPECT_EQ(printed_, expected);
  }
}

// The disks of release 0.1.0 have no record of the ID's owner.
TEST_P(Sandbox, a_disk_without_a_record_gets_a_new_machine_id_only_as_a_copy) {
  const std::string id = std::string(32, 'a') + "\n";
  const std::string localhost = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n";
  const auto keeps_id = [&](const std::string& hosts, std::vector<GuestAddress> addresses) {
    fs::remove(directory_ / "lib/cierzo/machine-id");
    write("etc/machine-id", id);
    write("etc/hosts", hosts);
    const GuestInterface interface { {}, Addressing::fixed, std::move(addresses) };
    EXPECT_EQ(run(renew_machine_id_at_boot_snippet("wiki", {interface})), 0) << printed_;
    EXPECT_EQ(read("lib/cierzo/machine-id"), "wiki " + read("etc/machine-id"));
    return read("etc/machine-id") == id;
  };
  const std::vector<GuestAddress> fixed{{"10.0.0.2", 16}};
  EXPECT_FALSE(keeps_id(localhost + "10.0.0.1 wiki-old\n", fixed));
  EXPECT_TRUE(keeps_id(localhost + "10.0.0.1 db\n10.0.0.9 wiki\n", fixed));
  EXPECT_TRUE(keeps_id(localhost + "10.0.0.1 db\n", {})) << "a VM with DHCP is not listed";
  EXPECT_TRUE(keeps_id(localhost, fixed)) << "a built image";
  EXPECT_TRUE(keeps_id("127.0.0.1 localhost\n127.0.1.1 debian\n::1 localhost\n", fixed));
}

TEST_P(Sandbox, a_missing_interface_is_reported) {
  const Configure configure{{}, "10.77.1.11", "", "web-server-1", "", "n1"};
  EXPECT_EQ(run(configure_script(configure, {GuestInterface{"52:54:00:00:00:99"}})), 1);
  EXPECT_NE(printed_.find("52:54:00:00:00:99"), std::string::npos) << printed_;
  EXPECT_EQ(probe().network_digest, "");
}

// The script waits for cloud-init, which sets everything except /etc/hosts.
TEST_P(Sandbox, a_guest_with_cloud_init_gets_only_its_hosts_file) {
  const Configure configure{{},   "10.77.1.11",         "", "web-server-1", "10.1 other\n",
                            "n1", NetworkBy::cloud_init};
  const std::string script = configure_script(
      configure, {GuestInterface{{}, Addressing::fixed, {{"10.77.1.11", 16}}, {"10.77.0.2"}}});
  const std::string install_cloud_init =
      "mkdir -p /run/bin; PATH=/run/bin:$PATH\n"
      "printf '#!/bin/sh\\necho \"$@\" >/run/asked\\nexit 1\\n' >/run/bin/cloud-init\n"
      "chmod +x /run/bin/cloud-init\n";
  EXPECT_EQ(run(script), 1);
  EXPECT_NE(printed_.find("cloud-init is not installed"), std::string::npos) << printed_;
  EXPECT_EQ(run(install_cloud_init + script), 1);
  EXPECT_NE(printed_.find("did not set the address 10.77.1.11"), std::string::npos) << printed_;
  EXPECT_EQ(probe().network_digest, "");
  const std::string set = install_cloud_init + "ip addr add 10.77.1.11/16 dev eth7\n";
  EXPECT_EQ(run(set + script), 0) << printed_;
  EXPECT_EQ(read("run/asked"), "status --wait\n");
  EXPECT_EQ(read("etc/hosts"), "10.1 other\n");
  EXPECT_FALSE(fs::exists(directory_ / "etc/resolv.conf"));
  EXPECT_FALSE(fs::exists(directory_ / "etc/hostname"));
  EXPECT_EQ(probe().network_digest, "n1");
}

TEST_P(Sandbox, a_failure_of_cloud_init_is_reported_until_it_is_removed) {
  const Configure configure{{}, "", "", "web-server-1", "", "n1", NetworkBy::cloud_init};
  const auto configure_guest = [&] {
    return run("PATH=/run/bin:$PATH\n" + configure_script(configure, {}));
  };
  for (const char* name : {"run/bin", "run/cloud-init", "lib/cloud/instance"})
    fs::create_directories(directory_ / name);
  fs::create_symlink("/bin/true", directory_ / "run/bin/cloud-init");
  write("run/cloud-init/status.json", "{}");
  EXPECT_EQ(probe().cloud_init, CloudInitResult{CloudInitResult::State::running});
  write("run/cloud-init/result.json", R"json({
 "v1": {
  "datasource": "DataSourceNoCloud [seed=/dev/vdb]",
  "errors": [
   "('packages', Error(\"Failed.\\nExit code: 100\"))",
   "('scripts_user', RuntimeError('Runparts: 1 failures (runcmd)'))"
  ]
 }
}
)json");
  ASSERT_EQ(configure_guest(), 0) << printed_;
  const CloudInitResult failed{
      .error =
          "('packages', Error(\"Failed. Exit code: 100\")) | "
          "('scripts_user', RuntimeError('Runparts: 1 failures (runcmd)'))"};
  EXPECT_EQ(probe().cloud_init, failed);

  const std::string result = read("run/cloud-init/result.json");
  write("run/cloud-init/result.json", "{\n \"v1\": {\n  \"errors\": []\n }\n}\n");
  set_boot("boot-2");
  ASSERT_EQ(configure_guest(), 0) << printed_;
  EXPECT_EQ(probe().cloud_init, failed) << "a reboot does not repeat the failed work";

  write("run/cloud-init/result.json", result);
  fs::remove(directory_ / "lib/cloud/instance/cierzo-failure");
  ASSERT_EQ(configure_guest(), 0) << printed_;
  EXPECT_EQ(probe().cloud_init, CloudInitResult{});
}

TEST_P(Sandbox, a_failure_that_only_the_log_of_the_first_boot_shows_is_reported_once) {
  const auto configure_guest = [&](const std::string& boot) {
    set_boot(boot);
    run_boothook("10.77.1.11");
    write("lib/cloud/instance/sem/config_scripts_user", "");
    write("run/cloud-init/result.json", "{\n \"v1\": {\n  \"errors\": []\n }\n}\n");
    const Configure configure{{}, "", "", "web-server-1", "", "n1", NetworkBy::cloud_init};
    EXPECT_EQ(run("PATH=/run/bin:$PATH\n" + configure_script(configure, {})), 0) << printed_;
    return probe_cloud_init().error;
  };
  write("log/cloud-init.log",
        R"(1 - log_util.py[WARNING]: Running module of_the_image (<module 'a'>) failed
2 - main.py[DEBUG]: [local] init will now be targeting instance id: disk. new=True
3 - util.py[WARNING]: Failed loading yaml blob. Invalid format at line 4
3 - util.py[WARNING]: Failed loading yaml blob. Invalid format at line 4
4 - schema.py[WARNING]: cloud-config failed schema validation!
5 - log_util.py[WARNING]: Running module scripts_user (<module 'b' from '/b.py'>) failed
6 - main.py[DEBUG]: [local] init will now be targeting instance id: disk. new=False
)");
  EXPECT_EQ(
      configure_guest("boot-1"),
      "Failed loading yaml blob. Invalid format at line 4 | Running module scripts_user failed");
  fs::remove(directory_ / "lib/cloud/instance/cierzo-failure");
  EXPECT_EQ(configure_guest("boot-2"), "");
}

TEST_P(Sandbox, cloud_init_has_not_finished_while_its_reboot_is_due) {
  run_boothook("10.77.1.11");
  write("run/cloud-init/status.json", "{}");
  write("run/cloud-init/result.json", "{}");
  const auto runs_with = [&](const std::string& log) {
    write("log/cloud-init.log", log);
    return probe_cloud_init().state == CloudInitResult::State::running;
  };
  const std::string due = "[DEBUG]: After pid 7 ends, will execute: shutdown -r now\n";
  EXPECT_TRUE(runs_with(due));
  EXPECT_TRUE(runs_with("[DEBUG]: After pid 7 ends, will execute: shutdown -r +0 Goodbye\n"));
  EXPECT_TRUE(runs_with("[DEBUG]: After pid 7 ends, will execute: reboot -d 0\n"));
  EXPECT_FALSE(runs_with("[DEBUG]: After pid 7 ends, will execute: shutdown -r +30\n"));
  EXPECT_FALSE(runs_with(due + "check_condition command (false): exited 1. condition not met.\n"));
  EXPECT_FALSE(runs_with(due + "[DEBUG]: Cloud-init v. 25.1.4 running 'init-local' at Sun\n"));
  fs::last_write_time(directory_ / "run/cloud-init/result.json",
                      fs::file_time_type::clock::now() - std::chrono::minutes(5));
  EXPECT_FALSE(runs_with(due)) << "the shutdown has failed";
}

TEST_P(Sandbox, a_changed_network_takes_one_extra_boot_unless_the_guest_has_its_own) {
  const auto boot_with = [&](const std::string& address) {
    run_boothook(address);
    return printed_ + read("etc/cloud/cloud.cfg.d/99-cierzo-network.cfg");
  };
  EXPECT_EQ(boot_with("10.77.1.11"), "");
  EXPECT_EQ(boot_with("10.77.1.11"), "");
  EXPECT_EQ(boot_with("10.77.1.12"), "reboot\nupdates: {network: {when: [boot]}}\n");
  write("etc/netplan/50-cloud-init.yaml", "from cloud-init");
  EXPECT_EQ(boot_with("10.77.1.12"), "");
  EXPECT_EQ(boot_with("10.77.1.12"), "");
  EXPECT_TRUE(boot_with("10.77.1.13").starts_with("reboot\n"));
  EXPECT_EQ(boot_with("10.77.1.13"), "");
  fs::last_write_time(directory_ / "etc/netplan/50-cloud-init.yaml",
                      fs::file_time_type::clock::now() + std::chrono::minutes(5));
  EXPECT_EQ(boot_with("10.77.1.14"), "");
  fs::rename(directory_ / "etc/netplan/50-cloud-init.yaml", directory_ / "etc/netplan/own.yaml");
  EXPECT_EQ(boot_with("10.77.1.14"), "");
}

TEST_P(Sandbox, a_used_disk_without_a_record_of_its_network_gets_the_declared_one) {
  run_boothook("10.77.1.11");
  fs::remove(directory_ / "lib/cloud/instance/cierzo-network");
  write("lib/cloud/instance/sem/config_scripts_user", "");
  for (const char* printed : {"reboot\n", "", ""}) {
    run_boothook("10.77.1.12");
    EXPECT_EQ(printed_, printed);
  }
}

TEST_P(Sandbox, network_image_changes_nothing) {
  const Configure configure{{},   "10.77.1.11",    "", "web-server-1", "10.1 other\n",
                            "n1", NetworkBy::image};
  EXPECT_EQ(run(configure_script(configure, {})), 0) << printed_;
  EXPECT_TRUE(fs::is_empty(directory_ / "etc"));
  EXPECT_EQ(read("addresses"), "");
  EXPECT_EQ(probe().network_digest, "n1");
}

// Runs the shell wrapper as the guest agent would. The first line of output is the token.
class Command : public Sandbox {
 protected:
  int run_command(const std::string& script, const std::string& log, int limit,
                  const std::string& before_all = "") {
    const std::string request = exec_request({"", {}, log, std::chrono::seconds(limit)}, token_);
    const std::string before = R"("arg":["-c",")";
    std::string wrapper;  // With the JSON escapes decoded.
    for (auto at = request.find(before) + before.size(); request[at] != '"'; ++at) {
      if (request[at] == '\\') ++at;
      wrapper += request[at - 1] == '\\' && request[at] == 'n' ? '\n' : request[at];
    }
    write("body", script);
    return run(before_all + "export CIERZO_LOG=" + log + " CIERZO_TOKEN=" + token_ +
               " CIERZO_LIMIT=" + std::to_string(limit) + " CIERZO_SCRIPT_0=\"$(cat " +
               (directory_ / "body").string() + ")\"\n" + wrapper);
  }
  // Waits until no process matches the name. The sandbox shares this host's PID namespace.
  bool ends_soon(const std::string& name) {
    for (int i = 0; i < 50; ++i) {
      const auto found = run_program({"pgrep", "-f", name}, std::chrono::seconds(5));
      if (!found.ok) return true;
      // Poll for at most 50 rounds.
      std::this_thread::sleep_for(std::chrono::milliseconds(50));
    }
    return false;
  }

  // A timeout kills every process with this token, so tests that run at once need their own.
  const std::string token_ = "t-" + std::to_string(getpid()) + "-1";
};

TEST_P(Command, prints_its_token_and_the_end_of_its_output) {
  EXPECT_EQ(run_command("echo one; echo two >&2; exit 3", "log", 5), 3);
  EXPECT_EQ(printed_, token_ + "\none\ntwo\n");
  EXPECT_EQ(read("run/cierzo/log/log"), "one\ntwo\n");
  EXPECT_EQ(run_command("head -c 1000000 /dev/zero | tr '\\\\0' x", "log", 5), 0);
  EXPECT_EQ(printed_.size(), token_.size() + 1 + 8192) << "a megabyte without a newline";
}

TEST_P(Command, without_a_log_writes_nothing) {
  EXPECT_EQ(run_command("echo one; exit 4", "", 5), 4);
  EXPECT_EQ(printed_, token_ + "\none\n");
  EXPECT_FALSE(fs::exists(directory_ / "run/cierzo"));
}

// This includes processes that ignore SIGTERM or have left the process group.
TEST_P(Command, is_killed_with_its_children_after_the_timeout) {
  const std::string name = "4321.5" + std::to_string(getpid());
  EXPECT_EQ(
      run_command("trap '' TERM; echo begun; setsid sleep " + name + " & sleep " + name, "log", 1),
      137);
  EXPECT_EQ(printed_, token_ + "\nbegun\n");
  EXPECT_TRUE(ends_soon("sleep " + name));
}

// The daemons are the service, and write to the log.
TEST_P(Command, leaves_its_daemons_running) {
  const std::string name = "4322.5" + std::to_string(getpid());
  EXPECT_EQ(run_command("sleep " + name + " & echo done", "log", 5), 0);
  EXPECT_EQ(printed_, token_ + "\ndone\n");
  EXPECT_TRUE(run_program({"pkill", "-f", "sleep " + name}, std::chrono::seconds(5)).ok);
}

TEST_P(Command, runs_and_warns_when_its_log_is_unwritable) {
  write("run/cierzo", "a file in the way");
  EXPECT_EQ(run_command("echo lost; exit 5", "log", 5), 5);
  EXPECT_NE(printed_.find("cannot write /run/cierzo/log/log, so the output is discarded: "),
            std::string::npos)
      << printed_;
  EXPECT_EQ(printed_.find("lost\n"), std::string::npos);
  fs::remove(directory_ / "run/cierzo");
  const std::string full =
      "mount -t tmpfs -o size=8k full /run; mkdir -p /run/cierzo/log;"
      " head -c 9000 /dev/zero >/run/data 2>/dev/null\n";
  EXPECT_EQ(run_command("echo lost; exit 6", "log", 5, full), 6);
  EXPECT_NE(printed_.find("the output is discarded"), std::string::npos) << printed_;
}

INSTANTIATE_TEST_SUITE_P(Shells, Command, testing::Values("dash", "bash --posix", "busybox sh"),
                         shell_name);

TEST(Guest, probe_output_needs_a_boot_id) {
  EXPECT_TRUE(read_probe("").boot.empty());
  EXPECT_TRUE(read_probe("start server d1\n").configured.empty()) << "truncated";
  const auto result = read_probe("noise\nstart a d1\nstop b d2\nnetwork n\nboot x\n");
  EXPECT_EQ(result.boot, "x");
  EXPECT_EQ(result.network_digest, "n");
  EXPECT_EQ(result.configured.size(), 1U);
  EXPECT_EQ(result.stopped.size(), 1U);
}

TEST(Guest, drains_and_members_are_parsed) {
  const auto result = read_probe(
      "up 90\nmember head j1 f-node-1 node 10.0.0.11 1\nmember head - f-node-2 node 10.0.0.12 2\n"
      "member head j1 f-node-3 node 10.0.0.13 -3\nmember head f-node-4\ndrain node 30\n"
      "drained head 40\ndrain other soon\nmember head j1 ../up node 10.0.0.11 1\n"
      "start head " +
      std::string(5000, 'a') + "\nboot x\n");
  EXPECT_TRUE(result.configured.empty()) << "invalid facts are dropped";
  EXPECT_EQ(result.up, std::chrono::seconds(90));
  ASSERT_EQ(result.joined.size(), 2U) << "the other lines are invalid";
  EXPECT_EQ(result.joined[0],
            (Joined{{"head"}, {{"f-node-1"}, {"node"}, "10.0.0.11", 1}, "j1", {}}));
  EXPECT_EQ(result.joined[1].digest, "");
  ASSERT_EQ(result.drained.size(), 2U);
  EXPECT_FALSE(result.drained.at({"node"}).done);
  EXPECT_TRUE(result.drained.at({"head"}).done);
  EXPECT_EQ(result.drained.at({"head"}).asked_at, std::chrono::seconds(40));
}

TEST(Guest, every_script_states_its_purpose) {
  using Kind = ScriptPurpose::Kind;
  RunScript run;
  run.role = {"server"};
  run.input.digest = "d1";
  auto purpose = script_purpose(role_script(run));
  EXPECT_EQ(purpose.kind, Kind::start);
  EXPECT_EQ(purpose.role.value, "server");
  EXPECT_EQ(purpose.digest, "d1");
  run.kind = ScriptKind::stop;
  EXPECT_EQ(script_purpose(role_script(run)).kind, Kind::stop);
  run.kind = ScriptKind::drain;
  EXPECT_EQ(script_purpose(role_script(run)).kind, Kind::drain);
  run.member = {{"f-node-2"}, {"node"}, "10.0.0.12", 2};
  run.kind = ScriptKind::join;
  purpose = script_purpose(role_script(run));
  EXPECT_EQ(purpose.kind, Kind::join);
  EXPECT_EQ(purpose.digest, "d1");
  EXPECT_EQ(purpose.member, run.member);
  run.kind = ScriptKind::leave;
  EXPECT_EQ(script_purpose(role_script(run)).kind, Kind::leave);
  EXPECT_EQ(script_purpose(probe_script()).kind, Kind::probe);
  RoleCheck check;
  check.role = {"server"};
  EXPECT_EQ(script_purpose(check_script(check)).kind, Kind::check);
  EXPECT_EQ(script_purpose(check_script(check)).role.value, "server");
  EXPECT_EQ(script_purpose(metrics_script(check)).kind, Kind::metrics);
  Configure configure;
  configure.digest = "n1";
  purpose = script_purpose(configure_script(configure, {}));
  EXPECT_EQ(purpose.kind, Kind::configure);
  EXPECT_EQ(purpose.digest, "n1");
  EXPECT_EQ(script_purpose("echo hello").kind, Kind::other);
}

TEST(Guest, the_load_is_read_from_the_last_load_line) {
  EXPECT_EQ(read_load("jobs=3\nload=7\n"), 7);
  EXPECT_EQ(read_load("load=0"), 0);
  EXPECT_EQ(read_load("load=0.2"), 1);
  EXPECT_EQ(read_load("load=7\nload=8\nqueue=1"), 8) << "the last one counts";
  for (const char* none : {"", "load", "load=", "load=-1", "load=NaN", "load= 1", "load=many",
                           "load=99999999999", "payload=3", "7"}) {
    EXPECT_EQ(read_load(none), std::nullopt) << none;
  }
  EXPECT_EQ(read_load("load=3\nload=much"), std::nullopt) << "the last line is invalid";
}

}  // namespace
}  // namespace cierzo::scripts_test
