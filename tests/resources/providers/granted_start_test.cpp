// Tests that the libvirt driver gives libvirt only what an instance is granted.
#include <gtest/gtest.h>

#include "resources/domain_xml/templates/grants.hpp"
#include "tests/resources/providers/fixture.hpp"

namespace cierzo::granted_start_test {
namespace {

TEST(GrantedStart, a_template_that_reaches_the_host_needs_its_grant) {
  std::string why;
  const auto host = make_test_host(HostKind::test_driver, why);
  ComputeDriver& compute = host->drivers().compute;
  StartVm start = start_of(1, 1);
  start.instance.domain_template =
      "<domain><os><type>hvm</type></os><devices><disk/><disk type='file'>"
      "<source file='/etc/shadow'/><target dev='vdb'/></disk></devices></domain>";
  const Outcome refused = compute.create(start);
  EXPECT_TRUE(refused.text.starts_with("test-node-1 has no grant for <source")) << refused.text;
  EXPECT_TRUE(compute.poll().vms.empty());

  start.instance.grants = needed_grants(start.instance, {});
  const Outcome started = compute.create(start);
  EXPECT_TRUE(started.ok()) << started.text;
  EXPECT_TRUE(compute.destroy(start.instance.name, start.incarnation).ok());
}

}  // namespace
}  // namespace cierzo::granted_start_test
