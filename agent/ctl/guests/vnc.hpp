// Makes the VNC server of a VM on any host available on a local Unix socket.
#pragma once
#include <string>

#include "agent/ctl/api_client.hpp"

namespace cierzo::ctl {

// Serves one viewer after another, until a signal ends the process. Only the user can connect to
// the socket. With `force`, it disconnects the viewer of another client. Throws Refusal.
[[noreturn]] void serve_vnc(Context& context, const std::string& instance,
                            const std::string& socket, bool force);

}  // namespace cierzo::ctl
