// Tests the SSH channel against a real sshd in private namespaces.
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sched.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <thread>

#include "resources/guest/nocloud_seed.hpp"
#include "resources/guest/ssh/guests.hpp"
#include "resources/os/error.hpp"
#include "resources/os/subprocess.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::ssh_test {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using std::chrono::steady_clock;

const InstanceName guest{"web-app-1"};
constexpr const char* vm_uuid = "01234567-89ab-5def-8123-456789abcdef";

class SshTest : public testing::Test {
 protected:
  void SetUp() override {
    SKIP_WITHOUT_ROOT();
    // A private network namespace lets sshd use port 22.
    ASSERT_EQ(unshare(CLONE_NEWNET), 0);
    ASSERT_TRUE(run_program({"ip", "link", "set", "lo", "up"}, 5s).ok);
    std::string name = (fs::temp_directory_path() / "cierzo-ssh-XXXXXX").string();
    directory_ = mkdtemp(name.data());
    for (const char* part : {"run/sshd", "bin", "root", "home"}) {
      fs::create_directories(directory_ / part);
    }
    write("bin/sudo", "#!/bin/sh\nshift\nexec \"$@\"\n");
    for (const char* program : {"date", "poweroff"}) {
      write(std::string("bin/") + program,
            "#!/bin/sh\necho \"${0##*/} $*\" >>" + (directory_ / "asked").string() + "\n");
    }
    for (const auto& program : fs::directory_iterator(directory_ / "bin")) {
      fs::permissions(program, fs::perms(0755));
    }
    write("passwd",
          "root:x:0:0::/root:/bin/sh\nsshd:x:100:65534::/run/sshd:/bin/false\n"
          "farmer:x:12345:12345::/home:/bin/sh\n");
    ASSERT_EQ(chown((directory_ / "home").c_str(), 12345, 12345), 0);
    // Some firmware and old kernels report it in upper case.
    write("uuid", "01234567-89AB-5DEF-8123-456789ABCDEF\n");
    make_host_key();
    guests_ = std::make_unique<SshGuests>((directory_ / "state").string());
    instance_.name = guest;
    instance_.address = "127.0.0.1";
    boot("root");
  }
  void TearDown() override {
    stop_sshd();
    guests_.reset();
    std::error_code error;
    if (!directory_.empty()) fs::remove_all(directory_, error);
  }

