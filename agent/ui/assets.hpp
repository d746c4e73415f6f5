// The files of the web console, which agent/ui/bundle embeds in the program. They contain no data
// of the cluster. They are in read-only memory, so a file costs no RAM until a browser asks for it.
// Any thread.
#pragma once
#include <span>
#include <string>
#include <string_view>

namespace cierzo::ui {

struct Asset {
  std::string_view name;  // Without a directory: "index.js".
  std::string_view content;
};

[[nodiscard]] std::span<const Asset> assets();

// Returns null if there is no such file. The empty name stands for the main document.
[[nodiscard]] const Asset* find_asset(std::string_view name);

// Returns the value of the header Content-Type.
[[nodiscard]] std::string type_of(const Asset& asset);

// Returns the Content-Security-Policy for the file with this name. It allows no inline script, and
// nothing from another origin.
[[nodiscard]] std::string policy_of(std::string_view name);

}  // namespace cierzo::ui
