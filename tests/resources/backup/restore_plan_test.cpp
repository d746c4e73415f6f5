// Which disks a restore replaces, what it leaves out, and whether its advice works.
#include "resources/backup/restore_plan.hpp"

#include <gtest/gtest.h>

#include "resources/desired/desired.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/reconciler/volume_changes.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::restore_plan_test {
namespace {

using Sentences = std::vector<std::string>;

class RestorePlanning : public ::testing::Test {
 protected:
  // Declares the stateful role `db` with these settings, and the stateless role `app`.
  static DesiredResource declare(const std::string& settings) {
    Read read = read_manifest(
        "generic: {shop: {ensure: running, app: {ip: 10.0.0.9, image: app}, "
        "db: {ips: 10.0.0.1-10.0.0.3, stateful: true, " +
            settings + "}}}",
        "shop.yaml");
    return make_desired(std::make_shared<Resource>(read.resource.value()),
                        std::make_shared<Type>(read.own_type.value()));
  }
  static std::string with_volume(const std::string& image, const std::string& size) {
    return "image: " + image + ", volumes: {data: {size: " + size + ", mount: /data}}";
  }
  RestorePlan plan(const DesiredResource& source, const DesiredResource& target) const {
    return plan_restore(source, target, saved_, false);
  }

  const std::vector<InstanceName> saved_{{"shop-db-1"}, {"shop-db-2"}, {"shop-db-3"}};
};

TEST_F(RestorePlanning, NamesEveryDiskThatIsLeftOut) {
  DesiredResource shop = declare("image: v1");
  EXPECT_EQ(plan(shop, shop).left_out,
            Sentences{"shop-app-1 is not in the backup, and will keep its current data"});
  std::ranges::find(shop.instances.edit(), saved_[0], &Instance::name)->external_disks = {
      {"/dev/sdb"}};
  EXPECT_EQ(plan_restore(shop, shop, saved_, true).left_out,
            (Sentences{"the disk /dev/sdb of shop-db-1 is not in the backup, and is not restored",
                       "shop-app-1 is not in the backup, and will start with empty disks"}));
}

TEST_F(RestorePlanning, VolumesAreRestoredWhateverTheImageIs) {
  const DesiredResource before = declare(with_volume("v1", "32M"));
  EXPECT_TRUE(plan(before, declare(with_volume("v1", "64M"))).volumes_only.empty());
  const RestorePlan upgraded = plan(before, declare(with_volume("v2", "64M")));
  EXPECT_EQ(upgraded.refusal, "");
  EXPECT_EQ(upgraded.volumes_only.size(), 3U);
  EXPECT_TRUE(upgraded.left_out.back().starts_with("the root disk of shop-db-3 is not restored"));
}

TEST_F(RestorePlanning, EachAdvisedChangeOfTheManifestIsAccepted) {
  ClusterState cluster;
  for (const InstanceName& name : saved_) cluster.disk_records[name].host = HostId{1};
  const DesiredResource before = declare("image: v1"), now = declare(with_volume("v2", "64M"));
  EXPECT_EQ(plan(before, now).remedy,
            "change its image to v1 in the manifest, apply that with --new-disks");
  const DesiredResource advised = declare(with_volume("v1", "64M"));
  EXPECT_EQ(find_unsafe_volume_changes(now, advised, cluster, true), Sentences{});
  EXPECT_EQ(plan(before, advised).remedy, "");
  const DesiredResource next = declare("image: v2");
  EXPECT_EQ(find_unsafe_volume_changes(now, before, cluster, true), Sentences{});
  EXPECT_EQ(plan(before, next).remedy,
            "change its image to v1 in the manifest, apply that with --new-disks");
  EXPECT_EQ(find_unsafe_volume_changes(next, before, cluster, true), Sentences{});
}

TEST_F(RestorePlanning, AfterAScaleInTheAdviceIsToScaleOut) {
  const DesiredResource before = declare("image: v1");
  Resource scaled = *before.resource;
  const auto scale_to = [&](int count) {
    EXPECT_EQ(scale(scaled, *before.type, {{"db", count}}, {}), Sentences{});
    return make_desired(std::make_shared<Resource>(scaled), before.type);
  };
  EXPECT_EQ(plan(before, scale_to(1)).remedy, "run `agentctl scale shop db=3`");
  EXPECT_EQ(plan(before, scale_to(3)).refusal, "");
}

}  // namespace
}  // namespace cierzo::test::restore_plan_test
