#include "resources/providers/wireguard/keys.hpp"

#include <openssl/evp.h>

#include <array>
#include <memory>
#include <stdexcept>

#include "resources/common/base64.hpp"

namespace cierzo::wireguard {

CloudKey make_key_pair() {
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
      EVP_PKEY_Q_keygen(nullptr, nullptr, "X25519"), EVP_PKEY_free);
  const auto encode = [&](auto get_part) {
    std::array<unsigned char, 32> bytes{};
    std::size_t size = bytes.size();
    if (!key || get_part(key.get(), bytes.data(), &size) != 1) {
      throw std::runtime_error("cannot generate a WireGuard key");
    }
    return encode_base64({reinterpret_cast<const char*>(bytes.data()), size});
  };
  return {encode(EVP_PKEY_get_raw_private_key), encode(EVP_PKEY_get_raw_public_key)};
}

}  // namespace cierzo::wireguard
