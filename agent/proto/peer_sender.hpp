// The interface through which the parts of an agent send messages to other agents.
#pragma once
#include "agent/proto/messages.hpp"

namespace cierzo {

// Main loop only.
class PeerSender {
 public:
  virtual ~PeerSender() = default;

  // Queues a message. Returns false if it was dropped; true does not mean that it arrives. A
  // message to this host comes back through the main loop.
  virtual bool send(HostId to, const PeerMessage& message) = 0;
};

}  // namespace cierzo
