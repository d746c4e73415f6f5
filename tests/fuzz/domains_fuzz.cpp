// Fuzzes the domain XML from libvirt and from a migration target. Accepted metadata must have a
// name and survive a round trip.
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <stdexcept>
#include <string>

#include "resources/domain_xml/devices/platform.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/inspect.hpp"
#include "resources/domain_xml/migration.hpp"

namespace {

using namespace cierzo;

void check(bool holds, const char* what, const std::string& xml) {
  if (holds) return;
  std::fprintf(stderr, "%s:\n%s\n", what, xml.c_str());
  std::abort();
}

void check_metadata(const std::string& xml) {
  const auto read = read_metadata(xml);
  if (!read) return;
  const std::string written = metadata_xml(*read);
  const auto again = read_metadata(written);
  check(!read->instance.value.empty() && again && again->instance == read->instance &&
            again->resource == read->resource && again->roles == read->roles &&
            again->incarnation == read->incarnation && again->disk == read->disk &&
            again->on_isolation == read->on_isolation,
        "another domain", written);
}

void check_running(const std::string& xml) {
  for (const BridgePort& plug : bridge_ports(xml))
    check(!plug.interface.empty() && !plug.bridge.empty(), "an incomplete interface", xml);
  (void)guest_agent_connected(xml);
  (void)console_device(xml);
}

std::string ordinary_domain() {
  DomainInput input;
  input.instance.name.value = "a-server-1";
  input.instance.mac = "52:54:00:00:00:01";
  input.disk_path = "/disks/a-server-1.qcow2";
  input.disk_format = "qcow2";
  input.attachments = {{"br0"}};
  input.virtualization = "qemu";
  return domain_xml(input);
}

// The target's XML must never change the identity of the migrated domain.
void check_move(const std::string& xml) {
  static const std::string ordinary = ordinary_domain();
  try {
    (void)uses_host_passthrough(xml);
    (void)read_vm_platform(xml, [](const std::string&) { return NameList(); });
    (void)disk_target(xml, "/disks/a-server-1.qcow2");
    (void)migrated_disk_id(xml);
    (void)qemu_user(xml);
    (void)migrated_xml(xml, xml, "disk");
    const std::string moved = migrated_xml(ordinary, xml, "disk");
    check(moved.find("<name>a-server-1</name>") != std::string::npos, "another name", moved);
  } catch (const std::invalid_argument& refusal) {
    check(*refusal.what() != '\0', "refused without a reason", xml);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string xml(reinterpret_cast<const char*>(data), size);
  check_metadata(xml);
  check_running(xml);
  check_move(xml);
  return 0;
}
