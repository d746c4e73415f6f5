// The platforms of two generations of hosts.
#pragma once
#include "resources/model/platform.hpp"

namespace cierzo::test {

inline HostPlatform old_platform() {
  return {.virtualization = "kvm",
          .processor = "GenuineIntel 6 63",
          .vendor = "Intel",
          .cpu = {"Haswell", "aes avx2 hle pcid", "avx2 hle rtm"},
          .known_models = "Haswell Icelake Nehalem",
          .usable_models = "Nehalem",
          .machine_types = "pc-q35-2.12 pc-q35-7.2 q35"};
}

// It has lost one feature, and its QEMU has dropped one machine type.
inline HostPlatform new_platform() {
  HostPlatform platform = old_platform();
  platform.processor = "GenuineIntel 6 106";
  platform.cpu = {"Icelake", "aes avx2 avx512f pcid sha-ni", "avx2 avx512f"};
  platform.usable_models = "Icelake Nehalem";
  platform.machine_types = "pc-q35-10.0 pc-q35-7.2 q35";
  return platform;
}

}  // namespace cierzo::test
