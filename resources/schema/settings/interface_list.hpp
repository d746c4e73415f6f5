// Lets settings treat the addresses of every role as a list of interfaces. Pure.
#pragma once

#include <vector>

#include "resources/model/resource.hpp"

namespace cierzo {

// Returns the value of `interfaces`, also for the short form. It is undef if the VMs are seats of a
// lab, or have different kinds of interfaces.
[[nodiscard]] manifests::Value list_interfaces(std::vector<Slot> slots);

// Puts the value of list_interfaces(), which must not be undef, into the mapping of the role. Each
// element gets a mark by which finish_interface_list_edit() recognizes it after any change.
void begin_interface_list_edit(manifests::Value& role, const std::vector<Slot>& slots);

// Removes the marks, and returns to the short form if the role had it and it still suffices.
//
// A default MAC address depends on the other interfaces, and a guest loses the settings and the
// lease of an interface that gets another one. So a single VM's interfaces keep theirs.
void finish_interface_list_edit(manifests::Value& role, const std::vector<Slot>& slots);

}  // namespace cierzo
