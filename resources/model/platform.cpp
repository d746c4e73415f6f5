#include "resources/model/platform.hpp"

#include <algorithm>
#include <charconv>
#include <iterator>

namespace cierzo {
namespace {

NameList join_sorted_names(const auto& names) {
  NameList list;
  for (const auto& name : names) list.append(list.empty() ? "" : " ").append(name);
  return list;
}

}  // namespace

NameList to_name_list(const std::set<std::string>& names) { return join_sorted_names(names); }

std::vector<std::string_view> names_in(std::string_view list) {
  std::vector<std::string_view> names;
  while (!list.empty()) {
    names.push_back(list.substr(0, list.find(' ')));
    list.remove_prefix(std::min(list.size(), names.back().size() + 1));
  }
  return names;
}

bool lists_name(std::string_view list, std::string_view name) {
  for (auto at = list.find(name); at < list.size(); at = list.find(name, at + 1)) {
    const std::size_t end = at + name.size();
    if ((at == 0 || list[at - 1] == ' ') && (end == list.size() || list[end] == ' ')) return true;
  }
  return false;
}

NameList common_names(const NameList& a, const NameList& b) {
  return a == b ? a : names_without(a, names_without(a, b));
}

NameList names_without(const NameList& all, const NameList& removed) {
  std::vector<std::string_view> left;
  if (all != removed)
    std::ranges::set_difference(names_in(all), names_in(removed), std::back_inserter(left));
  return join_sorted_names(left);
}

int major_version(std::string_view version) {
  int number = 0;
  std::from_chars(version.data(), version.data() + version.size(), number);
  return number;
}

std::string HostPlatform::list_missing_parts(QemuFeature feature) const {
  std::string names;
  for (const QemuPart& part : optional_qemu_parts) {
    if (part.feature == feature && lists_name(missing_qemu_parts, part.name))
      names += (names.empty() ? "" : " and ") + std::string(part.name);
  }
  return names;
}

}  // namespace cierzo
