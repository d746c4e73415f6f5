#include "resources/domain_xml/devices/padding.hpp"

#include <pugixml.hpp>
#include <string_view>

#include "resources/domain_xml/nodes.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

constexpr std::string_view padded_backend = "memory-backend-ram,id=padded.ram,size=";
constexpr unsigned long fixed_in = 9'000'000;

// Returns the first of the six words of the padding, if there is one.
xml_node find_padding(xml_node domain) {
  const auto is_backend = [](xml_node node) {
    return value_of(node, "value").starts_with(padded_backend);
  };
  return domain.child("qemu:commandline").find_child(is_backend).previous_sibling();
}

void remove_padding(xml_node domain) {
  const xml_node option = find_padding(domain);
  if (!option) return;
  xml_node arguments = option.parent();
  for (int left = 5; left > 0; --left) arguments.remove_child(option.next_sibling());
  arguments.remove_child(option);
  if (!arguments.first_child()) domain.remove_child(arguments);
}

}  // namespace

// The later options replace libvirt's, which is not possible for a NUMA cell.
void set_memory_padding(xml_node domain, std::uint64_t memory_kib, unsigned long qemu_version) {
  remove_padding(domain);
  if (qemu_version == 0 || qemu_version >= fixed_in || !is_emulated(domain) || !is_pc(domain) ||
      domain.child("cpu").child("numa") || domain.child("memoryBacking").first_child()) {
    return;
  }
  const std::string size = std::to_string((memory_kib + 1023) / 1024 * 1024 + 8) + "K";
  add_qemu_arguments(domain, {"-object", std::string(padded_backend) + size, "-machine",
                              "memory-backend=padded.ram", "-m", size});
}

bool loses_writes_in_live_migration(const std::string& xml,
                                    const std::function<unsigned long()>& qemu_version) {
  const pugi::xml_document document = parse_xml(xml);
  const xml_node domain = document.child("domain");
  return is_emulated(domain) && !find_padding(domain) && qemu_version() < fixed_in;
}

}  // namespace cierzo
