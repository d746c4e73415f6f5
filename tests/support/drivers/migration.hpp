// Live migration between fake hosts.
#pragma once
#include <map>
#include <memory>
#include <string>

#include "resources/providers/migration.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo {

class FakeMigration : public Migration {
 public:
  explicit FakeMigration(FakeProvider& host) : host_(host) {}

  Outcome prepare_incoming_migration(const StartVm& like, std::uint64_t disk_bytes,
                                     std::uint64_t replica, std::string& destination) override;
  Outcome copy_snapshots(const InstanceName& name, HostId from, const std::set<std::string>& ids,
                         TaskControl& control) override;
  Outcome disk_size(const InstanceName& name, std::uint64_t& bytes) override;
  Outcome migrate(const InstanceName& name, const Incarnation& incarnation,
                  const MigrationSockets& tunnel, const std::string& destination) override;
  MigrationProgress progress(const InstanceName& name) override;
  void abort(const InstanceName& name) override;

  // The host calls these two with its mutex held.
  void advance();  // Advances the migrations to the current time.
  void abort_jobs_for_replica_detach(const InstanceName& name);
  void lose_power();

 private:
  using Call = FakeProvider::Call;
  using Vm = FakeProvider::Vm;
  struct Transfer {
    Incarnation incarnation;
    std::string tunnel;
    Time begun{}, ends{};
    std::shared_ptr<bool> active;  // False once the migration has ended.
    MigrationProgress progress;
  };

  void hand_over(const InstanceName& name, Transfer& migration, FakeMigration& destination);
  void fail(Transfer& migration, Outcome outcome);
  [[nodiscard]] Outcome begin_arrival(const InstanceName& name, const Vm& vm,
                                      const std::shared_ptr<bool>& active);
  void note_source_kept_running(const InstanceName& name);
  [[nodiscard]] Outcome end_arrival(const InstanceName& name, const Vm& vm, Time source_now,
                                    const FakeDisks::Overlay* disk);

  FakeProvider& host_;
  std::map<InstanceName, StartVm>
      expected_;  // The last prepare_incoming_migration() of each instance.
  std::map<InstanceName, Transfer> migrations_;
};

}  // namespace cierzo
