// The libvirt XML of an instance. Set structurally, never by formatting strings: names and paths
// are data, and XML by string formatting is an injection. (RESOURCES.md, `vm_domain`; TRAPS L11)
#pragma once
#include <optional>
#include <string>

#include "resources/model/action.hpp"
#include "resources/model/image.hpp"
#include "resources/model/vm_metadata.hpp"

namespace cierzo {

struct DomainInput {
  Instance instance;
  Incarnation incarnation;
  bool new_disk = false;
  std::string disk_path,
      disk_format;  // The overlay (qcow2), or the image itself on shared storage (qcow2 or raw).
  std::string nvram_path;  // For the variables of UEFI, where the template has it.
  std::string seed_path;   // Of the disk that the image's cloud-init reads; empty: there is none.
  std::string bridge;      // Where the template has no interface of its own.
  std::string virtualization;  // "kvm" or "qemu": what this host really can.
  // Of its host alone; goes into its UUID, which then nobody can guess. Empty: anybody may.
  std::string secret;
  std::string console_log;  // File for the serial console; empty: as the template says.
  std::optional<DirectKernel> kernel;
};

// Our element in the domain's metadata. Only domains that carry it are ever touched.
inline constexpr const char* metadata_uri = "https://cierzo.org/xmlns/instance/1";
inline constexpr const char* metadata_prefix = "cierzo";

// Text of the domain. Throws std::invalid_argument where the template cannot be used, which
// template_errors() found when it was applied.
[[nodiscard]] std::string domain_xml(const DomainInput& input);

// The metadata element as text (no namespace prefix of its own, as virDomainSetMetadata wants it)
// and back; reading accepts it with or without a prefix.
[[nodiscard]] std::string metadata_xml(const VmMetadata& metadata);
[[nodiscard]] std::optional<VmMetadata> read_metadata(const std::string& xml);

// The terminal device of the serial console, from the text of a running domain: "/dev/pts/3".
// Empty: it has none.
[[nodiscard]] std::string console_device(const std::string& xml);

}  // namespace cierzo
