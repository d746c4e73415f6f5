#include "resources/providers/ec2/query.hpp"

#include <curl/curl.h>
#include <fmt/core.h>

#include <array>
#include <chrono>
#include <memory>

#include "manifests/ascii.hpp"
#include "resources/cloud/driver.hpp"
#include "resources/providers/ec2/settings.hpp"

namespace cierzo::ec2 {
namespace {

constexpr const char* api_version = "2016-11-15";
constexpr long connect_limit_ms = 5000;
constexpr std::size_t response_bytes_max = 16 * 1024 * 1024;

// Encodes a value as application/x-www-form-urlencoded.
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

std::size_t append_response(char* bytes, std::size_t, std::size_t size, void* body) {
  auto& text = *static_cast<std::string*>(body);
  if (text.size() + size > response_bytes_max) return 0;
  text.append(bytes, size);
  return size;
}

}  // namespace

Response send_query(const Cloud& cloud, const Parameters& parameters) {
  // The TLS library is initialized only in a cluster that uses a cloud.
  static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> handle(
      initialized == CURLE_OK ? curl_easy_init() : nullptr, curl_easy_cleanup);
  if (!handle) return {0, {}, "libcurl cannot be initialized", false};
  std::string form;
  for (const auto& [name, value] : parameters) form += name + "=" + form_encode(value) + "&";
  form.append("Version=").append(api_version);

  const std::string key = credential(cloud, key_id), secret = credential(cloud, secret_key);
  const std::string session = credential(cloud, session_token);
  const std::string token = "X-Amz-Security-Token: " + session;
  const std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> headers(
      session.empty() ? nullptr : curl_slist_append(nullptr, token.c_str()), curl_slist_free_all);
  const std::string signature = "aws:amz:" + cloud.location + ":ec2";
  Response response;
  std::array<char, CURL_ERROR_SIZE> error{};
  CURL* const curl = handle.get();
  curl_easy_setopt(curl, CURLOPT_URL, cloud.endpoint.c_str());
  curl_easy_setopt(curl, CURLOPT_AWS_SIGV4, signature.c_str());
  curl_easy_setopt(curl, CURLOPT_USERNAME, key.c_str());
  curl_easy_setopt(curl, CURLOPT_PASSWORD, secret.c_str());
  curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
  curl_easy_setopt(curl, CURLOPT_POSTFIELDS, form.c_str());
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, append_response);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &response.body);
  curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error.data());
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, connect_limit_ms);
  curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS,
                   static_cast<long>(cloud_call_limit / std::chrono::milliseconds(1)));
  const CURLcode result = curl_easy_perform(curl);
  if (result == CURLE_OK) {
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &response.status);
    return response;
  }
  long request_bytes = 0;
  curl_easy_getinfo(curl, CURLINFO_REQUEST_SIZE, &request_bytes);
  return {0, {}, error[0] != 0 ? error.data() : curl_easy_strerror(result), request_bytes > 0};
}

}  // namespace cierzo::ec2
