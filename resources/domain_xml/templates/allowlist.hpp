// The parts of a domain template that give a VM nothing of its host. An element or attribute that
// the list does not name is not on it, so that those of a later libvirt are refused. Pure.
#pragma once
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "resources/model/instance.hpp"

namespace cierzo {

struct TemplateAllowances {
  std::function<bool(const std::string&)> is_image{};  // May a CD-ROM show the file at this path?
  std::set<std::string> bridges{};                     // Those that further interfaces may use.
};

// Returns each element of the instance's template that is not on the list, as the start of its XML:
// "<script path="/x"> in <interface>". It ignores what Cierzo replaces, such as the boot disk's
// file.
[[nodiscard]] std::vector<std::string> find_unlisted_elements(const Instance& instance,
                                                              const TemplateAllowances& allowed);

}  // namespace cierzo
