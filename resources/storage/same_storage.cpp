#include "resources/storage/same_storage.hpp"

#include "resources/common/lookup.hpp"
#include "resources/storage/driver.hpp"

namespace cierzo {
namespace {

// The prefix of every identity that means "whatever this host has at that source".
std::string local_to(const HostView& host) {
  return local_identity + std::to_string(host.id.value) + ":";
}

// True for two identities of one device-mapper volume: "dm:UUID|DEVICE|DEVICE...". The devices
// below a volume change when it is extended or moved.
bool is_same_volume(const std::string& a, const std::string& b) {
  return a.starts_with("dm:") && a.substr(0, a.find('|')) == b.substr(0, b.find('|'));
}

}  // namespace

std::vector<std::string> describe_unrestored_disks(const Instance& instance) {
  std::vector<std::string> texts;
  for (const ExternalDisk& disk : instance.external_disks) {
    if (disk.source == pool_source || disk.source == instance.image) continue;
    texts.push_back("the external disk " + disk.source + " of " + instance.name.value +
                    " is not restored, and keeps its current data");
  }
  return texts;
}

std::string why_unavailable(const std::string& identity) {
  const std::string_view prefix = unavailable_identity;
  return identity.starts_with(prefix) ? identity.substr(prefix.size()) : "";
}

const std::string* storage_identity_on(const HostView& host, const std::string& source) {
  if (is_network_source(source)) return &source;
  const std::string* identity = find_value(host.storage, source);
  return identity && !identity->starts_with(unmarked_identity) ? identity : nullptr;
}

void update_identities(const Instance& instance, const HostView& host, bool in_use,
                       StorageIdentities& recorded) {
  StorageIdentities declared;
  for (const ExternalDisk& disk : instance.external_disks) {
    auto entry = recorded.find(disk.source);
    if (entry == recorded.end()) {
      if (!in_use) continue;
      entry = recorded.emplace(disk.source, local_to(host) + disk.source).first;
    }
    const std::string* now = storage_identity_on(host, disk.source);
    if (now != nullptr && !now->empty() && why_unavailable(*now).empty() &&
        (entry->second.starts_with(local_to(host)) ||
         entry->second.starts_with(declared_identity) || now->starts_with(declared_identity) ||
         is_same_volume(entry->second, *now))) {
      entry->second = *now;
    }
    declared.insert(*entry);
  }
  if (in_use) recorded = std::move(declared);
}

Reason storage_problem(const Instance& instance, const DiskRecord& record, const HostView& host,
                       bool live) {
  for (const ExternalDisk& disk : instance.external_disks) {
    const auto recorded = record.storage.find(disk.source);
    const bool is_bound = recorded != record.storage.end();
    const bool is_home = is_bound && recorded->second.starts_with(local_to(host));
    const std::string* on_host = storage_identity_on(host, disk.source);
    if (on_host == nullptr) {
      return {ReasonCode::waiting_for_report,
              "has not reported its storage at " + disk.source + " yet"};
    }
    if (on_host->empty()) return {ReasonCode::no_eligible_host, "has no disk " + disk.source};
    if (const std::string why = why_unavailable(*on_host); !why.empty())
      return {ReasonCode::no_eligible_host, "cannot use Ceph: " + why};
    // A declaration covers only the hosts that make it.
    const bool declared = is_bound && recorded->second.starts_with(declared_identity) &&
                          on_host->starts_with(declared_identity);
    if (declared || is_home) continue;
    if (is_bound ? recorded->second == *on_host : !live) continue;
    if (disk.source == pool_source) {
      return {ReasonCode::storage_mismatch,
              "uses another Ceph pool or prefix than the VM has written to"};
    }
    return {ReasonCode::storage_mismatch,
            "has other storage at " + disk.source + " than the VM has written to"};
  }
  return {};
}

const ExternalDisk* find_unreported_external_disk(const Instance& instance, const HostView& host) {
  for (const ExternalDisk& disk : instance.external_disks) {
    if (storage_identity_on(host, disk.source) == nullptr) return &disk;
  }
  return nullptr;
}

std::string describe_later_volume(const Instance& instance, const std::string& volume,
                                  const std::string& source, bool hides_files) {
  const std::string subject =
      (volume == firmware_volume ? "the UEFI and TPM state" : "the volume " + volume) + " of " +
      instance.name.value + " is not in the " + source;
  if (!hides_files) return subject + ", and keeps its current data";
  return subject + ": it is retained, and a new one gets the restored files of " +
         instance.volumes.at(volume).mount;
}

}  // namespace cierzo
