// A file descriptor reserved for when the process runs out of them. If accept() fails with EMFILE,
// the connection stays queued and libzmq's I/O thread spins. Releasing this descriptor lets libzmq
// accept the connection, which can then be dropped. See "The special problem of accept()ing when
// you can't" in libev's manual.
#pragma once

namespace cierzo {

class ReservedDescriptor {
 public:
  ReservedDescriptor() { (void)take(); }
  ~ReservedDescriptor() { give_up(); }
  ReservedDescriptor(const ReservedDescriptor&) = delete;
  ReservedDescriptor& operator=(const ReservedDescriptor&) = delete;

  // Reserves the descriptor unless it is held already. Returns false if none is available.
  [[nodiscard]] bool take();
  void give_up();

 private:
  int fd_ = -1;
};

}  // namespace cierzo