  void write(const std::string& name, const std::string& text) {
    std::ofstream(directory_ / name, std::ios::binary) << text;
  }
  [[nodiscard]] std::string read(const std::string& name) const {
    std::ifstream in(directory_ / name, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
  }
  void make_host_key() {
    fs::remove(directory_ / "key");
    ASSERT_TRUE(run_program({"ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f",
                             (directory_ / "key").string()},
                            10s)
                    .ok);
  }
  void boot(const std::string& user) {
    instance_.access = GuestAccess::ssh;
    instance_.ssh.user = user;
    guests_->prepare(instance_, "disk-1");
    const std::string key = guests_->public_key(instance_.ssh);
    write("vendor-data", seed_files(instance_, {}, "disk-1", key).at("vendor-data"));
    start_sshd();
  }
  void start_sshd() {
    const std::string d = directory_.string();
    write("config", "HostKey " + d +
                        "/key\nUsePAM no\nPidFile none\nMaxSessions 10\n"
                        "PermitRootLogin prohibit-password\nLogLevel VERBOSE\n");
    const std::string script =
        "d=" + d +
        "; mount --bind $d/run /run && mount --bind $d/bin /usr/local/sbin &&"
        " mount --bind $d/bin /usr/local/bin && mount --bind $d/home /home &&"
        " mount --bind $d/passwd /etc/passwd &&"
        " mount -t tmpfs none /sys && mkdir -p /sys/class/dmi/id &&"
        " touch /sys/class/dmi/id/product_uuid &&"
        " mount --bind $d/uuid /sys/class/dmi/id/product_uuid &&"
        // cloud-init runs vendor-data at each boot.
        " chmod 700 $d/root && mount --bind $d/root /root && sh $d/vendor-data &&"
        " exec /usr/sbin/sshd -D -e -f $d/config 2>>$d/log";
    sshd_ = fork();
    if (sshd_ == 0) {
      execlp("unshare", "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
             "sh", "-c", script.c_str(), nullptr);
      _exit(127);
    }
  }
  void stop_sshd() {
    if (sshd_ <= 0) return;
    kill(sshd_, SIGKILL);
    waitpid(sshd_, nullptr, 0);
    sshd_ = 0;
  }

  // Replaces sshd with a plain listening socket.
  int listen_instead() {
    stop_sshd();
    // The killed sshd may hold its port for another moment.
    EXPECT_EQ(unshare(CLONE_NEWNET), 0);
    EXPECT_TRUE(run_program({"ip", "link", "set", "lo", "up"}, 5s).ok);
    const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int yes = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_port = htons(22);
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(bind(listener, reinterpret_cast<const sockaddr*>(&at), sizeof at), 0);
    EXPECT_EQ(listen(listener, 8), 0);
    return listener;
  }

  Outcome answer() {
    try {
      guests_->ping(guest, vm_uuid);
      return {};
    } catch (const Refused& refused) {
      return refused.outcome;
    }
  }
  // Pings like an agent until the result is final.
  Outcome settled_answer() {
    const auto give_up = steady_clock::now() + 60s;
    for (;;) {
      Outcome outcome = answer();
      if (outcome.ok() || outcome.kind == FailureKind::other) return outcome;
      if (steady_clock::now() > give_up) return outcome;
      std::this_thread::sleep_for(20ms);  // Poll.
    }
  }
  GuestProgress end_of(const GuestHandle& handle) {
    for (;;) {
      GuestProgress progress;
      try {
        progress = guests_->progress(guest, handle);
      } catch (const Refused& refused) {
        progress.outcome = refused.outcome;
      }
      if (progress.finished || !progress.outcome.ok()) return progress;
      std::this_thread::sleep_for(5ms);  // Poll; the command's timeout ends the loop.
    }
  }
  // Retries, because connecting may take more than one call on a busy host.
  GuestHandle start(const GuestCommand& command) {
    const auto give_up = steady_clock::now() + 60s;
    for (;;) {
      try {
        return guests_->start(guest, vm_uuid, command);
      } catch (const Refused& refused) {
        if (refused.outcome.kind != FailureKind::no_capacity || steady_clock::now() > give_up) {
          ADD_FAILURE() << refused.outcome.text;
          return {};
        }
      }
    }
  }
  GuestProgress run(const GuestCommand& command) { return end_of(start(command)); }
  GuestProgress run(const std::string& script, const std::string& log = "log") {
    return run(GuestCommand{script, {}, log, 20s});
  }

  fs::path directory_;
  pid_t sshd_ = 0;
  Instance instance_;
  std::unique_ptr<SshGuests> guests_;
};

TEST_F(SshTest, runs_scripts_as_the_guest_agent_does) {
  ASSERT_EQ(settled_answer().text, "");
  const GuestCommand command{"echo \"$GREETING\"; echo two >&2; exit 3",
                             {{"GREETING", "it's $HOME\n\"ñ\""}},
                             "app-start",
                             20s};
  const auto ended = run(command);
  EXPECT_TRUE(ended.outcome.ok()) << ended.outcome.text;
  EXPECT_EQ(ended.exit_code, 3);
  EXPECT_EQ(ended.last_lines, "it's $HOME\n\"ñ\"\ntwo");
  EXPECT_EQ(read("run/cierzo/log/app-start"), "it's $HOME\n\"ñ\"\ntwo\n");
  EXPECT_EQ(run("kill -KILL $$").exit_code, 137);
  EXPECT_EQ(run("env | grep -e ^SSH_ -e ^USER=").last_lines, "")
      << "the login's environment is cleared";
  EXPECT_EQ(run("sleep 1000 & echo left behind").last_lines, "left behind")
      << "a daemon does not block the script";

  GuestCommand interactive{"cat; echo error >&2; exit 4", {}, "", 20s, true,
                           std::string("a\0\xff\n", 4)};
  const auto separate = run(interactive);
  EXPECT_EQ(separate.output, interactive.input);
  EXPECT_EQ(separate.errors, "error\n");
  EXPECT_EQ(separate.exit_code, 4);
  const std::string log = read("log");
  EXPECT_EQ(log.find("Accepted publickey"), log.rfind("Accepted publickey")) << "one connection";
}

TEST_F(SshTest, nothing_secret_is_in_the_arguments_of_a_process) {
  ASSERT_EQ(settled_answer().text, "");
  // The script searches the arguments of all processes, including its own. The brackets keep the
  // pattern from matching itself.
  const GuestCommand command{
      "cat /proc/[0-9]*/cmdline | tr '\\0' '\\n' | grep -c 'sword[f]ish'; echo looked",
      {{"SECRET", "swordfish"}},
      "log",
      20s};
  EXPECT_EQ(run(command).last_lines, "0\nlooked");
}

// Polling without a pause lets the exit status and the close arrive in the middle of a poll.
TEST_F(SshTest, a_command_that_ends_during_a_poll_keeps_its_status) {
  ASSERT_EQ(settled_answer().text, "");
  for (int i = 0; i < 30; ++i) {
    const GuestHandle handle = start({"exit 3", {}, "", 20s, true});
    GuestProgress progress;
    while (!progress.finished && progress.outcome.ok()) progress = guests_->progress(guest, handle);
    ASSERT_EQ(progress.exit_code, 3) << progress.outcome.text;
  }
}

TEST_F(SshTest, output_is_bounded) {
  ASSERT_EQ(settled_answer().text, "");
  const std::string loud = "head -c 5000000 /dev/zero | tr '\\0' x";
  EXPECT_EQ(run(loud + "; echo; echo end").last_lines.substr(4090), "xx\nend");
  const auto separate = run({loud + "; exit 5", {}, "", 20s, true});
  EXPECT_EQ(separate.exit_code, 5);
  EXPECT_LE(separate.output.size(), ssh_output_max);
  EXPECT_GT(separate.output.size(), ssh_output_max / 2);
}

TEST_F(SshTest, commands_beyond_max_sessions_wait) {
  ASSERT_EQ(settled_answer().text, "");
  std::vector<GuestHandle> handles;
  for (int i = 0; i < 15; ++i) {
    handles.push_back(start({"sleep 0.5", {}, "", 20s}));
  }
  for (const auto& handle : handles) EXPECT_TRUE(end_of(handle).finished);
}

TEST_F(SshTest, the_host_key_is_pinned_per_disk) {
  ASSERT_EQ(settled_answer().text, "");
  const auto handle = start({"sleep 100", {}, "log", 20s});
  stop_sshd();
  EXPECT_EQ(end_of(handle).outcome.kind, FailureKind::unreachable);
  make_host_key();
  start_sshd();
  // The key is still known after a restart of the agent, and of the VM on the same disk.
  guests_ = std::make_unique<SshGuests>((directory_ / "state").string());
  for (const char* why : {"restarted agent", "started again"}) {
    const auto refused = settled_answer();
    EXPECT_EQ(refused.kind, FailureKind::other) << why;
    EXPECT_NE(refused.text.find("the host key has changed"), std::string::npos);
    EXPECT_NE(refused.text.find("web-app-1.hostkeys"), std::string::npos) << refused.text;
    guests_->prepare(instance_, "disk-1");
  }
  EXPECT_EQ(read("log").find("Accepted publickey", read("log").find("Accepted publickey") + 1),
            std::string::npos)
      << "no login is attempted with a changed host key";
  guests_->prepare(instance_, "disk-2");
  EXPECT_EQ(settled_answer().text, "") << "a new disk has a new key";
  const std::string keys = read("root/.ssh/authorized_keys");
  EXPECT_EQ(std::count(keys.begin(), keys.end(), '\n'), 1) << "two boots, one key: " << keys;
}

// A disk may predate `channel: ssh` or come from a host with another key, and cloud-init reads the
// keys of meta-data only once per disk.
TEST_F(SshTest, a_non_root_user_is_authorized_at_every_boot) {
  ASSERT_EQ(settled_answer().text, "");
  fs::remove_all(directory_ / "root/.ssh");
  for (int i = 0; i < 2; ++i) {
    stop_sshd();
    boot("farmer");
    ASSERT_EQ(settled_answer().text, "");
  }
  const std::string keys = read("home/.ssh/authorized_keys");
  EXPECT_EQ(std::count(keys.begin(), keys.end(), '\n'), 1) << "two boots, one key: " << keys;
  for (const char* path : {"home/.ssh", "home/.ssh/authorized_keys"}) {
    struct stat status {};
    ASSERT_EQ(stat((directory_ / path).c_str(), &status), 0);
    EXPECT_EQ(status.st_uid, 12345U) << path;
    EXPECT_EQ(status.st_mode & 0077U, 0U) << path;
  }
  EXPECT_FALSE(fs::exists(directory_ / "root/.ssh")) << "root is not authorized";
}

// An image builder may write: printf '%s' "$key" >authorized_keys.
TEST_F(SshTest, an_existing_key_without_a_newline_stays_valid) {
  ASSERT_EQ(settled_answer().text, "");
  stop_sshd();
  write("root/.ssh/authorized_keys", "ssh-ed25519 AAAA somebody");
  boot("root");
  EXPECT_EQ(settled_answer().text, "");
  EXPECT_EQ(read("root/.ssh/authorized_keys"),
            "ssh-ed25519 AAAA somebody\n" + guests_->public_key(instance_.ssh) + "\n");
}

TEST_F(SshTest, another_system_at_the_address_is_rejected) {
  write("uuid", "ffffffff-89ab-5def-8123-456789abcdef\n");
  const auto refused = settled_answer();
  EXPECT_EQ(refused.kind, FailureKind::other);
  EXPECT_NE(refused.text.find("at this address is not web-app-1"), std::string::npos);
  EXPECT_FALSE(fs::exists(directory_ / "state/web-app-1.hostkeys"))
      << "its host key is not recorded";
}

TEST_F(SshTest, a_denied_login_names_the_key) {
  ASSERT_EQ(settled_answer().text, "");
  write("root/.ssh/authorized_keys", "");
  guests_->prepare(instance_, "disk-1");
  const auto refused = settled_answer();
  EXPECT_EQ(refused.kind, FailureKind::other);
  const std::string key = guests_->public_key(instance_.ssh);
  EXPECT_NE(refused.text.find("login as root was denied for the key " + key), std::string::npos)
      << refused.text;
}

TEST_F(SshTest, the_manifest_key_overrides_the_host_key) {
  const SshKey farm = make_ssh_key();
  ASSERT_EQ(settled_answer().text, "");
  write("root/.ssh/authorized_keys", farm.public_key + "\n");
  instance_.ssh.key = farm.private_key;
  guests_->prepare(instance_, "disk-1");
  EXPECT_EQ(settled_answer().text, "");
  for (const auto& file : fs::recursive_directory_iterator(directory_ / "state")) {
    EXPECT_EQ(fs::status(file).permissions() & fs::perms(0077), fs::perms::none) << file;
  }
}

TEST_F(SshTest, calls_to_a_hung_guest_time_out) {
  ASSERT_EQ(settled_answer().text, "");
  const auto link = [](const char* state) {
    return run_program({"ip", "link", "set", "lo", state}, 5s).ok;
  };
  ASSERT_TRUE(link("down"));
  const auto begun = steady_clock::now();
  EXPECT_THROW((void)guests_->start(guest, vm_uuid, {"true", {}, "log", 20s}), Refused);
  EXPECT_LT(steady_clock::now() - begun, 8s);
  EXPECT_FALSE(answer().ok());
  ASSERT_TRUE(link("up"));
  EXPECT_EQ(settled_answer().text, "") << "the channel reconnects";
}

TEST_F(SshTest, a_ping_to_a_silent_listener_takes_a_second) {
  const int silent = listen_instead();
  const auto begun = steady_clock::now();
  EXPECT_EQ(answer().kind, FailureKind::no_capacity);
  EXPECT_GE(steady_clock::now() - begun, 900ms);
  EXPECT_LT(steady_clock::now() - begun, 3s);
  close(silent);
}

// The peer's text may reach root's terminal.
TEST_F(SshTest, control_characters_from_the_peer_are_replaced) {
  const int rude = listen_instead();
  std::thread greeter([rude] {
    const int client = accept4(rude, nullptr, nullptr, SOCK_CLOEXEC);
    const auto send_text = [client](std::string_view text) {
      EXPECT_EQ(send(client, text.data(), text.size(), MSG_NOSIGNAL), std::ssize(text));
    };
    send_text("SSH-2.0-x\r\n");
    // libssh replaces the peer's text with a socket error if it still has something to send, so
    // wait for its banner and its first packet.
    char byte = 0;
    while (recv(client, &byte, 1, 0) == 1 && byte != '\n') continue;
    std::uint32_t length = 0;
    EXPECT_EQ(recv(client, &length, sizeof length, MSG_WAITALL), 4);
    std::string packet(ntohl(length), '\0');
    EXPECT_EQ(recv(client, packet.data(), packet.size(), MSG_WAITALL), std::ssize(packet));
    // SSH_MSG_DISCONNECT with a description. (RFC 4253, 11.1)
    using std::string_view_literals::operator""sv;
    send_text("\0\0\0\x1c\7\1\0\0\0\2\0\0\0\7bye\x1b[2J\0\0\0\0padding"sv);
    while (recv(client, &byte, 1, 0) == 1) continue;  // The client closes first.
    close(client);
  });
  Outcome outcome = answer();
  while (outcome.kind == FailureKind::no_capacity) outcome = answer();
  greeter.join();
  close(rude);
  EXPECT_NE(outcome.text.find("bye?[2J"), std::string::npos) << outcome.text;
}

TEST_F(SshTest, sets_the_clock_and_powers_off) {
  ASSERT_EQ(settled_answer().text, "");
  // Make sure that the test does not set this host's clock.
  ASSERT_EQ(run("PATH=$(tr '\\0' '\\n' </proc/$PPID/environ | sed -n 's/^PATH=//p' | head -1);"
                "command -v date")
                .last_lines,
            "/usr/local/sbin/date");
  guests_->set_clock(guest, vm_uuid);
  EXPECT_EQ(read("asked").rfind("date -u -s @1", 0), 0U) << read("asked");
  guests_->request_power_off(guest, vm_uuid);
  for (int i = 0; i < 100 && read("asked").find("poweroff") == std::string::npos; ++i) {
    std::this_thread::sleep_for(50ms);  // Poll for 5 s.
  }
  EXPECT_NE(read("asked").find("poweroff"), std::string::npos);
}

TEST_F(SshTest, no_file_stays_open) {
  const auto open_files = [] {
    return std::distance(fs::directory_iterator("/proc/self/fd"), fs::directory_iterator());
  };
  const auto before = open_files();
  for (int i = 0; i < 3; ++i) {
    ASSERT_EQ(settled_answer().text, "");
    ASSERT_EQ(open_files(), before + 1);
    guests_->prepare(instance_, "disk-1");
    ASSERT_EQ(open_files(), before);
  }
}

}  // namespace
}  // namespace cierzo::ssh_test
