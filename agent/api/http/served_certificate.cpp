#include "agent/api/http/served_certificate.hpp"

#include <sys/stat.h>

#include <cstring>
#include <stdexcept>

#include "agent/http/listener.hpp"
#include "agent/runtime/clock.hpp"
#include "resources/os/files.hpp"

namespace cierzo::api {
namespace {

constexpr off_t pem_bytes_max = 1024 * 1024;

std::string read_pem(const std::string& file) {
  struct stat found {};
  if (::stat(file.c_str(), &found) != 0)
    throw std::runtime_error(file + ": " + std::strerror(errno));
  if (!S_ISREG(found.st_mode) || found.st_size > pem_bytes_max)
    throw std::runtime_error(file + " is not a PEM file");
  return file_text(file);
}

}  // namespace

bool ServedCertificate::reload() {
  if (file_.empty()) return false;
  error_.clear();
  try {
    Pem read{read_pem(file_), read_pem(key_file_)};
    if (read == served_ && !is_missing()) return false;
    check_certificate(read.chain, read.key);
    served_ = std::move(read);
    facts_ = login::inspect_certificate(served_.chain);
    return true;
  } catch (const std::exception& error) {
    error_ = error.what();
    return false;
  }
}

std::string ServedCertificate::problem(std::int64_t now) const {
  if (file_.empty()) return {};
  const std::string name = "the TLS certificate " + file_;
  if (!error_.empty()) {
    return name + " cannot be loaded (" + error_ + "), so " +
           (is_missing() ? "the HTTP port is closed" : "the previous one stays in use") +
           ". Repair it or its key";
  }
  if (facts_.expires - now > certificate_warning_days * 24 * 3600) return {};
  return name + (now > facts_.expires ? " expired on " : " expires on ") +
         wall_clock(std::chrono::seconds(facts_.expires)).substr(0, 10) +
         ". Replace the file; the agent needs no restart";
}

}  // namespace cierzo::api
