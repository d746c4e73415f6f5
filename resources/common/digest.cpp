#include "resources/common/digest.hpp"

#include <openssl/evp.h>

#include <array>
#include <cstdio>
#include <cstdlib>

namespace cierzo {

namespace {

// Fetches the algorithm once. EVP_sha256() would repeat the lookup for every digest.
EVP_MD* algorithm() {
  static EVP_MD* const found = EVP_MD_fetch(nullptr, "SHA256", nullptr);
  return found;
}

// Aborts on failure, because without digests every change would go undetected.
void require(bool works) {
  if (works) return;
  std::fputs("cannot compute digests: libcrypto does not provide SHA-256\n", stderr);
  std::abort();
}

}  // namespace

std::string sha256(std::string_view bytes) {
  Sha256 digest;
  digest.add(bytes);
  return digest.end();
}

Sha256::Sha256() : context_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
  require(context_ != nullptr && algorithm() != nullptr &&
          EVP_DigestInit_ex(context_.get(), algorithm(), nullptr) == 1);
}

void Sha256::add(std::string_view bytes) {
  require(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1);
}

std::string Sha256::end() {
  std::array<unsigned char, EVP_MAX_MD_SIZE> raw{};
  unsigned int size = 0;
  require(EVP_DigestFinal_ex(context_.get(), raw.data(), &size) == 1);
  constexpr const char* digits = "0123456789abcdef";
  std::string text;
  text.reserve(std::size_t{size} * 2);
  for (unsigned int i = 0; i < size; ++i) {
    text += digits[raw[i] >> 4U];
    text += digits[raw[i] & 0xfU];
  }
  return text;
}

void append_part(std::string& bytes, std::string_view part) {
  bytes += std::to_string(part.size());
  bytes += ':';
  bytes += part;
}

std::string encode_length_prefixed(const std::map<std::string, std::string>& entries) {
  std::string bytes;
  for (const auto& [key, value] : entries) {
    append_part(bytes, key);
    append_part(bytes, value);
  }
  return bytes;
}

std::string sha256_of(std::initializer_list<std::string_view> parts) {
  std::string bytes;
  for (const std::string_view part : parts) append_part(bytes, part);
  return sha256(bytes);
}

}  // namespace cierzo
