// Tests `agentctl backup` against scripted responses.
#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl {
namespace {

TEST_F(Ctl, BackupCancelFailsIfTheJobHasTakenEffect) {
  script("POST /v1/jobs/a/cancel", message<api::JobRow>("id: 'a' state: running"));
  script("GET /v1/jobs/a", message<api::JobRow>("id: 'a' state: failed"));
  EXPECT_EQ(run({"backup", "cancel", "a"}), exit_done);
  script("GET /v1/jobs/a", message<api::JobRow>("id: 'a' state: succeeded"));
  EXPECT_EQ(run({"backup", "cancel", "a"}), exit_failed);
}

TEST_F(Ctl, BackupListNamesEachOtherCluster) {
  script("POST /v1/backups/list",
         message<api::BackupAnswer>(
             "backups { other_cluster: true cluster: '3fa9c1d2ffff' origin: 'stage1' }"));
  EXPECT_EQ(run({"backup", "list"}), exit_done);
  EXPECT_NE(out_.find("other cluster 3fa9c1d2 (host stage1)"), std::string::npos) << out_;
}

}  // namespace
}  // namespace cierzo::ctl
