// The ZAP handler, which decides which keys may connect. It denies by default and never blocks,
// because that would stall every handshake (pitfall S8: blocking ZAP handler). Include this only in
// agent/net.
//
// The user ID that it assigns is the public key, not a host ID. The key is looked up for every
// message, so a connection whose key was removed delivers nothing. (pitfall S5: sender identity)
#pragma once
#include <functional>
#include <memory>
#include <set>
#include <string>

#include "agent/net/endpoint.hpp"

namespace cierzo {

inline constexpr const char* zap_domain = "cierzo.agents";

class Zap {
 public:
  // Create it before any server socket of the context is bound, and stop it after all are closed
  // (pitfall S3: ZAP handler lifetime). `refused` gets the prefix and address of an unknown key,
  // once per key until the list changes.
  Zap(asio::io_context& io, zmq::context_t& context,
      std::function<void(const std::string& key, const std::string& address)> refused);
  ~Zap() { stop(); }
  Zap(const Zap&) = delete;
  Zap& operator=(const Zap&) = delete;

  void allow(std::set<std::string> public_keys);  // Replaces the list.
  void stop() { endpoint_->stop(); }

 private:
  void answer(Endpoint::Frames request);

  std::set<std::string> allowed_;
  std::set<std::string> refused_;  // Already logged.
  std::function<void(const std::string&, const std::string&)> on_refused_;
  std::shared_ptr<Endpoint> endpoint_;
};

}  // namespace cierzo
