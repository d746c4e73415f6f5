// The dirty bitmaps of backups in a running QEMU. libvirt's checkpoints are not used: they need
// qcow2, and a transient domain loses them. The functions block while QEMU does, and throw Refused.
#pragma once
#include <string>

#include "resources/domain_xml/backup.hpp"
#include "resources/providers/backup.hpp"
#include "resources/providers/libvirt/handle.hpp"

namespace cierzo::libvirt {

// Only a bitmap that is recording has all writes since it was added. libvirt *splits* one at an
// external snapshot: the new file gets an empty bitmap of the same name.
enum class BitmapState { missing, inconsistent, disabled, split, recording };

// Adds the disk's bitmap for the next mark, and removes those that are useless or not kept. Returns
// the state of the one for `since`. Only with `persistent` does the new one outlive this QEMU.
[[nodiscard]] BitmapState begin_tracking(virDomainPtr domain, const std::string& volume,
                                         const BackupTarget& target, const ChangeTracking& tracking,
                                         bool persistent);

// Adds an export to the NBD server of the backup job, with a copy of the bitmap as it is now. Both
// get the new name `copy`, and end with the job.
void export_bitmap(virDomainPtr domain, const BackupTarget& target, const std::string& bitmap,
                   const std::string& copy);

// Removes the backups' persistent bitmaps from all disks.
void remove_persistent_backup_bitmaps(virDomainPtr domain);

}  // namespace cierzo::libvirt
