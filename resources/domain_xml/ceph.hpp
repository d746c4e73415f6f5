// The XML of disks in a Ceph pool, and of the libvirt secret that has their key.
#pragma once
#include <string>

#include "resources/domain_xml/nodes.hpp"
#include "resources/model/storage/disk.hpp"

namespace cierzo {

// Returns the XML of the libvirt secret for the Ceph key, without the key itself. The secret is
// private, and libvirt never writes it to a file.
[[nodiscard]] std::string ceph_secret_xml(const CephLogin& login);

// Turns a disk whose source is the file "POOL/IMAGE" into that RBD image.
void convert_to_rbd(pugi::xml_node disk, const CephLogin& login);

}  // namespace cierzo
