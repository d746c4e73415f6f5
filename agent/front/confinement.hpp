// The sandbox of cierzo-front.
#pragma once
#include <sys/types.h>

namespace cierzo {

// The user and group ID of the front. Debian reserves it and systemd never assigns it, so it needs
// no account and owns no file. `nobody` would be shared with other programs.
inline constexpr uid_t front_user = 65530;

// Gives up root and all capabilities, and limits the memory. Afterward the process can use the
// descriptors that it has and accept connections. It cannot open a file or a socket, start a
// program or a thread, or signal another process: such calls fail with EPERM. It is killed when
// the thread that has started it ends. Call it while there is one thread. Throws std::system_error.
void confine_front();

}  // namespace cierzo
