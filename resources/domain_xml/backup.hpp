// The XML for backups: the job that exports a VM's disks, and the domain of an isolated copy. The
// functions throw std::invalid_argument.
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "resources/model/vm_metadata.hpp"

namespace cierzo {

// One disk of a running domain.
struct BackupTarget {
  std::string device;  // "vdb"
  std::string index;  // N in <source index='N'>, which QEMU's node names contain: libvirt-N-format.
  std::string source;  // The file that the guest writes to, or "POOL/IMAGE".
  bool operator==(const BackupTarget&) const = default;
};
using BackupTargets = std::map<std::string, BackupTarget>;  // By volume; "" is the root disk.

// `root_path` is the file of the root disk, or empty if it is in the Ceph pool.
[[nodiscard]] BackupTargets backup_targets(const std::string& xml, const VmMetadata& metadata,
                                           const std::string& root_path);

// Describes a pull backup. Each disk is an NBD export named after its device. Blocks that the guest
// overwrites meanwhile are saved in `scratch_directory`.
[[nodiscard]] std::string backup_job_xml(const BackupTargets& targets, const std::string& socket,
                                         const std::string& scratch_directory);

// The file name of an image or a disk must not look like that of a scratch file.
inline constexpr std::string_view scratch_file_prefix = "/cierzo@scratch-";

// Returns the end of the path of a disk's scratch file, below the `scratch_directory` of
// backup_job_xml().
[[nodiscard]] inline std::string scratch_file_suffix(const BackupTarget& target) {
  return std::string(scratch_file_prefix) + target.device + ".qcow2";
}

// True when the text, such as QEMU's name of a file, contains a scratch_file_suffix().
[[nodiscard]] inline bool names_scratch_file(const std::string& text) {
  return text.contains(scratch_file_prefix);
}

struct Isolation {
  std::string name;             // The name of the test VM's domain.
  std::set<std::string> disks;  // The files of its own writable disks.
  // The test VM's tap devices are named with this prefix and a number. The prefix has at most 12
  // bytes.
  std::string tap_prefix;
  std::string mac{};  // Selects the interface with the number 0; by default the first.
};

// Turns the result of domain_xml() into a domain without Cierzo's metadata, and without any device
// through which it could reach the host, the network or the data of another VM.
[[nodiscard]] std::string isolated_xml(const std::string& xml, const Isolation& isolation);
// Returns the tap devices of such a domain, beginning with that of Isolation::mac. libvirt creates
// them on the host, and they must be taken from there before the guest runs.
[[nodiscard]] std::vector<std::string> isolated_taps(const std::string& xml);

}  // namespace cierzo
