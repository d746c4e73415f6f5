#include "resources/providers/http/client.hpp"

#include <curl/curl.h>
#include <fmt/core.h>
#include <sys/mman.h>

#include <array>
#include <chrono>
#include <cstdio>
#include <memory>

#include "manifests/ascii.hpp"
#include "resources/common/text.hpp"

namespace cierzo::cloud_http {
namespace {

constexpr long connect_limit_ms = 5000;
constexpr std::size_t response_bytes_max = 16 * 1024 * 1024, headers_max = 200;

std::size_t append_response(char* bytes, std::size_t, std::size_t size, void* body) {
  auto& text = *static_cast<std::string*>(body);
  if (text.size() + size > response_bytes_max) return 0;
  text.append(bytes, size);
  return size;
}

std::size_t append_header(char* bytes, std::size_t, std::size_t size, void* response) {
  auto& headers = static_cast<Response*>(response)->headers;
  const std::string line(bytes, size);
  if (const std::size_t colon = line.find(':'); colon != line.npos) {
    headers[manifests::to_lowercase(line.substr(0, colon))] =
        trimmed(line.substr(colon + 1), " \t\r\n");
  }
  return headers.size() > headers_max ? 0 : size;
}

using File = std::unique_ptr<std::FILE, int (*)(std::FILE*)>;

// With GnuTLS, libcurl reads authorities only from a path. Returns the file in memory that must
// stay open for that, or null after a failure.
File trust_only(CURL* curl, const std::string& certificates) {
  const int descriptor = memfd_create("cloud-ca", MFD_CLOEXEC);
  File file(fdopen(descriptor, "w"), std::fclose);
  if (file && (std::fputs(certificates.c_str(), file.get()) < 0 || std::fflush(file.get()) != 0))
    file.reset();
  curl_easy_setopt(curl, CURLOPT_CAINFO, fmt::format("/proc/self/fd/{}", descriptor).c_str());
  curl_easy_setopt(curl, CURLOPT_CAPATH, static_cast<const char*>(nullptr));
  return file;
}

}  // namespace

std::string form_encode(const std::string& text) {
  std::string encoded;
  for (const char c : text) {
    if (manifests::is_alnum(c) || c == '-' || c == '_' || c == '.' || c == '~') {
      encoded += c;
    } else if (c == ' ') {
      encoded += '+';
    } else {
      encoded += fmt::format("%{:02X}", static_cast<unsigned char>(c));
    }
  }
  return encoded;
}

Response exchange(const Request& request) {
  // The TLS library is initialized only in a cluster that uses a cloud.
  static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> handle(
      initialized == CURLE_OK ? curl_easy_init() : nullptr, curl_easy_cleanup);
  if (!handle) return {0, {}, "libcurl cannot be initialized", false};
  CURL* const curl = handle.get();
  File authorities(nullptr, std::fclose);
  if (!request.ca_certificates.empty()) {
    authorities = trust_only(curl, request.ca_certificates);
    if (!authorities) return {0, {}, "the CA cannot be passed to libcurl", false};
  }
  std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> headers(nullptr, curl_slist_free_all);
  for (const std::string& header : request.headers)
    headers.reset(curl_slist_append(headers.release(), header.c_str()));
  if (!request.signature_scope.empty()) {
    curl_easy_setopt(curl, CURLOPT_AWS_SIGV4, request.signature_scope.c_str());
    curl_easy_setopt(curl, CURLOPT_USERNAME, request.key_id.c_str());
    curl_easy_setopt(curl, CURLOPT_PASSWORD, request.secret_key.c_str());
  }
  Response response;
  std::array<char, CURL_ERROR_SIZE> error{};
  curl_easy_setopt(curl, CURLOPT_URL, request.url.c_str());
  curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request.method.c_str());
  curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
  if (!request.body.empty()) curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request.body.c_str());
  curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, append_header);
  curl_easy_setopt(curl, CURLOPT_HEADERDATA, &response);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, append_response);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &response.body);
  curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error.data());
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, connect_limit_ms);
  curl_easy_setopt(
      curl, CURLOPT_TIMEOUT_MS,
      std::max<long>(1, request.limit / std::chrono::milliseconds(1)));  // 0 is no limit.
  const CURLcode result = curl_easy_perform(curl);
  if (result == CURLE_OK) {
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &response.status);
    return response;
  }
  long request_bytes = 0;
  curl_easy_getinfo(curl, CURLINFO_REQUEST_SIZE, &request_bytes);
  return {0,
          {},
          error[0] != 0 ? error.data() : curl_easy_strerror(result),
          request_bytes > 0,
          result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CACERT_BADFILE};
}

}  // namespace cierzo::cloud_http
