// Digests: how two texts are known to be the same without sending them. The only door to libcrypto
// in this library.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

struct evp_md_ctx_st;

namespace cierzo {

// SHA-256 of the bytes, as 64 lower-case hexadecimal digits.
[[nodiscard]] std::string sha256(std::string_view bytes);

// The same of bytes that come one after the other.
class Sha256 {
 public:
  Sha256();
  ~Sha256();
  Sha256(Sha256&& other) noexcept : context_(std::exchange(other.context_, nullptr)) {}
  Sha256& operator=(Sha256&& other) noexcept {
    std::swap(context_, other.context_);
    return *this;
  }
  void add(std::string_view bytes);
  [[nodiscard]] std::string end();  // Once.

 private:
  evp_md_ctx_st* context_;  // libcrypto's.
};

// Of several texts, each with its length in front: {"ab", "c"} and {"a", "bc"} differ.
[[nodiscard]] std::string sha256_of(std::initializer_list<std::string_view> parts);

// Appends one part in that form, for lists whose length is not known when the code is written.
void append_part(std::string& bytes, std::string_view part);

}  // namespace cierzo
