// The leader's part in storage: it asks hosts about external disks, and stores disk records.
#include "agent/leader/leader.hpp"
#include "resources/storage/host_storage.hpp"

#include <algorithm>

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration report_timeout = 3s;     // Placement waits so long for all hosts to report.
constexpr Duration probe_timeout = 1500ms;  // Less than a request may wait for its turn.
constexpr Duration probe_lifetime = 1min;   // From `plan` to `apply`.

}  // namespace

void Leader::update_storage_wanted() {
  const Time now = executor_.now();
  std::erase_if(storage_probed_,
                [&](const auto& probe) { return probe.second + probe_lifetime < now; });
  std::set<std::string> wanted(storage_declared_.begin(), storage_declared_.end());
  for (const auto& [source, asked] : storage_probed_) wanted.insert(source);
  std::erase_if(storage_awaited_, [&](const auto& entry) { return !wanted.contains(entry.first); });
  for (const std::string& source : wanted) storage_awaited_.emplace(source, now + report_timeout);
  storage_wanted_.assign(wanted.begin(), wanted.end());
}

bool Leader::has_reported_storage(const Report& report) const {
  const auto is_reported = [&](const std::string& source, const auto& entry) {
    return source == entry.first &&
           !(entry.second.starts_with(unmarked_identity) &&
             std::binary_search(storage_marked_.begin(), storage_marked_.end(), source));
  };
  return std::equal(storage_wanted_.begin(), storage_wanted_.end(), report.storage.begin(),
                    report.storage.end(), is_reported);
}

bool Leader::probe_storage(const std::vector<std::string>& sources) {
  const Time now = executor_.now();
  const std::vector<std::string> before = storage_wanted_;
  bool in_time = false;
  for (const std::string& source : sources) {
    const Time asked = storage_probed_.emplace(source, now).first->second;
    in_time = in_time || now < asked + probe_timeout;
  }
  update_storage_wanted();
  bool awaited = false;
  for (const HostFacts& host : hooks_.hosts()) {
    if (host.state != HostState::alive) continue;
    if (storage_wanted_ != before) request_report(host.id);
    const Report* report = inventory_.of(host.id);
    awaited = awaited || report == nullptr || !has_reported_storage(*report);
  }
  return in_time && awaited;
}

void Leader::write_disk_records(const Plan& plan) {
  if (hooks_.writing() || plan.disk_records.empty()) return;
  std::vector<election::CatalogChange> changes;
  for (const DiskRecord& record : plan.disk_records) changes.push_back(store_disk_record(record));
  hooks_.write(std::move(changes));
}

}  // namespace cierzo
