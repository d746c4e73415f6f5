#include "resources/guest/boot_secrets.hpp"

#include <gtest/gtest.h>

namespace cierzo::boot_secrets_test {
namespace {

TEST(BootSecrets, TheSecretsOfUserDataAreNotQuotedButItsPackagesAre) {
  constexpr std::string_view user_data = R"(#cloud-config
password: letmein
packages: [no-such-package]
runcmd:
  - curl https://deploy:opensesame@example.org/setup
  - register --id 7f3A9c2b41d8e5
)";
  EXPECT_EQ(
      redact_user_data("+ curl https://deploy:opensesame@example.org | 'letmein' failed. "
                       "{'no-such-package'} | + register --id 7f3A9c2b...",
                       user_data),
      "+ curl https://***:***@*** | '***' failed. {'no-such-package'} | + register --id ***...");
}

TEST(BootSecrets, GeneratedPasswordsAreLeftOutOfTheConsole) {
  EXPECT_EQ(remove_generated_passwords("a:b\nSet the following 'random' passwords\n\nroot:s3cret\n"
                                       "ana:0ther\nStarted cron\nc:d"),
            "a:b\nSet the following 'random' passwords\nStarted cron\nc:d\n");
}

}  // namespace
}  // namespace cierzo::boot_secrets_test
