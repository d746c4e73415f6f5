#include "agent/ctl/output/wrap.hpp"

#include "agent/ctl/output/table.hpp"

namespace cierzo::ctl {

std::string wrap_text(std::string_view first, std::string_view text, std::size_t columns,
                      std::size_t hang) {
  std::string out(first);
  if (columns == 0) return out + std::string(text) + "\n";
  const std::string indent(width(first) + hang, ' ');
  std::size_t used = width(first);
  bool begins = true;  // The first word of a line needs no space.
  while (!text.empty()) {
    const std::size_t end = std::min(text.find(' '), text.size());
    const std::string_view word = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    const std::size_t needs = width(word) + (begins ? 0 : 1);
    if (!begins && used + needs > columns) {
      out += "\n" + indent;
      used = indent.size();
      begins = true;
    }
    if (!begins) out += ' ';
    used += width(word) + (begins ? 0 : 1);
    out += word;
    begins = false;
  }
  return out + "\n";
}

}  // namespace cierzo::ctl
