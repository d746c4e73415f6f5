// The capacity that one host keeps free for the VMs whose replicas it has. It covers the worst
// failure of some hosts or of one zone, and not all replicas at once. Pure.
// (docs/design/CAPACITY.md)
#pragma once
#include <cstdint>
#include <map>
#include <string_view>

#include "resources/model/host.hpp"

namespace cierzo {

struct Footprint {
  std::uint64_t memory_kib = 0;
  int cpus = 0;

  Footprint operator+(Footprint other) const {
    return {memory_kib + other.memory_kib, cpus + other.cpus};
  }
  Footprint operator-(Footprint other) const {
    return {memory_kib - other.memory_kib, cpus - other.cpus};
  }
};

class PromotionReserve {
 public:
  // What one replica may need.
  struct Entry {
    const HostView* primary = nullptr;  // Null once its promotion has begun.
    Footprint size{};
    bool has_standby = false;
  };

  // `losses` is the number of hosts that may fail together, at least 1. All hosts must outlive
  // this.
  PromotionReserve(const HostView& host, int losses) : host_(&host), losses_(losses) {}

  void add(const Entry& entry) { sum_of(entry) = sum_of(entry) + entry.size; }
  void remove(const Entry& entry) { sum_of(entry) = sum_of(entry) - entry.size; }
  // Call this after add(), remove() or a change of a host's state, before the functions below.
  void update();

  // The whole reserve.
  [[nodiscard]] Footprint total() const { return due_ + worst_; }
  // The part that is needed without a further failure: for standbys, for promotions, and for the
  // VMs of hosts that are away or drained. The replicas of `except` are left out.
  [[nodiscard]] Footprint due(const HostView* except = nullptr) const;
  [[nodiscard]] Footprint standbys() const { return standbys_; }
  [[nodiscard]] Footprint promoting() const { return promoting_; }
  // What the worst failure that includes this host would need beyond due().
  [[nodiscard]] Footprint needed_after_loss_of(const HostView& primary) const;

 private:
  struct OfPrimary {
    const HostView* host = nullptr;
    Footprint replicas{}, standbys{};
  };

  Footprint& sum_of(const Entry& entry);

  const HostView* host_;
  int losses_;
  std::map<HostId, OfPrimary> primaries_;
  Footprint promoting_;
  // update() computes the rest.
  std::map<std::string_view, Footprint> zones_;
  Footprint due_, standbys_, worst_;
  Footprint largest_, largest_but_one_;  // The sums of `losses_` primaries, and of one fewer.
};

}  // namespace cierzo
