// The XML for backups: the job that exports a VM's disks, and the domain of an isolated copy. The
// functions throw std::invalid_argument.
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "resources/model/vm_metadata.hpp"

namespace cierzo {

// Maps the volumes of a running domain to their target names ("vdb"). The root disk has the empty
// name. `root_path` is its file, or empty if it is in the Ceph pool.
[[nodiscard]] std::map<std::string, std::string> backup_targets(const std::string& xml,
                                                                const VmMetadata& metadata,
                                                                const std::string& root_path);

// Describes a pull backup. Each disk is an NBD export named after its target. Blocks that the guest
// overwrites meanwhile are saved in `scratch_directory`.
[[nodiscard]] std::string backup_job_xml(const std::map<std::string, std::string>& targets,
                                         const std::string& socket,
                                         const std::string& scratch_directory);

struct Isolation {
  std::string name;             // Of the test VM's domain.
  std::set<std::string> disks;  // The files of its own writable disks.
  // Its interface exchanges Ethernet frames as UDP datagrams between these ports of 127.0.0.1.
  std::uint16_t own_port = 0, switch_port = 0;
  std::string mac{};  // Selects the interface to keep. The default is the first one.
};

// Turns the result of domain_xml() into a domain without Cierzo's metadata, and without any device
// through which it could reach the host, the network or the data of another VM.
[[nodiscard]] std::string isolated_xml(const std::string& xml, const Isolation& isolation);

}  // namespace cierzo
