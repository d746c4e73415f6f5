#include "agent/ui/assets.hpp"

#include <algorithm>

namespace cierzo::ui {

const Asset* find_asset(std::string_view name) {
  const auto all = assets();
  const auto found = std::ranges::find(all, name.empty() ? "index.html" : name, &Asset::name);
  return found == all.end() ? nullptr : &*found;
}

std::string type_of(const Asset& asset) {
  if (asset.name.ends_with(".html")) return "text/html; charset=utf-8";
  if (asset.name.ends_with(".css")) return "text/css; charset=utf-8";
  return "text/javascript; charset=utf-8";
}

std::string policy_of(std::string_view name) {
  const std::string policy =
      "default-src 'none'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; "
      "frame-ancestors 'none'; script-src 'self'; style-src 'self'";
  // xterm.js 5 stays blank without inline styles.
  return name == "console.html" ? policy + " 'unsafe-inline'" : policy;
}

}  // namespace cierzo::ui
