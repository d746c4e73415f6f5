// A VM's screen, its pointer, and the USB controllers that it and the firmware volume need. Pure.
#pragma once
#include <string>

#include "resources/domain_xml/nodes.hpp"

namespace cierzo {

// The number of ports of a controller from add_usb_controller().
inline constexpr const char* usb_ports = "15";
inline constexpr int controller_index_max = 255;

// Returns the index after those of the controllers of that type.
[[nodiscard]] int next_controller_index(pugi::xml_node devices, const char* type);

// Adds a controller after those of the template, and returns its index.
int add_usb_controller(pugi::xml_node devices);

// Applies the attribute `display`. The VNC server listens on a Unix socket that libvirt chooses.
void set_display(pugi::xml_node devices, Display display);

// Gives a PC that boots through its firmware a video card, unless the domain names one or has a
// display. It opens no port. The GRUB of Debian's cloud images hangs without a video card.
void add_video_card(pugi::xml_node domain);

// Returns the Unix socket of the VNC server from the XML of a running domain, or "".
[[nodiscard]] std::string find_vnc_socket(const std::string& xml);

}  // namespace cierzo
