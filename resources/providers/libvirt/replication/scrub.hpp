// The scrub driver for libvirt with QEMU.
#pragma once
#include "resources/providers/libvirt/replication/driver.hpp"
#include "resources/providers/scrub.hpp"

namespace cierzo::libvirt {

class LibvirtScrub final : public ScrubDriver {
 public:
  // All arguments must outlive this object.
  LibvirtScrub(const LibvirtConfig& config, Hypervisor& hypervisor, LibvirtReplication& replication)
      : config_(config), hypervisor_(hypervisor), replication_(replication) {}

  void hash(const ScrubOrder& order, std::size_t copy, ScrubControl control) override;
  ScrubFindings compare(const ScrubOrder& order, ScrubControl control) override;
  RestoredPages restore(const ScrubOrder& order, const std::vector<std::uint64_t>& audits, bool all,
                        ScrubControl control) override;
  void mark_verified(const ScrubOrder& order, std::size_t copy) override;

 private:
  class LiveCopies;

  // Calls `work`, which a detach or a live migration cancels.
  void with_copies(const ScrubOrder& order, ScrubControl control,
                   const std::function<void(LiveCopies&)>& work);

  const LibvirtConfig& config_;
  Hypervisor& hypervisor_;
  LibvirtReplication& replication_;
};

}  // namespace cierzo::libvirt
