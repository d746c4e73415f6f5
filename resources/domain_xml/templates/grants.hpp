// The grants of a VM, and a host's check of the XML that it is about to give to libvirt. The check
// reads only the final text, so it also holds if the leader has misread a template. Pure.
// (docs/design/SECURITY.md, "Grants")
#pragma once
#include <string>

#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/templates/allowlist.hpp"

namespace cierzo {

// Returns the grants that the instance needs: its whole template if the allowlist does not cover
// that, and otherwise the files and bridges that the template names.
[[nodiscard]] Grants needed_grants(const Instance& instance, const TemplateAllowances& allowed);

enum class XmlKind {
  domain,   // From domain_xml() or standby_xml().
  sandbox,  // From isolated_xml().
  device,   // One device, to be plugged into a running VM.
};

// Throws std::invalid_argument unless each element of the XML is on the allowlist, is granted to
// the instance, or is one that the host itself has provided in `input`.
void require_granted_host_access(const std::string& xml, const DomainInput& input,
                                 XmlKind kind = XmlKind::domain);

}  // namespace cierzo
