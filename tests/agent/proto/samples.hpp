// Sample peer messages for the codec and transport tests.
#pragma once
#include <string>
#include <variant>
#include <vector>

#include "tests/agent/proto/fields.hpp"

namespace cierzo::samples {

// A host may report only its own instances.
inline void make_consistent(Report& report) {
  for (Observed& observed : report.instances) observed.host = report.host;
  for (Unfinished& unfinished : report.unfinished)
    unfinished.action = as_reported(unfinished.action);
}

// Returns one message of each kind, with all fields set.
inline std::vector<PeerMessage> one_of_each() {
  std::vector<PeerMessage> all;
  const auto add = [&all](auto message) {
    fields::Filler().fill(message);
    all.emplace_back(std::move(message));
  };
  add(Hello{});
  add(ReportRequest{});
  add(CommandResult{});
  std::get<CommandResult>(all.back()).ok = false;  // A refused command cannot be ok.
  add(Forward{});
  add(ForwardAnswer{});
  std::get<ForwardAnswer>(all.back()).status = 404;
  add(ReplicatedEvents{});
  Report report;
  fields::Filler().fill(report);
  make_consistent(report);
  all.emplace_back(report);

  const auto add_body = [&all](auto body) {
    election::Message message;
    message.body = body;
    fields::Filler().fill(message);
    all.emplace_back(std::move(message));
  };
  add_body(election::Election{});
  add_body(election::Answer{});
  add_body(election::Coordinator{});
  add_body(election::Accept{});
  add_body(election::Refuse{});
  add_body(election::Heartbeat{});
  add_body(election::HeartbeatAck{});
  add_body(election::Store{});
  add_body(election::Stored{});
  add_body(election::Release{});
  add_body(election::Fetch{});
  add_body(election::FetchReply{});
  add_body(election::StateQuery{});
  add_body(election::StateAnswer{});
  add_body(election::Found{});
  add_body(election::MembersNews{});
  static_assert(std::variant_size_v<election::Body> == 16, "a new kind of message: add it above");

  const auto add_work = [&all](auto work) {
    Command command;
    command.action.work = work;
    fields::Filler().fill(command);
    all.emplace_back(std::move(command));
  };
  add_work(StartVm{});
  add_work(StopVm{});
  add_work(RemoveDisk{});
  add_work(ResetVm{});
  add_work(PauseVm{});
  add_work(ResizeVm{});
  add_work(SetGateway{});
  add_work(Resume{});
  add_work(Configure{});
  add_work(RunScript{});
  add_work(SetHealthChecks{});
  add_work(ForgetFailures{});
  add_work(CopyImage{});
  add_work(MigrateVm{});
  add_work(CancelMigration{});
  add_work(StartStandby{});
  add_work(PrepareStandby{});
  add_work(StopStandby{});
  add_work(SetGuarding{});
  add_work(FenceVm{});
  add_work(MoveDisk{});
  add_work(RestoreDisk{});
  add_work(Replicate{});
  add_work(DeleteSnapshot{});
  add_work(RollBackDisk{});
  static_assert(std::variant_size_v<ActionSpec> == 25, "a new kind of action: add it above");
  add(ImageRequest{});
  add(ImageBytes{});
  add(ExpectVm{});
  add(VmExpected{});
  add(JobMessage{});
  add(LinkReport{});
  add(AddressTest{});
  add(AddressTested{});
  add(UsageQuestion{});
  add(UsageAnswer{});
  add(PathReport{});
  add(ReachMessage{});
  add(BandwidthRequest{});
  add(BandwidthGrant{});
  add(BackupChains{});
  add(DoctorMessage{});
  add(SnapshotRequest{});
  add(SnapshotBlocks{});
  static_assert(std::variant_size_v<PeerMessage> == 27, "a new kind of message: add it above");
  return all;
}

// Returns "1", "1.5" or "4.2": the index of the message and of its body or action.
inline std::string kind_of(const PeerMessage& message) {
  std::string kind = std::to_string(message.index());
  if (const auto* election = std::get_if<election::Message>(&message)) {
    kind += "." + std::to_string(election->body.index());
  } else if (const auto* command = std::get_if<Command>(&message)) {
    kind += "." + std::to_string(command->action.work.index());
  }
  return kind;
}

}  // namespace cierzo::samples
