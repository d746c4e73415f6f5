// The lint rules of the repository. Each returns one message per violation.
#pragma once
#include <string>
#include <string_view>
#include <vector>

namespace cierzo::lint {

struct File {
  std::string path;  // Relative to the repository's root: "agent/main.cpp".
  std::string text;
};

// A file includes only headers of its own and of lower libraries, by their path from the root.
// election/ includes only resources/common/ids.hpp and mutation.hpp from outside.
[[nodiscard]] std::vector<std::string> dependencies(const File& file);

// Only the listed files include each third-party library, so that its types do not spread.
[[nodiscard]] std::vector<std::string> gates(const File& file);

// Pure libraries use no clock, threads or random source. They receive time and randomness as
// arguments.
[[nodiscard]] std::vector<std::string> purity(const File& file);

// Bans known toolchain traps: zmq::buffer of a literal sends its NUL, and asio::detached swallows
// exceptions. (docs/design/PITFALLS.md)
[[nodiscard]] std::vector<std::string> traps(const File& file);

// Every call of a QEMU tool names the formats of its files, because a guest can forge a header.
[[nodiscard]] std::vector<std::string> format_probes(const File& file);

// Checks the line length and #pragma once. Bans notes of unfinished work, and in production code
// the usual ways to declare a variable called `one` or `each`.
[[nodiscard]] std::vector<std::string> form(const File& file);

// The following rules look at all files together, and only at production code.

// The member functions of a class are defined in one source file of its library. The election's
// Node::State is the only exception.
[[nodiscard]] std::vector<std::string> split_classes(const std::vector<File>& files);

[[nodiscard]] bool is_cpp(std::string_view path);

}  // namespace cierzo::lint
