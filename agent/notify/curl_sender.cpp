#include "agent/notify/curl_sender.hpp"

#include <curl/curl.h>
#include <netdb.h>
#include <sys/mman.h>
#include <unistd.h>

#include <array>
#include <climits>
#include <string_view>

#include "monitor/notifications/target.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::notify {
namespace {

constexpr long connect_limit_ms = 15'000;
// libcurl uses only the first mechanism of its own order that the server offers. For a user with a
// domain that is Kerberos, which needs a ticket and not a password. A password always has TLS, so
// the simple mechanisms come first.
constexpr const char* simple_logins = "AUTH=PLAIN;AUTH=LOGIN";
constexpr const char* other_logins =
    "AUTH=SCRAM-SHA-256;AUTH=SCRAM-SHA-1;AUTH=DIGEST-MD5;AUTH=CRAM-MD5;AUTH=NTLM";

using CurlList = std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)>;

CurlList curl_list(const std::vector<std::string>& lines) {
  curl_slist* list = nullptr;
  for (const std::string& line : lines) list = curl_slist_append(list, line.c_str());
  return {list, curl_slist_free_all};
}

std::size_t read_payload(char* buffer, std::size_t, std::size_t size, void* unread) {
  auto& rest = *static_cast<std::string_view*>(unread);
  const std::size_t copied = rest.copy(buffer, size);
  rest.remove_prefix(copied);
  return copied;
}

std::size_t discard_response(char*, std::size_t, std::size_t size, void*) { return size; }

int abort_if_stopped(void* is_stopped, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
  return static_cast<std::atomic<bool>*>(is_stopped)->load() ? 1 : 0;
}

// Returns this host's name for EHLO. Many relays refuse one without a domain, so a host for which
// `hostname --fqdn` finds none borrows the sender's.
std::string full_host_name(const Target& target) {
  std::array<char, HOST_NAME_MAX + 1> buffer{};
  ::gethostname(buffer.data(), buffer.size() - 1);
  const std::string own = buffer.data();
  if (own.contains('.')) return own;
  addrinfo wanted{}, *found = nullptr;
  wanted.ai_flags = AI_CANONNAME;
  std::string canonical;
  if (::getaddrinfo(own.c_str(), nullptr, &wanted, &found) == 0) {
    canonical = found->ai_canonname;
    ::freeaddrinfo(found);
  }
  if (canonical.contains('.') && !canonical.starts_with("localhost.")) return canonical;
  return own + "." + target.from.substr(target.from.find('@') + 1);
}

// libcurl sends the path of the URL with EHLO.
std::string mail_url(CURL* curl, const Target& target) {
  const std::unique_ptr<char, decltype(&curl_free)> name(
      curl_easy_escape(curl, full_host_name(target).c_str(), 0), curl_free);
  return public_url(target) + "/" + (name ? name.get() : "");
}

// The result and `unread` must outlive the transfer.
CurlList prepare_mail(CURL* curl, const Target& target, std::string_view& unread) {
  CurlList recipients = curl_list(target.to);
  curl_easy_setopt(curl, CURLOPT_USE_SSL, long{target.no_tls ? CURLUSESSL_NONE : CURLUSESSL_ALL});
  curl_easy_setopt(curl, CURLOPT_LOGIN_OPTIONS, simple_logins);
  curl_easy_setopt(curl, CURLOPT_MAIL_FROM, target.from.c_str());
  curl_easy_setopt(curl, CURLOPT_MAIL_RCPT, recipients.get());
  curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
  curl_easy_setopt(curl, CURLOPT_READFUNCTION, read_payload);
  curl_easy_setopt(curl, CURLOPT_READDATA, &unread);
  return recipients;
}

CurlList prepare_webhook(CURL* curl, const Target& target, const Delivery& delivery) {
  std::vector<std::string> lines{"Content-Type: application/json", "Expect:"};
  if (target.user.empty() && !target.password.empty())
    lines.push_back("Authorization: Bearer " + target.password.reveal());
  CurlList headers = curl_list(lines);
  curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
  curl_easy_setopt(curl, CURLOPT_USERAGENT, "Cierzo/" CIERZO_VERSION);
  curl_easy_setopt(curl, CURLOPT_POSTFIELDS, delivery.payload.c_str());
  return headers;
}

