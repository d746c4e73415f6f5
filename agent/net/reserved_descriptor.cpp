#include "agent/net/reserved_descriptor.hpp"

#include <fcntl.h>
#include <unistd.h>

namespace cierzo {

// Open a file instead of using dup(), so that it also reserves a system-wide entry (ENFILE).
bool ReservedDescriptor::take() {
  if (fd_ < 0) fd_ = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
  return fd_ >= 0;
}

void ReservedDescriptor::give_up() {
  if (fd_ >= 0) ::close(fd_);
  fd_ = -1;
}

}  // namespace cierzo
