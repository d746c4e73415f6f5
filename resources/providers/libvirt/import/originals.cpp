#include "resources/providers/libvirt/import/originals.hpp"

#include <algorithm>
#include <set>

#include "resources/domain_xml/import/original.hpp"
#include "resources/os/disk_lock.hpp"
#include "resources/storage/local/disk_format.hpp"

namespace cierzo::libvirt {
namespace {

std::string original_disk_path(const Connection& connection, const OriginalDisk& disk) {
  if (disk.volume.empty()) return disk.path;
  const Owned<virStoragePool> pool(virStoragePoolLookupByName(connection.get(), disk.pool.c_str()),
                                   virStoragePoolFree);
  const Owned<virStorageVol> volume(
      pool ? virStorageVolLookupByName(pool.get(), disk.volume.c_str()) : nullptr,
      virStorageVolFree);
  const Text path(volume ? virStorageVolGetPath(volume.get()) : nullptr);
  return path ? path.get() : "";
}

// A revert to a snapshot can make the domain write to a backing file, so those are included. Other
// VMs can still read them. A volume that libvirt cannot find has the path "".
std::set<std::string> find_original_files(const Connection& connection, const std::string& xml) {
  std::set<std::string> paths;
  for (const OriginalDisk& disk : read_original(xml).disks) {
    std::vector<BackingFile> chain{{original_disk_path(connection, disk), disk.format}};
    chain.insert(chain.end(), disk.backing.begin(), disk.backing.end());
    for (const BackingFile& file : chain) {
      if (!file.path.empty() || &file == &chain.front()) paths.insert(file.path);
    }
    if (chain.back().path.empty()) continue;
    (void)guarded([&] {  // An unreadable header must not cost the other locks.
      for (const BackingFile& file : read_chain(chain.back().path, chain.back().format))
        paths.insert(file.path);
    });
  }
  return paths;
}

}  // namespace

std::vector<OriginalVm> Originals::hold(Link& link, const std::vector<std::string>& uuids) {
  std::erase_if(locks_,
                [&](const auto& held) { return std::ranges::count(uuids, held.first) == 0; });
  std::vector<OriginalVm> found;
  for (const std::string& uuid : uuids) {
    (void)guarded([&] {
      if (const auto original = lock_original_vm(link.get(), uuid)) found.push_back(*original);
    });
  }
  return found;
}

void Originals::lock_files(const Connection& connection, const std::string& xml, Locks& held) {
  // Locked files are not read again, because the host's poll would hang with their storage.
  if (held.complete_for == xml) return;
  Locks locks{{}, xml};
  for (const std::string& path : find_original_files(connection, xml)) {
    UniqueFd& lock = locks.by_path[path] = std::move(held.by_path[path]);
    if (!lock) lock = lock_against_writers(path);
    if (!lock) locks.complete_for.clear();
  }
  held = std::move(locks);
}

std::optional<OriginalVm> Originals::lock_original_vm(const Connection& connection,
                                                      const std::string& uuid) {
  const Domain domain(virDomainLookupByUUIDString(connection.get(), uuid.c_str()));
  if (!domain) {
    if (last_error().code != VIR_ERR_NO_DOMAIN) return std::nullopt;
    locks_.erase(uuid);
    return OriginalVm{uuid};
  }
  // A running VM is not locked, or its backups could fail. It may just be failing to start, so the
  // locks that exist stay.
  if (virDomainIsActive(domain.get()) == 0) {
    const Text xml(virDomainGetXMLDesc(domain.get(), VIR_DOMAIN_XML_INACTIVE));
    if (!xml) return std::nullopt;
    lock_files(connection, xml.get(), locks_[uuid]);
  }
  // The state is read after the locking, so a domain that is off stays off.
  int state = 0, reason = 0, autostart = 0;
  if (virDomainGetState(domain.get(), &state, &reason, 0) != 0 ||
      virDomainGetAutostart(domain.get(), &autostart) != 0) {
    return std::nullopt;
  }
  // An attempt to start it must not stop its copy. It has not run yet, and the locks will end it.
  if (state == VIR_DOMAIN_PAUSED && reason == VIR_DOMAIN_PAUSED_STARTING_UP) return std::nullopt;
  return OriginalVm{uuid, virDomainGetName(domain.get()), state != VIR_DOMAIN_SHUTOFF,
                    autostart != 0};
}

}  // namespace cierzo::libvirt