Outcome judge(const Target& target, CURLcode result, long status, const char* detail) {
  // A webhook that has answered has the message, whatever becomes of the rest of its response.
  if (target.is_mail() ? result == CURLE_OK : status / 100 == 2) return {};
  if (result == CURLE_OK)
    return {FailureKind::other, "the server answered with status " + std::to_string(status)};
  std::string text = detail[0] != 0 ? detail : curl_easy_strerror(result);
  if (target.is_mail() && status >= 400) text += " (SMTP reply " + std::to_string(status) + ")";
  if (result == CURLE_USE_SSL_FAILED)
    text += "; a relay without TLS needs a target with the setting no-tls";
  if (result == CURLE_PEER_FAILED_VERIFICATION)
    text += "; for a private CA, give the target its certificate (ca-file)";
  return {result == CURLE_OPERATION_TIMEDOUT ? FailureKind::timeout : FailureKind::other, text};
}

Outcome send_with_curl(const Target& target, const Delivery& delivery,
                       std::atomic<bool>& is_stopped) {
  static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  std::array<char, CURL_ERROR_SIZE> error{};  // The handle writes to it until its cleanup.
  const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> handle(
      initialized == CURLE_OK ? curl_easy_init() : nullptr, curl_easy_cleanup);
  if (!handle) return {FailureKind::other, "libcurl cannot be initialized"};
  CURL* const curl = handle.get();
  // With GnuTLS, libcurl reads certificates only from a file.
  const UniqueFd ca(target.ca.empty() ? -1 : ::memfd_create("ca", MFD_CLOEXEC));
  if (!target.ca.empty()) {
    if (::write(ca.get(), target.ca.data(), target.ca.size()) != std::ssize(target.ca))
      return {FailureKind::other, "the CA's certificates cannot be passed to libcurl"};
    curl_easy_setopt(curl, CURLOPT_CAINFO, ("/proc/self/fd/" + std::to_string(ca.get())).c_str());
    curl_easy_setopt(curl, CURLOPT_CAPATH, static_cast<const char*>(nullptr));
  }
  std::string_view unread = delivery.payload;
  const CurlList list = target.is_mail() ? prepare_mail(curl, target, unread)
                                         : prepare_webhook(curl, target, delivery);
  if (!target.user.empty()) {
    curl_easy_setopt(curl, CURLOPT_USERNAME, target.user.c_str());
    curl_easy_setopt(curl, CURLOPT_PASSWORD, target.password.reveal().c_str());
  }
  const std::string url = target.is_mail() ? mail_url(curl, target) : target.url;
  curl_easy_setopt(curl, CURLOPT_URL, url.c_str());
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, discard_response);
  curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, abort_if_stopped);
  curl_easy_setopt(curl, CURLOPT_XFERINFODATA, &is_stopped);
  curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error.data());
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, connect_limit_ms);
  curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS,
                   static_cast<long>(delivery.limit / std::chrono::milliseconds(1)));
  long status = 0;
  const auto perform = [&] {
    unread = delivery.payload;
    const CURLcode result = curl_easy_perform(curl);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    return result;
  };
  CURLcode result = perform();
  if (result == CURLE_LOGIN_DENIED && status / 100 == 2) {  // The server offers neither mechanism.
    curl_easy_setopt(curl, CURLOPT_LOGIN_OPTIONS, other_logins);
    result = perform();
  }
  const Outcome outcome = judge(target, result, status, error.data());
  const bool may_skip = delivery.skips == Delivery::Skips::any ||
                        (delivery.skips == Delivery::Skips::unknown && status >= 500);
  // With this error, the server has refused an address and received no mail.
  if (target.to.size() < 2 || result != CURLE_SEND_ERROR || status < 400 || !may_skip)
    return outcome;
  curl_easy_setopt(curl, CURLOPT_MAIL_RCPT_ALLLOWFAILS, 1L);  // libcurl 7 has only this spelling.
  if (perform() != CURLE_OK) return outcome;
  return {FailureKind::none, "a recipient was left out: " + outcome.text};
}

}  // namespace

Send CurlSender::function() const {
  return [is_stopped = is_stopped_](const Target& target, const Delivery& delivery) {
    return send_with_curl(target, delivery, *is_stopped);
  };
}

}  // namespace cierzo::notify
