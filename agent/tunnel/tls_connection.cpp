#include "agent/tunnel/tls_connection.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <utility>

#include "resources/os/error.hpp"

namespace cierzo::tunnel {
namespace {

// AES-GCM is safe for about 360 GiB with one traffic key (RFC 8446, section 5.5), and disks are
// larger. An update is cheap, and a low limit makes every migration exercise it.
constexpr std::size_t bytes_per_traffic_key = 16 * 1024 * 1024;

[[noreturn]] void refuse_tls() {
  const char* reason = ERR_reason_error_string(ERR_get_error());
  ERR_clear_error();
  refuse(std::string("TLS: ") + (reason != nullptr ? reason : "the connection was closed"));
}

unsigned provide_key(SSL* ssl, const char* /*identity*/, unsigned char* into, unsigned capacity) {
  const auto& key = *static_cast<std::string*>(SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)));
  if (key.size() > capacity) return 0;
  std::ranges::copy(key, into);
  return static_cast<unsigned>(key.size());
}

unsigned provide_identity_and_key(SSL* ssl, const char* /*hint*/, char* identity,
                                  unsigned identity_capacity, unsigned char* into,
                                  unsigned capacity) {
  std::snprintf(identity, identity_capacity, "cierzo");
  return provide_key(ssl, identity, into, capacity);
}

}  // namespace

TlsKey::TlsKey(std::string key)
    : key_(std::move(key)), context_(SSL_CTX_new(TLS_method()), SSL_CTX_free) {
  SSL_CTX* context = context_.get();
  if (context == nullptr || SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
      SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") != 1 ||
      SSL_CTX_set_app_data(context, &key_) != 1) {
    refuse_tls();
  }
  SSL_CTX_set_psk_client_callback(context, provide_identity_and_key);
  SSL_CTX_set_psk_server_callback(context, provide_key);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_read_ahead(context, 1);
  SSL_CTX_set_default_read_buffer_len(context, batch_bytes);
}

TlsConnection::TlsConnection(UniqueFd socket, const TlsKey& key, Side side)
    : socket_(std::move(socket)), ssl_(SSL_new(key.context_.get()), SSL_free) {
  if (!ssl_) refuse_tls();
  SSL_set_bio(ssl_.get(), BIO_new_socket(socket_.get(), BIO_NOCLOSE), BIO_new(BIO_s_mem()));
  if (SSL_get_rbio(ssl_.get()) == nullptr || SSL_get_wbio(ssl_.get()) == nullptr) refuse_tls();
  side == Side::client ? SSL_set_connect_state(ssl_.get()) : SSL_set_accept_state(ssl_.get());
  // QEMU counts queued data as sent, so a long queue would lengthen the pause at the switchover.
  const int on = 1, unsent_max = 2 * batch_bytes;
  ::setsockopt(socket_.get(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent_max, sizeof unsent_max);
  ::setsockopt(socket_.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  // The probes also keep a firewall from forgetting a connection that is idle until the switchover.
  const int probe_seconds = 1, probes_max = 30;
  for (const int option : {TCP_KEEPIDLE, TCP_KEEPINTVL})
    ::setsockopt(socket_.get(), IPPROTO_TCP, option, &probe_seconds, sizeof probe_seconds);
  ::setsockopt(socket_.get(), IPPROTO_TCP, TCP_KEEPCNT, &probes_max, sizeof probes_max);
  ::setsockopt(socket_.get(), SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
}

// Throws unless the call has succeeded, needs more input, or has met the end of the data.
void TlsConnection::check(int result) {
  const int system_error = errno, error = SSL_get_error(ssl_.get(), result);
  if (result > 0 || error == SSL_ERROR_WANT_READ) return;
  if (error == SSL_ERROR_ZERO_RETURN && SSL_is_init_finished(ssl_.get()) == 1) return;
  if (error != SSL_ERROR_SYSCALL) refuse_tls();
  ERR_clear_error();
  refuse(std::strerror(system_error));
}

bool TlsConnection::shake_hands() {
  const int result = SSL_do_handshake(ssl_.get());
  check(result);
  // A server may ignore the key and present a certificate, which proves nothing here.
  if (result == 1 && SSL_session_reused(ssl_.get()) != 1) refuse("the peer does not have the key");
  flush();
  return result == 1;
}

std::size_t TlsConnection::read(std::span<char> into) {
  std::size_t total = 0;
  for (int result = 1; result == 1 && total < into.size();) {
    std::size_t size = 0;
    result = SSL_read_ex(ssl_.get(), into.data() + total, into.size() - total, &size);
    check(result);
    total += size;
  }
  return total;
}

bool TlsConnection::has_peer_ended() const {
  return (SSL_get_shutdown(ssl_.get()) & SSL_RECEIVED_SHUTDOWN) != 0;
}

void TlsConnection::write(std::string_view bytes) {
  if (written_with_key_ >= bytes_per_traffic_key) {
    if (SSL_key_update(ssl_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) != 1) refuse_tls();
    written_with_key_ = 0;
  }
  std::size_t size = 0;
  if (SSL_write_ex(ssl_.get(), bytes.data(), bytes.size(), &size) != 1) refuse_tls();
  written_with_key_ += size;
  flush();
}

void TlsConnection::end() {
  if (SSL_shutdown(ssl_.get()) < 0) refuse_tls();
  flush();
}

void TlsConnection::flush() {
  BIO* buffer = SSL_get_wbio(ssl_.get());
  char* data = nullptr;
  const auto size = static_cast<std::size_t>(BIO_get_mem_data(buffer, &data));
  if (size == 0) return;
  const ssize_t sent = ::send(socket_.get(), data + flushed_, size - flushed_, MSG_NOSIGNAL);
  if (sent < 0 && errno != EAGAIN) refuse(std::strerror(errno));
  if (sent > 0) flushed_ += static_cast<std::size_t>(sent);
  if (flushed_ < size) return;
  (void)BIO_reset(buffer);
  flushed_ = 0;
}

bool TlsConnection::is_flushed() const { return BIO_ctrl_pending(SSL_get_wbio(ssl_.get())) == 0; }

// TCP_USER_TIMEOUT would also end a connection whose reader only waits for its disk. See tcp(7).
std::chrono::milliseconds TlsConnection::silence() const {
  tcp_info info{};
  socklen_t size = sizeof info;
  ::getsockopt(socket_.get(), IPPROTO_TCP, TCP_INFO, &info, &size);
  if (info.tcpi_retransmits == 0 && info.tcpi_probes < 2) return {};
  return std::chrono::milliseconds(std::min(info.tcpi_last_ack_recv, info.tcpi_last_data_recv));
}

pollfd TlsConnection::interest(bool wants_to_read) const {
  return poll_entry(socket_, wants_to_read && !has_peer_ended(), !is_flushed());
}

}  // namespace cierzo::tunnel
