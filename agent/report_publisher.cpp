#include "agent/report_publisher.hpp"

namespace cierzo {

void ReportPublisher::publish_if_lease_changed() {
  const election::Node& node = election_.node();
  if (lease_term_ != node.host_lease_term() || lease_epoch_ != node.lease_epoch(executor_.now())) {
    publish_if_changed();
  }
}

void ReportPublisher::update(bool even_if_unchanged) {
  const election::Node& node = election_.node();
  lease_term_ = node.host_lease_term();
  lease_epoch_ = node.lease_epoch(executor_.now());
  const Report& report = worker_.report();
  const std::string current = report_digest(report);
  // The digest leaves the disk space out, because a leader of an older version must get the same.
  const bool same = current == digest_ && report.capacity.disk_free_bytes == disk_free_bytes_;
  if (same && !even_if_unchanged) return;
  disk_free_bytes_ = report.capacity.disk_free_bytes;
  digest_ = current;
  election_.set_inventory_digest(current);
  if (const auto leader = node.leader()) send_to(leader->owner);
}

void ReportPublisher::send_to(HostId leader) {
  Report report = worker_.report();
  report.number = ++sent_;
  peers_.send(leader, report);
}

}  // namespace cierzo
