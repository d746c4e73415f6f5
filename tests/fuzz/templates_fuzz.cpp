// Fuzzes domain templates. An accepted template must render with any values, and keep the
// instance's name and metadata. A host must accept it with the grants that the leader gives it.
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string>

#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/template.hpp"
#include "resources/domain_xml/templates/grants.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace cierzo;
  const std::string text(reinterpret_cast<const char*>(data), size);
  if (text.empty() || !template_errors(text, "t", "vm_domain").empty()) return 0;
  DomainInput input;
  input.instance.name.value = "a-server-1";
  input.instance.mac = "52:54:00:00:00:01";
  input.instance.domain_template = text;
  input.disk_path = "/disks/<&\"'>.qcow2";
  input.disk_format = "qcow2";
  input.attachments = {{"br0"}};
  input.virtualization = "qemu";
  const std::string xml = domain_xml(input);
  input.instance.grants = needed_grants(input.instance, {{}, {"br0"}});
  require_granted_host_access(xml, input);
  const bool named = xml.find("<name>a-server-1</name>") != std::string::npos;
  // The metadata marks a domain as managed by Cierzo.
  const std::size_t ours = xml.find("<cierzo:instance");
  if (named && ours != std::string::npos) return 0;
  std::fprintf(stderr, "not the domain it should be:\n%s\n", xml.c_str());
  std::abort();
}
