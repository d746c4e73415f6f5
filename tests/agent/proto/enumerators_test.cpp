// The codec maps an enumerator by its position, so each C++ enumeration must have the names of its
// protobuf enum, in the same order.
#include <gtest/gtest.h>

#include <algorithm>
#include <cctype>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "agent/proto/codec.hpp"
#include "agent/proto/peer.pb.h"
#include "monitor/recovery/history.hpp"

namespace cierzo::enumerators_test {
namespace {

namespace pb = google::protobuf;
using Names = std::vector<std::string>;

// GCC and Clang end the function's name with "value = Presence::absent]", or with
// "value = (Presence)7]" for a number without an enumerator.
template <auto value>
void add_name(Names& names) {
  const std::string text = __PRETTY_FUNCTION__;
  const std::size_t begin = text.find("value = ") + 8, end = text.find_first_of(";]", begin);
  const std::size_t name = text.rfind(':', end) + 1;
  if (text[begin] != '(') names.push_back(text.substr(name, end - name));
}

template <class Enum, int... numbers>
Names list_names(std::integer_sequence<int, numbers...>) {
  Names names;
  (add_name<static_cast<Enum>(numbers)>(names), ...);
  return names;
}

template <class Enum>
Names names_of() {
  return list_names<Enum>(std::make_integer_sequence<int, 32>());
}

// Returns the names in lower case, without their common prefix and without UNSPECIFIED.
Names names_of(const pb::EnumDescriptor& type) {
  std::string prefix = type.value(0)->name();
  for (int i = 0; i < type.value_count(); ++i) {
    EXPECT_EQ(type.value(i)->number(), i) << type.full_name();
    while (!type.value(i)->name().starts_with(prefix) || !(prefix.empty() || prefix.back() == '_'))
      prefix.pop_back();
  }
  Names names;
  for (int i = 0; i < type.value_count(); ++i) {
    std::string name = type.value(i)->name().substr(prefix.size());
    for (char& letter : name) letter = static_cast<char>(std::tolower(letter));
    if (i > 0 || name != "unspecified") names.push_back(name);
  }
  return names;
}

template <class Scope>
void add_enums(const Scope& scope, std::map<std::string, Names>& all) {
  for (int i = 0; i < scope.enum_type_count(); ++i) {
    const pb::EnumDescriptor& type = *scope.enum_type(i);
    all[type.full_name().substr(type.file()->package().size() + 1)] = names_of(type);
  }
}

TEST(Enumerators, every_enum_of_the_schemas_has_the_names_of_its_enumeration) {
  std::map<std::string, Names> enumerations = {
      {"Addressing", names_of<Addressing>()},
      {"AnswerKind", names_of<election::AnswerKind>()},
      {"Arrival", names_of<Arrival>()},
      {"Capability", names_of<Capability>()},
      {"DegradedRecord.Kind", names_of<HostFault::Kind>()},
      {"DegradedRecord.Moves", names_of<DegradedMoves>()},
      {"Disk", names_of<Disk>()},
      {"Display", names_of<Display>()},
      {"Disposal", names_of<Disposal>()},
      {"Draining", names_of<Draining>()},
      {"Ensure", names_of<Ensure>()},
      {"Firmware", names_of<Firmware>()},
      {"GatewayState", names_of<GatewayState>()},
      {"Guarding", names_of<Guarding>()},
      {"GuestAccess", names_of<GuestAccess>()},
      {"GuestOs", names_of<GuestOs>()},
      {"Health", names_of<Health>()},
      {"HostCheckKind", names_of<HostCheck::Kind>()},
      {"ImagePart", names_of<ImagePart>()},
      {"LaunchPhase", names_of<LaunchPhase>()},
      {"LeaveState", names_of<OutgoingMigration::State>()},
      {"LinkState", names_of<ReplicaLink::State>()},
      {"NetworkBy", names_of<NetworkBy>()},
      {"OnIsolation", names_of<OnIsolation>()},
      {"PolicyKind", names_of<PolicyKind>()},
      {"PoolAccess", names_of<PoolAccess>()},
      {"Presence", names_of<Presence>()},
      {"ReachMessage.Kind", names_of<ReachMessage::Kind>()},
      {"Readiness", names_of<Readiness>()},
      {"RecoveryRecord.Part", names_of<RecoveryPart>()},
      {"ReplicateStep", names_of<Replicate::Step>()},
      {"ReplicationState", names_of<ReplicationState>()},
      {"RequirementKind", names_of<Requirement::Kind>()},
      {"RunState", names_of<RunState>()},
      {"ScriptKind", names_of<ScriptKind>()},
      {"ScsiDisks", names_of<ScsiDisks>()},
      {"BootStage", names_of<GuestBoot::Stage>()},
      {"SilencePhase", names_of<Silence::Phase>()},
      {"StandbyState", names_of<Standby::State>()},
      {"SyncMethod", names_of<SyncMethod>()},
      {"Update", names_of<Update>()},
      {"Verdict", names_of<RequirementAnswer::Verdict>()},
  };
  std::map<std::string, Names> enums;
  for (const auto* file : {wire::Envelope::descriptor()->file(), wire::Disk_descriptor()->file()}) {
    add_enums(*file, enums);
    for (int i = 0; i < file->message_type_count(); ++i) add_enums(*file->message_type(i), enums);
  }
  EXPECT_EQ(enums.size(), enumerations.size());
  for (const auto& [name, enumerators] : enums) EXPECT_EQ(enumerations[name], enumerators) << name;
}

}  // namespace
}  // namespace cierzo::enumerators_test
