// Guests without a guest agent: a real sshd, in namespaces of its own, is the guest.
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

namespace cierzo {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using std::chrono::steady_clock;

const InstanceName guest{"web-app-1"};
constexpr const char* machine = "01234567-89ab-5def-8123-456789abcdef";

class SshTest : public testing::Test {
 protected:
  void SetUp() override {
    if (geteuid() != 0) GTEST_SKIP() << "not run: namespaces need root";
    // Addresses of this process alone, so that its sshd can have port 22.
    ASSERT_EQ(unshare(CLONE_NEWNET), 0);
    ASSERT_TRUE(run_program({"ip", "link", "set", "lo", "up"}, 5s).ok);
    std::string name = (fs::temp_directory_path() / "cierzo-ssh-XXXXXX").string();
    folder_ = mkdtemp(name.data());
    for (const char* part : {"run/sshd", "bin", "root", "home"}) {
      fs::create_directories(folder_ / part);
    }
    write("bin/sudo", "#!/bin/sh\nshift\nexec \"$@\"\n");
    for (const char* program : {"date", "poweroff"}) {
      write(std::string("bin/") + program,
            "#!/bin/sh\necho \"${0##*/} $*\" >>" + (folder_ / "asked").string() + "\n");
    }
    for (const auto& program : fs::directory_iterator(folder_ / "bin")) {
      fs::permissions(program, fs::perms(0755));
    }
    write("passwd",
          "root:x:0:0::/root:/bin/sh\nsshd:x:100:65534::/run/sshd:/bin/false\n"
          "farmer:x:12345:12345::/home:/bin/sh\n");
    ASSERT_EQ(chown((folder_ / "home").c_str(), 12345, 12345), 0);
    // As firmware of another byte order or an old kernel may have it.
    write("uuid", "01234567-89AB-5DEF-8123-456789ABCDEF\n");
    make_host_key();
    guests_ = std::make_unique<SshGuests>((folder_ / "state").string());
    instance_.name = guest;
    instance_.address = "127.0.0.1";
    boot("root");
  }
  void TearDown() override {
    stop_sshd();
    guests_.reset();
    std::error_code error;
    if (!folder_.empty()) fs::remove_all(folder_, error);
  }

