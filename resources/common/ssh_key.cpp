#include "resources/common/ssh_key.hpp"

#include <string>
#include <vector>

#include "resources/common/base64.hpp"
#include "resources/common/text.hpp"

namespace cierzo {

// A key consists of fields with 32-bit lengths: its type, and at least one more. A certificate has
// other fields too. (RFC 4253, section 6.6)
bool has_whole_ssh_key(std::string_view line) {
  if (line.contains("-cert-v01@")) return true;
  const std::size_t begin = line.find(" AAAA");
  if (begin == line.npos) return false;
  const std::string_view before = trimmed(line.substr(0, begin)), rest = line.substr(begin + 1);
  const std::string bytes = decode_base64(rest.substr(0, rest.find_first_of(" \t"))).value_or("");
  std::vector<std::string_view> fields;
  for (std::string_view left = bytes; !left.empty();) {
    std::size_t length = 0;
    for (const char byte : left.substr(0, 4))
      length = length << 8U | static_cast<unsigned char>(byte);
    if (left.size() < 4 + length) return false;
    fields.push_back(left.substr(4, length));
    left.remove_prefix(4 + length);
  }
  return fields.size() >= 2 && fields.front() == before.substr(before.find_last_of(" \t") + 1);
}

}  // namespace cierzo
