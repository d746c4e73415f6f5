#include "agent/worker/backup/chain_courier.hpp"

#include "agent/runtime/log.hpp"
#include "agent/worker/backup/disks.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

constexpr Duration chain_call_deadline = std::chrono::minutes(1);

Strand chain_strand(const InstanceName& name) { return {Pool::migration, "chains " + name.value}; }

void warn_of_lost_chains(const InstanceName& name, const std::string& why) {
  log::warning("the next backup of " + name.value + " will be full: " + why);
}

}  // namespace

void ChainCourier::send(HostId to, const InstanceName& name,
                        std::shared_ptr<const DepartedDisks> departed) {
  offload<std::string>(
      executor_, chain_strand(name), chain_call_deadline,
      [directory = directory_ + chains_directory, name, departed] {
        return pack_chains(directory, name.value, *departed).SerializeAsString();
      },
      lifetime_.bind([this, to, name](std::optional<std::string> chains) {
        if (!chains || !peers_.send(to, BackupChains{name, std::move(*chains)}))
          warn_of_lost_chains(name, "the record of its last one could not be sent");
      }));
}

void ChainCourier::received(const BackupChains& message) {
  const auto store = [&driver = driver_, directory = directory_, message] {
    backup::Chains all;
    if (!all.ParseFromString(message.chains)) refuse("the record of its last one is damaged");
    const auto identities = driver.identify_disks(message.instance, all.disk_id());
    make_qemu_directory(directory);
    adopt_chains(directory + chains_directory, message.instance.value, std::move(all), identities);
  };
  offload_call(
      executor_, chain_strand(message.instance), chain_call_deadline,
      "storing the record of its last one timed out", [store] { return guarded(store); },
      [name = message.instance](const Outcome& outcome) {
        if (!outcome.ok()) warn_of_lost_chains(name, outcome.text);
      });
}

}  // namespace cierzo
