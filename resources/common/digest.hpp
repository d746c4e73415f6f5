// SHA-256 digests, which let hosts compare texts without sending them.
#pragma once

#include <initializer_list>
#include <map>
#include <memory>
#include <string>
#include <string_view>

struct evp_md_ctx_st;

namespace cierzo {

// Returns 64 lowercase hexadecimal digits.
[[nodiscard]] std::string sha256(std::string_view bytes);

// Computes the same digest incrementally.
class Sha256 {
 public:
  Sha256();
  void add(std::string_view bytes);
  [[nodiscard]] std::string end();  // Call it only once.

 private:
  std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> context_;
};

// Hashes each part with a length prefix, so that {"ab", "c"} and {"a", "bc"} differ.
[[nodiscard]] std::string sha256_of(std::initializer_list<std::string_view> parts);

// Appends one part with its length prefix, for lists of variable length.
void append_part(std::string& bytes, std::string_view part);
// Concatenates all keys and values, each with a length prefix as in append_part().
[[nodiscard]] std::string encode_length_prefixed(const std::map<std::string, std::string>& entries);

}  // namespace cierzo
