// Runs real programs. The reboot program is always a script of the test.
#include "agent/worker/upgrade/programs.hpp"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>
#include <thread>

#include "agent/proto/jobs/records.hpp"
#include "resources/os/files.hpp"
#include "tests/support/scratch_directory.hpp"

namespace cierzo::programs_test {
namespace {

using Order = jobs::UpgradeOrder;

class UpgradeProgram : public testing::Test {
 protected:
  UpgradeProgram() {
    install("reboot", "echo >>reboots");
    restart_agent();
  }

  std::string at(const std::string& name) const { return directory_.path + "/" + name; }
  void install(const std::string& name, const std::string& script) {
    std::ofstream(at(name)) << "#!/bin/sh\ncd " << directory_.path << "\n" << script << "\n";
    ::chmod(at(name).c_str(), 0755);
  }
  void restart_agent() {
    perform_ = make_upgrade_performer(
        {at("upgrade"), at("reboot"), at("state"), "boot", false, at("flag")});
  }
  jobs::UpgradeReport send(Order::Action action, const char* job = "a", const char* boot = "boot") {
    Order order;
    order.set_action(action);
    order.set_job(job);
    order.set_boot(boot);
    jobs::UpgradeReport report;
    perform_(order, report);
    return report;
  }
  // Repeats the order until the program of the job "a" runs, or has ended.
  jobs::UpgradeReport run_until(bool is_running) {
    for (int polls = 0; polls < 6000; ++polls) {
      const jobs::UpgradeReport report = send(Order::RUN);
      if (report.job() == "a" && report.is_running() == is_running) return report;
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    throw std::runtime_error("the program did not reach that state");
  }

  test::ScratchDirectory directory_;
  PerformUpgradeOrder perform_;
};

TEST_F(UpgradeProgram, RunsOnceAndExcludesOtherJobsAndTheReboot) {
  install("gate", "");
  install("upgrade",
          "echo $CIERZO_JOB $(umask) >>runs; while [ -e gate ]; do sleep .01; done; touch flag");
  EXPECT_FALSE(send(Order::RUN).needs_reboot());
  restart_agent();
  run_until(true);
  EXPECT_EQ(send(Order::RUN, "b").job(), "a");
  EXPECT_FALSE(send(Order::REBOOT).is_rebooting());
  remove_file(at("gate"));
  const jobs::UpgradeReport report = run_until(false);
  EXPECT_EQ(report.exit_status(), 0);
  EXPECT_TRUE(report.needs_reboot());
  EXPECT_EQ(file_text(at("runs")), "a 0022\n");
  EXPECT_FALSE(path_exists(at("reboots")));
}

TEST_F(UpgradeProgram, RebootsOnceAndOnlyForItsJobAndItsBoot) {
  install("upgrade", "");
  run_until(false);
  EXPECT_FALSE(send(Order::REBOOT, "a", "an earlier boot").is_rebooting());
  EXPECT_FALSE(send(Order::REBOOT, "b").is_rebooting());
  EXPECT_TRUE(send(Order::REBOOT).is_rebooting());
  EXPECT_TRUE(send(Order::REBOOT).is_rebooting());
  EXPECT_EQ(file_text(at("reboots")), "\n");
}

TEST_F(UpgradeProgram, ReportsAFailedReboot) {
  install("upgrade", "");
  install("reboot", "echo inhibited; exit 1");
  run_until(false);
  EXPECT_FALSE(send(Order::REBOOT).is_rebooting());
  EXPECT_NE(send(Order::INSPECT).reboot_problem().find("inhibited"), std::string::npos);
}

TEST_F(UpgradeProgram, ReportsItsStatusAndLastLinesDespiteADaemon) {
  install("upgrade",
          "while [ -e upgrade ]; do sleep .1; done &\nseq 9999; printf '\\033[1mE: \\377\\n' >&2; "
          "exit 100");
  const jobs::UpgradeReport report = run_until(false);
  EXPECT_EQ(report.exit_status(), 100);
  ASSERT_EQ(report.tail_size(), 15);
  EXPECT_EQ(report.tail(14), "E: ?");
}

TEST_F(UpgradeProgram, HasNoStatusIfItsSupervisorWasKilled) {
  install("upgrade", "kill -9 $PPID");
  EXPECT_EQ(run_until(false).exit_status(), -1);
}

TEST_F(UpgradeProgram, IsRefusedIfOthersCouldReplaceIt) {
  const std::string unsafe = " must belong to root, and be writable only by root";
  EXPECT_EQ(send(Order::INSPECT).program_problem(), at("upgrade") + " is not installed");
  make_private_directory(at("bin"));
  install("bin/real", "");
  std::filesystem::create_symlink("bin/real", at("upgrade"));
  EXPECT_EQ(send(Order::INSPECT).program_problem(), "");
  ::chmod(at("bin/real").c_str(), 0644);
  EXPECT_EQ(send(Order::INSPECT).program_problem(), at("upgrade") + " is not an executable file");
  ::chmod(at("bin/real").c_str(), 0775);
  EXPECT_EQ(send(Order::INSPECT).program_problem(), at("bin/real") + unsafe);
  ::chmod(at("bin/real").c_str(), 0755);
  ::chmod(at("bin").c_str(), 0777);
  EXPECT_EQ(send(Order::RUN).program_problem(), at("bin") + unsafe);
  EXPECT_FALSE(path_exists(at("state")));
}

}  // namespace
}  // namespace cierzo::programs_test
