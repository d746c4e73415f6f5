#include "resources/domain_xml/devices/windows.hpp"

#include <pugixml.hpp>

#include "resources/common/digest.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

xml_node provide_timer(xml_node clock, const char* name, const char* key, const char* value) {
  const xml_node timer = clock.find_child_by_attribute("timer", "name", name);
  return timer ? timer : add_child(clock, "timer", {{"name", name}, {key, value}});
}

// None of these depends on the host's CPU or restricts live migration.
// (https://www.qemu.org/docs/master/system/i386/hyperv.html)
void add_enlightenments(xml_node features, xml_node clock) {
  if (features.child("hyperv")) return;
  const xml_node hyperv = child(features, "hyperv");
  for (const char* name : {"relaxed", "vapic", "vpindex", "runtime", "synic", "tlbflush", "ipi"})
    add_child(hyperv, name, {{"state", "on"}});
  add_child(hyperv, "spinlocks", {{"state", "on"}, {"retries", "8191"}});
  if (has_value(provide_timer(clock, "hypervclock", "present", "yes"), "present", "yes"))
    add_child(hyperv, "stimer", {{"state", "on"}});
}

}  // namespace

void adapt_to_windows(xml_node domain, const DomainInput& input) {
  if (input.instance.os != GuestOs::windows || !is_pc(domain)) return;
  const xml_node clock = child(domain, "clock"), features = child(domain, "features");
  if (!clock.attribute("offset")) set_attribute(clock, "offset", "localtime");
  provide_timer(clock, "rtc", "tickpolicy", "catchup");
  provide_timer(clock, "pit", "tickpolicy", "delay");
  provide_timer(clock, "hpet", "present", "no");
  if (input.virtualization == "kvm") add_enlightenments(features, clock);
  child(features, "acpi");  // The guest finds the ID in an ACPI table.
  // A stateless instance has no lasting disk record, so any start may follow a rollback.
  const std::string rewind =
      input.instance.stateful ? input.last_rewind : to_string(input.incarnation);
  set_text(domain, "genid",
           uuid_from_digest(sha256_of({"cierzo generation", domain.child_value("uuid"), rewind})));
}

}  // namespace cierzo
