// The reason codes of the status rows, on which agentctl bases its advice.
#include "agent/api/views/status_view.hpp"

#include <gtest/gtest.h>

namespace cierzo::status_view_test {
namespace {

api::HostRow row_in(HostState state, const Report* report = nullptr) {
  return host_row({HostId{2}, "node2", "10.0.0.2", state, {}}, true, report, {}, {});
}

// The rows convert a state by its word, so a word that api.proto lacks would become `unknown`.
template <class Enum>
void expect_words(Enum last, const google::protobuf::EnumDescriptor* words) {
  for (int value = 0; value <= static_cast<int>(last); ++value) {
    const std::string word = to_string(static_cast<Enum>(value));
    EXPECT_NE(words->FindValueByName(word), nullptr) << words->full_name() << " lacks " << word;
  }
}

TEST(StatusRows, HaveAWordForEveryState) {
  expect_words(HostState::stopped, api::HostState::Value_descriptor());
  expect_words(InstanceState::unknown, api::InstanceState::Value_descriptor());
  expect_words(ResourceState::failed, api::ResourceState::Value_descriptor());
  expect_words(Health::flapping, api::InstanceHealth::Value_descriptor());
}

TEST(HostRow, HasTheCodeOfItsState) {
  EXPECT_EQ(row_in(HostState::online).reason_code(), api::HostReason::no_report);
  EXPECT_EQ(row_in(HostState::stopped).reason_code(), api::HostReason::agent_stopped);
  EXPECT_EQ(row_in(HostState::lost).reason_code(), api::HostReason::unreachable);
  EXPECT_FALSE(row_in(HostState::lost).reason_has_advice());
  Report report;
  report.hypervisor_answers = true;
  EXPECT_EQ(row_in(HostState::online, &report).reason_code(), api::HostReason::none);
  report.guard_error = "no guard";
  EXPECT_EQ(row_in(HostState::online, &report).reason_code(), api::HostReason::guard_unavailable);
  EXPECT_TRUE(row_in(HostState::unreachable, &report).reason_has_advice());
}

TEST(HostRow, NamesAStorageErrorByItsFieldAndNotByItsText) {
  api::HostRow storage, hypervisor;
  add_hypervisor_error(storage, {"gone", true});
  add_hypervisor_error(hypervisor, {"/run/libvirt is gone", false});
  EXPECT_EQ(storage.reason_code(), api::HostReason::storage_unavailable);
  EXPECT_EQ(hypervisor.reason_code(), api::HostReason::hypervisor_unavailable);
}

// Such a host is unreachable but runs VMs. Advice to confirm it as lost would start them twice.
TEST(HostRow, ARivalClusterOutranksEveryOtherReason) {
  api::HostRow row = row_in(HostState::lost);
  add_reason(row, api::HostReason::rival_cluster, rival_cluster("node2"));
  add_reason(row, api::HostReason::fencing, "fence_ipmilan is cutting its power");
  EXPECT_EQ(row.reason_code(), api::HostReason::rival_cluster);
  EXPECT_TRUE(row.reason_has_advice());
}

}  // namespace
}  // namespace cierzo::status_view_test
