// The protocol of cierzo-recorder, the server in the self-test's guest. Record N is sector N of the
// disk. Each request is one line on a TCP connection, and gets one line as its answer:
//
//   write N   "ok BOOT MICROSECONDS" once the record is flushed. BOOT is a random number that
//             changes with each boot.
//   list N    "ok", and the first and the last number of each run of intact records up to N
//
// After a failure the answer is "error" and a text.
#pragma once
#include <cstdint>

namespace cierzo::selftest {

inline constexpr std::uint16_t recorder_port = 7000;
inline constexpr std::uint64_t record_bytes = 512, test_disk_bytes = 256 << 20;

}  // namespace cierzo::selftest
