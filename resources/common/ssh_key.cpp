#include "resources/common/ssh_key.hpp"

#include <algorithm>
#include <vector>

#include "manifests/lookalikes.hpp"
#include "resources/common/base64.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

// Removes a field with its 32-bit length, and returns false if it is cut off. (RFC 4251, section 5)
bool take_field(std::string_view& bytes, std::vector<std::string_view>& fields) {
  std::size_t length = 0;
  for (const char byte : bytes.substr(0, 4))
    length = length << 8U | static_cast<unsigned char>(byte);
  if (bytes.size() < 4 + length) return false;
  fields.push_back(bytes.substr(4, length));
  bytes.remove_prefix(4 + length);
  return true;
}

// A key has its type and at least one more field. (RFC 4253, section 6.6)
bool is_whole_public_key(std::string_view type, std::string_view base64) {
  const std::string bytes = decode_base64(base64).value_or("");
  std::vector<std::string_view> fields;
  for (std::string_view left = bytes; !left.empty();) {
    if (!take_field(left, fields)) return false;
  }
  return fields.size() >= 2 && fields.front() == type;
}

}  // namespace

std::string find_public_key_damage(std::string_view line) {
  const std::size_t begin = std::min(line.find(" AAAA"), line.size());
  const std::string_view before = trimmed(line.substr(0, begin)),
                         rest = trimmed(line.substr(begin));
  const std::string_view type = before.substr(before.find_last_of(" \t") + 1);
  if (const std::string lookalike = manifests::describe_lookalike_in(type); !lookalike.empty())
    return lookalike + " before an SSH key; retype it";
  if (rest.contains(" AAAA")) return "has two SSH keys on one line; give each a line of its own";
  // A certificate also has numbers without a length.
  if (type.contains("-cert-v01@") ||
      is_whole_public_key(type, rest.substr(0, rest.find_first_of(" \t"))))
    return {};
  return "has an SSH key that is cut off or damaged; copy its whole line again";
}

// The fields are the cipher, the key derivation and its options, and after the number of keys the
// public and the private part. (OpenSSH's PROTOCOL.key)
bool is_whole_private_key(std::string_view text) {
  constexpr std::size_t magic_bytes = 15;
  const std::size_t begin = text.find('\n'), end = text.find("\n-----END OPENSSH PRIVATE KEY-----");
  if (end == text.npos) return false;
  std::string base64(text.substr(begin, end - begin));
  std::erase_if(base64, [](char c) { return c == '\n' || c == ' '; });
  const std::string bytes = decode_base64(base64).value_or("");
  std::string_view left = std::string_view(bytes).substr(std::min(magic_bytes, bytes.size()));
  std::vector<std::string_view> fields;
  while (take_field(left, fields)) {
    if (fields.size() == 3) left.remove_prefix(std::min<std::size_t>(4, left.size()));
  }
  return fields.size() == 5 && left.empty();
}

}  // namespace cierzo