  void write(const std::string& name, const std::string& text) {
    std::ofstream(folder_ / name, std::ios::binary) << text;
  }
  [[nodiscard]] std::string read(const std::string& name) const {
    std::ifstream in(folder_ / name, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
  }
  void make_host_key() {
    fs::remove(folder_ / "key");
    ASSERT_TRUE(
        run_program(
            {"ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", (folder_ / "key").string()}, 10s)
            .ok);
  }
  void boot(const std::string& user) {
    instance_.ssh.user = user;
    guests_->prepare(instance_, "disk-1");
    const std::string key = guests_->public_key(instance_.ssh);
    write("vendor-data", seed_files(instance_, {}, "disk-1", key).at("vendor-data"));
    start_sshd();
  }
  void start_sshd() {
    const std::string d = folder_.string();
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
        // As cloud-init runs it at each boot.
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

  // In the place of its sshd.
  int listen_instead() {
    stop_sshd();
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
      guests_->answer(guest, machine);
      return {};
    } catch (const Refused& refused) {
      return refused.outcome;
    }
  }
  // Asks as an agent does, until there is an answer that waiting does not change.
  Outcome settled_answer() {
    const auto give_up = steady_clock::now() + 60s;
    for (;;) {
      Outcome outcome = answer();
      if (outcome.ok() || outcome.kind == FailureKind::other) return outcome;
      if (steady_clock::now() > give_up) return outcome;
      std::this_thread::sleep_for(20ms);  // A poll.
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
      std::this_thread::sleep_for(5ms);  // A poll: the command's own time limit ends it.
    }
  }
  // On a busy machine the connection may need longer than one call has.
  GuestHandle start(const GuestCommand& command) {
    const auto give_up = steady_clock::now() + 60s;
    for (;;) {
      try {
        return guests_->start(guest, machine, command);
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

  fs::path folder_;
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
  EXPECT_EQ(run("env | grep -e ^SSH_ -e ^USER=").last_lines, "") << "of the login";
  EXPECT_EQ(run("sleep 1000 & echo left behind").last_lines, "left behind") << "a daemon is left";

  GuestCommand person{"cat; echo error >&2; exit 4", {}, "", 20s, true,
                      std::string("a\0\xff\n", 4)};
  const auto separate_streams = run(person);
  EXPECT_EQ(separate_streams.output, person.input);
  EXPECT_EQ(separate_streams.errors, "error\n");
  EXPECT_EQ(separate_streams.exit_code, 4);
  const std::string log = read("log");
  EXPECT_EQ(log.find("Accepted publickey"), log.rfind("Accepted publickey")) << "one connection";
}

TEST_F(SshTest, nothing_secret_is_in_the_arguments_of_a_process) {
  ASSERT_EQ(settled_answer().text, "");
  // The script looks at the arguments of all processes of the guest, its own among them: what it
  // looks for must not be one of them.
  const GuestCommand command{
      "cat /proc/[0-9]*/cmdline | tr '\\0' '\\n' | grep -c 'sword[f]ish'; echo looked",
      {{"SECRET", "swordfish"}},
      "log",
      20s};
  EXPECT_EQ(run(command).last_lines, "0\nlooked");
}

TEST_F(SshTest, much_that_is_printed_is_bounded) {
  ASSERT_EQ(settled_answer().text, "");
  const std::string loud = "head -c 5000000 /dev/zero | tr '\\0' x";
  EXPECT_EQ(run(loud + "; echo; echo end").last_lines.substr(4090), "xx\nend");
  const auto separate_streams = run({loud + "; exit 5", {}, "", 20s, true});
  EXPECT_EQ(separate_streams.exit_code, 5);
  EXPECT_LE(separate_streams.output.size(), ssh_output_max);
  EXPECT_GT(separate_streams.output.size(), ssh_output_max / 2);
}

TEST_F(SshTest, more_commands_at_once_than_sshd_takes_wait_for_their_turn) {
  ASSERT_EQ(settled_answer().text, "");
  std::vector<GuestHandle> handles;
  for (int i = 0; i < 15; ++i) {
    handles.push_back(start({"sleep 0.5", {}, "", 20s}));
  }
  for (const auto& handle : handles) EXPECT_TRUE(end_of(handle).finished);
}

TEST_F(SshTest, a_disk_has_one_host_key_for_ever) {
  ASSERT_EQ(settled_answer().text, "");
  const auto handle = start({"sleep 100", {}, "log", 20s});
  stop_sshd();
  EXPECT_EQ(end_of(handle).outcome.kind, FailureKind::unreachable);
  make_host_key();
  start_sshd();
  // Also after the agent was restarted, and the machine was started again on its disk.
  guests_ = std::make_unique<SshGuests>((folder_ / "state").string());
  for (const char* why : {"restarted agent", "started again"}) {
    const auto refused = settled_answer();
    EXPECT_EQ(refused.kind, FailureKind::other) << why;
    EXPECT_NE(refused.text.find("the host key has changed"), std::string::npos);
    EXPECT_NE(refused.text.find("web-app-1.hostkeys"), std::string::npos) << refused.text;
    guests_->prepare(instance_, "disk-1");
  }
  EXPECT_EQ(read("log").find("Accepted publickey", read("log").find("Accepted publickey") + 1),
            std::string::npos)
      << "nobody tried to log in where another key was shown";
  guests_->prepare(instance_, "disk-2");
  EXPECT_EQ(settled_answer().text, "") << "a new disk has a new key";
  const std::string keys = read("root/.ssh/authorized_keys");
  EXPECT_EQ(std::count(keys.begin(), keys.end(), '\n'), 1) << "two boots, one key: " << keys;
}

// Disks may be older than `channel: ssh`, or come from a host with another key: cloud-init reads
// the keys of meta-data but once for each.
TEST_F(SshTest, another_user_than_root_is_let_in_at_every_boot) {
  ASSERT_EQ(settled_answer().text, "");
  fs::remove_all(folder_ / "root/.ssh");
  for (int i = 0; i < 2; ++i) {
    stop_sshd();
    boot("farmer");
    ASSERT_EQ(settled_answer().text, "");
  }
  const std::string keys = read("home/.ssh/authorized_keys");
  EXPECT_EQ(std::count(keys.begin(), keys.end(), '\n'), 1) << "two boots, one key: " << keys;
  for (const char* path : {"home/.ssh", "home/.ssh/authorized_keys"}) {
    struct stat status {};
    ASSERT_EQ(stat((folder_ / path).c_str(), &status), 0);
    EXPECT_EQ(status.st_uid, 12345U) << path;
    EXPECT_EQ(status.st_mode & 0077U, 0U) << path;
  }
  EXPECT_FALSE(fs::exists(folder_ / "root/.ssh")) << "nobody else is";
}

// As an image's builder writes it: printf '%s' "$key" >authorized_keys.
TEST_F(SshTest, a_key_that_was_there_without_the_end_of_its_line_still_counts) {
  ASSERT_EQ(settled_answer().text, "");
  stop_sshd();
  write("root/.ssh/authorized_keys", "ssh-ed25519 AAAA somebody");
  boot("root");
  EXPECT_EQ(settled_answer().text, "");
  EXPECT_EQ(read("root/.ssh/authorized_keys"),
            "ssh-ed25519 AAAA somebody\n" + guests_->public_key(instance_.ssh) + "\n");
}

TEST_F(SshTest, its_secret_stays_and_is_no_other_hosts) {
  const std::string secret = guests_->secret();
  guests_ = std::make_unique<SshGuests>((folder_ / "state").string());
  EXPECT_EQ(guests_->secret(), secret);
  EXPECT_NE(SshGuests((folder_ / "other").string()).secret(), secret);
}

TEST_F(SshTest, another_machine_at_its_address_is_not_taken_for_it) {
  write("uuid", "ffffffff-89ab-5def-8123-456789abcdef\n");
  const auto refused = settled_answer();
  EXPECT_EQ(refused.kind, FailureKind::other);
  EXPECT_NE(refused.text.find("at this address is not web-app-1"), std::string::npos);
  EXPECT_FALSE(fs::exists(folder_ / "state/web-app-1.hostkeys")) << "nor is its key kept";
}

TEST_F(SshTest, a_guest_that_lets_nobody_in_is_told_with_the_key_it_lacks) {
  ASSERT_EQ(settled_answer().text, "");
  write("root/.ssh/authorized_keys", "");
  guests_->prepare(instance_, "disk-1");
  const auto refused = settled_answer();
  EXPECT_EQ(refused.kind, FailureKind::other);
  const std::string key = guests_->public_key(instance_.ssh);
  EXPECT_NE(refused.text.find("login as root was denied for the key " + key), std::string::npos)
      << refused.text;
}

TEST_F(SshTest, a_key_of_the_manifest_goes_before_the_hosts_own) {
  const SshKey farm = make_ssh_key();
  ASSERT_EQ(settled_answer().text, "");
  write("root/.ssh/authorized_keys", farm.public_key + "\n");
  instance_.ssh.key = farm.private_key;
  guests_->prepare(instance_, "disk-1");
  EXPECT_EQ(settled_answer().text, "");
  for (const auto& file : fs::recursive_directory_iterator(folder_ / "state")) {
    EXPECT_EQ(fs::status(file).permissions() & fs::perms(0077), fs::perms::none) << file;
  }
}

TEST_F(SshTest, a_guest_that_hangs_holds_nobody_up) {
  ASSERT_EQ(settled_answer().text, "");
  const auto link = [](const char* state) {
    return run_program({"ip", "link", "set", "lo", state}, 5s).ok;
  };
  ASSERT_TRUE(link("down"));
  const auto begun = steady_clock::now();
  EXPECT_THROW((void)guests_->start(guest, machine, {"true", {}, "log", 20s}), Refused);
  EXPECT_LT(steady_clock::now() - begun, 8s);
  EXPECT_FALSE(answer().ok());
  ASSERT_TRUE(link("up"));
  EXPECT_EQ(settled_answer().text, "") << "it is connected to again";
}

TEST_F(SshTest, a_listener_that_says_nothing_costs_a_second) {
  const int silent = listen_instead();
  const auto begun = steady_clock::now();
  EXPECT_EQ(answer().kind, FailureKind::no_capacity);
  EXPECT_GE(steady_clock::now() - begun, 900ms);
  EXPECT_LT(steady_clock::now() - begun, 3s);
  close(silent);
}

// What it says may end on root's terminal.
TEST_F(SshTest, a_listener_writes_no_control_characters) {
  const int rude = listen_instead();
  std::thread greeter([rude] {
    const int client = accept4(rude, nullptr, nullptr, SOCK_CLOEXEC);
    const std::string_view greeting = "SSH-\x1b[2J\r\n";
    EXPECT_EQ(send(client, greeting.data(), greeting.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(greeting.size()));
    std::this_thread::sleep_for(1s);  // So that it is read before the connection is gone.
    close(client);
  });
  Outcome outcome = answer();
  while (outcome.kind == FailureKind::no_capacity) outcome = answer();
  greeter.join();
  close(rude);
  EXPECT_NE(outcome.text.find("SSH-?[2J"), std::string::npos) << outcome.text;
}

TEST_F(SshTest, sets_the_clock_and_powers_off) {
  ASSERT_EQ(settled_answer().text, "");
  // Else the clock of this machine would be set.
  ASSERT_EQ(run("PATH=$(tr '\\0' '\\n' </proc/$PPID/environ | sed -n 's/^PATH=//p' | head -1);"
                "command -v date")
                .last_lines,
            "/usr/local/sbin/date");
  guests_->set_clock(guest, machine);
  EXPECT_EQ(read("asked").rfind("date -u -s @1", 0), 0U) << read("asked");
  guests_->request_power_off(guest, machine);
  for (int i = 0; i < 100 && read("asked").find("poweroff") == std::string::npos; ++i) {
    std::this_thread::sleep_for(50ms);  // A poll, for 5 s.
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
}  // namespace cierzo
