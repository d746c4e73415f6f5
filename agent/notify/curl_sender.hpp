// Sends mail and calls webhooks with libcurl, which is initialized by the first delivery.
#pragma once
#include <atomic>
#include <memory>

#include "agent/notify/sender.hpp"

namespace cierzo::notify {

class CurlSender {
 public:
  CurlSender() = default;
  // Aborts the running deliveries within a second, so that no server delays the agent's exit.
  ~CurlSender() { *is_stopped_ = true; }
  CurlSender(const CurlSender&) = delete;
  CurlSender& operator=(const CurlSender&) = delete;

  // The function verifies certificates and follows no redirect. It may outlive this object.
  [[nodiscard]] Send function() const;

 private:
  const std::shared_ptr<std::atomic<bool>> is_stopped_ = std::make_shared<std::atomic<bool>>();
};

}  // namespace cierzo::notify
