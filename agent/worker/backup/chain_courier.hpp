// Takes the records of incremental backups along in a live migration. A failure is logged, and
// costs a full backup. Main loop only.
#pragma once
#include <memory>
#include <string>
#include <utility>

#include "agent/proto/peer_sender.hpp"
#include "agent/runtime/lifetime.hpp"
#include "resources/common/executor.hpp"
#include "resources/providers/backup.hpp"

namespace cierzo {

class ChainCourier {
 public:
  // The references outlive this. `directory` is that of the BackupPerformer.
  ChainCourier(Executor& executor, PeerSender& peers, BackupDriver& driver, std::string directory)
      : executor_(executor), peers_(peers), driver_(driver), directory_(std::move(directory)) {}

  void send(HostId to, const InstanceName& name, std::shared_ptr<const DepartedDisks> departed);
  void received(const BackupChains& message);

 private:
  Executor& executor_;
  PeerSender& peers_;
  BackupDriver& driver_;
  const std::string directory_;
  Lifetime lifetime_;
};

}  // namespace cierzo
