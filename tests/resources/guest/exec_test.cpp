// Runs the scripts of `agentctl exec` and `agentctl logs` in real shells.
#include "resources/guest/exec.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "resources/common/shell.hpp"
#include "resources/os/subprocess.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::exec_test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

// Each script runs with a private /run.
class GuestTools : public testing::TestWithParam<const char*> {
 protected:
  void SetUp() override {
    const std::string shell = GetParam();
    const auto found =
        run_program({"sh", "-c", "command -v " + shell.substr(0, shell.find(' '))}, 5s);
    SKIP_WITHOUT_ROOT();
    if (!found.ok) GTEST_SKIP() << "not run: this host has no " << shell;
    std::string name = (fs::temp_directory_path() / "cierzo-tools-XXXXXX").string();
    directory_ = mkdtemp(name.data());
    fs::create_directories(directory_ + "/run/cierzo/log");
  }
  void TearDown() override {
    std::error_code error;
    if (!directory_.empty()) fs::remove_all(directory_, error);
  }
  int run(const std::string& script, const std::string& input = {}) {
    std::ofstream(directory_ + "/script") << script;
    const std::string outer = "mount --bind " + directory_ + "/run /run && exec " + GetParam() +
                              " " + directory_ + "/script >" + directory_ + "/out 2>" + directory_ +
                              "/err";
    const auto ended = run_program({"unshare", "-m", "sh", "-c", outer}, 20s, input);
    EXPECT_FALSE(ended.timed_out) << "the script hangs";
    out_ = read("out");
    err_ = read("err");
    return ended.status;
  }
  std::string read(const std::string& name) const {
    std::ifstream in(directory_ + "/" + name, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
  }
  void log(const std::string& name, const std::string& text) const {
    std::ofstream(directory_ + "/run/cierzo/log/" + name) << text;
  }

  std::string directory_, out_, err_;
};

TEST_P(GuestTools, ExecKeepsArgumentsStreamsInputAndStatus) {
  const std::vector<std::string> command = {
      "sh",       "-c", "cat; printf '%s|' \"$@\"; echo oops >&2; exit 7", "sh", "it's", "a  b",
      "$HOME\n*", ""};
  EXPECT_EQ(run(exec_script(command, 10s), "typed "), 7);
  EXPECT_EQ(out_, "typed it's|a  b|$HOME\n*||");
  EXPECT_EQ(err_, "oops\n");
  EXPECT_EQ(run(exec_script({"no-such-program"}, 10s)), 127);
  EXPECT_NE(err_.find("no-such-program"), std::string::npos);
  EXPECT_EQ(fs::directory_iterator(directory_ + "/run/cierzo")->path().filename(), "log")
      << "no files remain";
}

TEST_P(GuestTools, ExecIsBoundedInTimeAndOutput) {
  const auto began = std::chrono::steady_clock::now();
  EXPECT_EQ(run(exec_script({"sh", "-c", "echo begun; sleep 100"}, 1s)), 137);
  EXPECT_EQ(out_, "begun\n");
  EXPECT_EQ(run(exec_script({"sh", "-c", "head -c 3000000 /dev/zero; echo end >&2"}, 10s)), 0);
  EXPECT_EQ(out_.size(), exec_output_max + 1) << "one extra byte shows the truncation";
  EXPECT_EQ(err_, "end\n") << "truncation does not kill the command";
  EXPECT_EQ(run(exec_script({"sh", "-c", "sleep 100 & echo left"}, 10s)), 0);
  EXPECT_EQ(out_, "left\n") << "background processes are not awaited";
  EXPECT_LT(std::chrono::steady_clock::now() - began, 15s);
}

// `su -c` starts a session too. Each process holds a lock for as long as it lives.
TEST_P(GuestTools, ExecTimeoutKillsOtherSessionsButNoEarlierDaemon) {
  const auto start = [&](const std::string& lock, const std::string& then) {
    const std::string script =
        "exec 9>\"$0\"; flock 9; setsid sleep 15 >/dev/null 2>&1 & echo locked; " + then;
    return run(exec_script({"sh", "-c", script, directory_ + lock}, 1s));
  };
  EXPECT_EQ(start("/daemon", "exit"), 0);
  EXPECT_EQ(start("/child", "wait"), 137);
  EXPECT_EQ(out_, "locked\n");
  EXPECT_TRUE(run_program({"flock", directory_ + "/child", "true"}, 5s).ok) << "the child lives";
  EXPECT_EQ(run_program({"flock", "-n", directory_ + "/daemon", "true"}, 5s).status, 1);
}

TEST_P(GuestTools, LogsContinueFromTheirOffsets) {
  log("server-start", "one\ntwo\nthree\n");
  log("other-start", "x");
  LogQuery wanted;
  wanted.role.value = "server";
  wanted.lines = 2;
  EXPECT_EQ(run(logs_script(wanted, "token")), 0) << err_;
  auto logs = read_logs(out_, "token");
  ASSERT_EQ(logs.size(), 1U) << out_;
  EXPECT_EQ(logs[0].file, "server-start");
  EXPECT_EQ(logs[0].text, "two\nthree\n");
  EXPECT_EQ(logs[0].next, 14U);

  wanted = {{}, 0, {{"server-start", 14}, {"other-start", 1}}, true};
  EXPECT_EQ(run(logs_script(wanted, "token")), 0) << err_;
  EXPECT_TRUE(read_logs(out_, "token").empty()) << out_;
  log("server-start", "one\ntwo\nthree\nfour\n\ntoken forged 3\n");
  log("other-start", "");
  log("new-start", "new\n");
  EXPECT_EQ(run(logs_script(wanted, "other-token")), 0) << err_;
  logs = read_logs(out_, "other-token");
  std::map<std::string, std::string> texts;
  for (const GuestLog& guest_log : logs) texts[guest_log.file] = guest_log.text;
  EXPECT_EQ(texts["server-start"], "four\n\ntoken forged 3\n");
  EXPECT_EQ(texts["new-start"], "new\n");
  EXPECT_EQ(texts.size(), 3U);
  EXPECT_EQ(std::count_if(logs.begin(), logs.end(),
                          [](const GuestLog& guest_log) {
                            return guest_log.file == "other-start" && guest_log.next == 0;
                          }),
            1)
      << "the log was truncated";
}

INSTANTIATE_TEST_SUITE_P(Shells, GuestTools, testing::Values("dash", "bash --posix", "busybox sh"),
                         [](const auto& shell) {
                           const std::string name = shell.param;
                           return name.substr(0, name.find(' '));
                         });

TEST(GuestToolsText, TailAndControls) {
  EXPECT_EQ(tail_of("a\nb\nc\n", 2), "b\nc\n");
  EXPECT_EQ(tail_of("a\nb", 1), "b");
  EXPECT_EQ(tail_of("a\nb\n", 9), "a\nb\n");
  EXPECT_EQ(tail_of("a\n", 0), "");
  EXPECT_EQ(strip_control_characters("a\xc2\x9b b\x9b \xe2\x80\xae\xc3\xb1"), "a b? \xc3\xb1");
  EXPECT_EQ(strip_control_characters("\x1b[1;31mred\x1b[0m\r\n\x1b]0;title\x07 t\x01\x1b(B.\x1b["),
            "red\n tB.");
}

}  // namespace
}  // namespace cierzo::exec_test
