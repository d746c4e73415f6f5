// Who can read the metadata service of a cloud instance. The guest is a new network namespace. Its
// only link leads to a second one with a mock of the service, so no packet can leave them.
#include <gtest/gtest.h>

#include "resources/cloud/user_data.hpp"
#include "resources/os/subprocess.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::metadata_test {
namespace {

// $0 is the script of the boot hook.
constexpr const char* guest_and_mock = R"sh(set -e
mount -t tmpfs none /run
ip netns add cloud
ip link set lo up
ip link add eth0 up type veth peer name port netns cloud
ip -n cloud link set port up
for address in 10.0.0.1/24 169.254.169.254/32; do ip -n cloud address add $address dev port; done
for address in fd00:ec2::254 fe80::a9fe:a9fe; do
  ip -n cloud address add $address/64 dev port nodad
done
ip address add 10.0.0.2/24 dev eth0
for address in fd00:ec2::2 fe80::2; do ip address add $address/64 dev eth0 nodad; done
ip route add default via 10.0.0.1
echo key >/run/index.html
ip netns exec cloud busybox httpd -h /run
ask() {
  setpriv --reuid "$uid" curl -q --silent --noproxy '*' --max-time 1 "$@" || echo none
}
ask_as() {
  uid=$1
  echo "$uid:" $(ask 169.254.169.254; ask --interface 'if!eth0' 169.254.169.254
    ask '[fd00:ec2::254]'; ask --interface 'if!eth0' '[fd00:ec2::254]'
    ask '[fe80::a9fe:a9fe%25eth0]'; ask 10.0.0.1)
}
ask_as 1000
for round in 1 2; do sh -c "$0" 2>/dev/null; done
ask_as 1000
ask_as 0
)sh";

TEST(CloudMetadata, OnlyRootReachesIt) {
  SKIP_WITHOUT_ROOT();
  const std::string all = cloud_user_data({}), opening = "close-metadata <<'END'\n";
  ASSERT_TRUE(all.contains(opening));
  const std::size_t from = all.find(opening) + opening.size();
  const auto ended = run_program({"unshare", "--net", "--mount", "--pid", "--fork", "sh", "-c",
                                  guest_and_mock, all.substr(from, all.find("END\n", from) - from)},
                                 std::chrono::seconds(60));
  EXPECT_EQ(ended.output,
            "1000: key key key key key key\n"
            "1000: none none none none none key\n"
            "0: key key key key key key");
}

}  // namespace
}  // namespace cierzo::metadata_test
