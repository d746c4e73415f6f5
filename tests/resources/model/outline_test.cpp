#include <gtest/gtest.h>

#include "resources/desired/quarantine.hpp"

namespace cierzo::test::outline_test {
namespace {

TEST(Outline, AVmIsStatefulThroughAnImpliedRole) {
  const auto type = std::make_shared<Type>();
  for (const char* name : {"all", "data", "web"}) type->roles.emplace_back().name = {name};
  type->roles[0].composed_of = {{"data"}};
  type->roles[1].stateful = true;
  const auto resource = std::make_shared<Resource>();
  resource->name = {"shop"};
  resource->roles[{"all"}].slots = {{"10.0.0.1", "a.qcow2"}};
  resource->roles[{"web"}].slots = {{"10.0.0.2", "a.qcow2"}};
  const DesiredResource outline = make_quarantine_outline(resource, type, {}, {});
  EXPECT_TRUE(outline.instances.at(0).stateful);
  EXPECT_FALSE(outline.instances.at(1).stateful);
}

}  // namespace
}  // namespace cierzo::test::outline_test
