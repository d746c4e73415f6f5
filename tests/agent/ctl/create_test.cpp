// `agentctl create` with a scripted cluster. tests/ordinary/test_create.py has a real guest.
#include <cstdlib>

#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::create_test {
namespace {

class Create : public Ctl {
 protected:
  Create() {
    for (const char* name : {"HOME", "SUDO_USER"}) {
      if (const char* value = std::getenv(name)) environment_[name] = value;
      ::unsetenv(name);
    }
    ::setenv("HOME", directory_.path.c_str(), 1);
    script("POST /v1/instances",
           message<api::NewVmAnswer>(
               "manifest: 'generic: {}' changes {name: 'wiki' change: created} "
               "instance: 'wiki-vm-1' guest_setup: 'cloud-init' channel: 'agent'"));
    script("GET /v1/status",
           message<api::StatusView>(
               "resources {name: 'wiki' ensure: running state: running "
               "instances {name: 'wiki-vm-1' state: running address: '127.0.0.9'}}"));
  }
  ~Create() override {
    ::unsetenv("HOME");
    for (const auto& [name, value] : environment_) ::setenv(name.c_str(), value.c_str(), 1);
  }

  void add_key() { file(".ssh/id_ed25519.pub", "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= host\n"); }
  void boot_with_account(const std::string& account) {
    script("POST /v1/instances/wiki-vm-1/exec",
           {api::failure(429, "it is still booting", ""),
            {200, api::to_json(message<api::ExecView>("exit_code: 1"))},
            {200, api::to_json(message<api::ExecView>("output: '" + account + "\\n'"))}});
  }
  api::NewVmRequest sent() {
    return std::get<0>(api::from_json<api::NewVmRequest>(last_request().body));
  }

  const std::vector<std::string> command_ = {"create", "wiki", "--image", "own.qcow2"};
  std::map<std::string, std::string> environment_;
};

TEST_F(Create, EndsWithTheSshCommandOnceTheGuestHasAnswered) {
  add_key();
  boot_with_account("fedora");
  ASSERT_EQ(run(command_), 0) << err_;
  EXPECT_TRUE(out_.ends_with("wiki: running\nssh fedora@127.0.0.9\n")) << out_;
}

TEST_F(Create, AGuestCannotAddToTheSshCommand) {
  add_key();
  boot_with_account("x; reboot #");
  ASSERT_EQ(run(command_), 0) << err_;
  EXPECT_TRUE(out_.ends_with("\nssh USER@127.0.0.9\n")) << out_;
}

TEST_F(Create, SendsOnlyTheCallersUnrestrictedPublicKeys) {
  add_key();
  file(".ssh/id_ed25519", "ssh-ed25519 private\n");
  file(".ssh/authorized_keys",
       "restrict ssh-rsa AAAAB3NzaC1yc2EAAAABaw== backup\nssh-rsa AAAAB3NzaC1yc2EAAAABaw== "
       "laptop\nssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= host\n");
  ASSERT_EQ(run({"create", "wiki", "--image", "https://ana:secret@example.org/a.img", "--print"}),
            0)
      << err_;
  EXPECT_EQ(out_, "generic: {}");
  EXPECT_EQ(
      sent().ssh_keys(),
      "ssh-rsa AAAAB3NzaC1yc2EAAAABaw== laptop\nssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= host\n");
  EXPECT_EQ(sent().image(), "a.qcow2");
  EXPECT_TRUE(sent().dry_run());
}

TEST_F(Create, ChangesNothingWithoutAKeyOrInADryRun) {
  EXPECT_EQ(run(command_), exit_failed);
  EXPECT_NE(err_.find("--ssh-key"), std::string::npos) << err_;
  add_key();
  std::vector<std::string> dry_run = command_;
  dry_run.push_back("--dry-run");
  EXPECT_EQ(run(dry_run, "", true), 0);
  EXPECT_EQ(requests(), "POST /v1/instances\nPOST /v1/instances\n");
  EXPECT_TRUE(sent().dry_run());
}

}  // namespace
}  // namespace cierzo::ctl::create_test
