#include "resources/common/certificates.hpp"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <memory>

namespace cierzo {
namespace {

constexpr int security_bits_min = 112;  // OpenSSL's security level 2, which is Debian's default.

// Returns the first object of one kind in the text, or null.
template <typename Object>
auto read_pem(std::string_view pem, Object* (*read)(BIO*, Object**, pem_password_cb*, void*),
              void (*release)(Object*)) {
  const std::unique_ptr<BIO, int (*)(BIO*)> input(
      BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free);
  // Without this callback, OpenSSL would ask for the passphrase on the terminal.
  const auto no_passphrase = [](char*, int, int, void*) { return -1; };
  return std::unique_ptr<Object, void (*)(Object*)>(
      input ? read(input.get(), nullptr, no_passphrase, nullptr) : nullptr, release);
}

}  // namespace

std::string find_certificate_problem(std::string_view pem) {
  const auto certificate = read_pem(pem, PEM_read_bio_X509, X509_free);
  const auto key = read_pem(pem, PEM_read_bio_PrivateKey, EVP_PKEY_free);
  const bool is_pair =
      certificate && key && X509_check_private_key(certificate.get(), key.get()) == 1;
  ERR_clear_error();  // The thread's TLS connections would take these errors for their own.
  if (!certificate) return "has no certificate in PEM format";
  if (!key) return "needs a private key in PEM format and without a passphrase";
  if (!is_pair) return "does not belong to the private key";
  if (EVP_PKEY_get_security_bits(key.get()) < security_bits_min)
    return "has a key that is too weak, such as RSA with fewer than 2048 bits";
  return {};
}

}  // namespace cierzo
