#include "resources/providers/libvirt/pending_incarnations.hpp"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

#include "resources/os/error.hpp"

namespace cierzo::pending_incarnations_test {
namespace {

TEST(PendingIncarnations, apply_gives_the_newest_incarnation_of_the_same_domain) {
  char made[] = "/tmp/cierzo-renewed-XXXXXX";  // A template for mkdtemp().
  const std::string directory = mkdtemp(made);
  const ProcessName domain{"web-1", "one"};
  const Incarnation was{{4, {1}}, 7}, renewed{{5, {2}}, 1}, later{{6, {1}}, 3};
  const auto incarnation_of = [&](const ProcessName& of, const Incarnation& by_libvirt) {
    VmMetadata metadata;
    metadata.incarnation = by_libvirt;
    PendingIncarnations(directory + "/renewed").apply(of, metadata);  // Like a restarted agent.
    return metadata.incarnation;
  };
  const PendingIncarnations files(directory + "/renewed");
  EXPECT_EQ(incarnation_of(domain, was), was) << "nothing was written";
  files.write(domain, renewed);
  EXPECT_EQ(incarnation_of(domain, was), renewed);
  EXPECT_EQ(incarnation_of(domain, later), later) << "libvirt's incarnation is newer";
  EXPECT_EQ(incarnation_of({"web-1", "two"}, was), was) << "another VM of that name";
  files.forget("web-1");
  EXPECT_EQ(incarnation_of(domain, was), was);
  std::filesystem::remove_all(directory);
  EXPECT_THROW(PendingIncarnations("/proc/nowhere").write(domain, renewed), Refused);
}

}  // namespace
}  // namespace cierzo::pending_incarnations_test
