#include "resources/providers/libvirt/pending_incarnations.hpp"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

#include "resources/os/error.hpp"

namespace cierzo {
namespace {

TEST(PendingIncarnations, says_the_newest_incarnation_of_that_very_domain) {
  char made[] = "/tmp/cierzo-renewed-XXXXXX";  // mkdtemp() wants these.
  const std::string folder = mkdtemp(made);
  const ProcessName domain{"web-1", "one"};
  const Incarnation was{{4, {1}}, 7}, renewed{{5, {2}}, 1}, later{{6, {1}}, 3};
  const auto told = [&](const ProcessName& of, const Incarnation& by_libvirt) {
    VmMetadata metadata;
    metadata.incarnation = by_libvirt;
    PendingIncarnations(folder + "/renewed").apply(of, metadata);  // As the next agent does.
    return metadata.incarnation;
  };
  const PendingIncarnations files(folder + "/renewed");
  EXPECT_EQ(told(domain, was), was) << "nothing was written";
  files.write(domain, renewed);
  EXPECT_EQ(told(domain, was), renewed);
  EXPECT_EQ(told(domain, later), later) << "libvirt was told since";
  EXPECT_EQ(told({"web-1", "two"}, was), was) << "another machine of that name";
  files.forget("web-1");
  EXPECT_EQ(told(domain, was), was);
  std::filesystem::remove_all(folder);
  EXPECT_THROW(PendingIncarnations("/proc/nowhere").write(domain, renewed), Refused);
}

}  // namespace
}  // namespace cierzo
