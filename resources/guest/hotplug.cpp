#include "resources/guest/hotplug.hpp"

#include <string_view>

#include "resources/model/vm_metadata.hpp"

namespace cierzo {
namespace {

constexpr char resize_mark = '.';
constexpr const char* lack_mark = "_lacking";
constexpr const char* lack_message = "the kernel has not accepted the new memory or vCPUs";

// Linux learns of new hardware a moment after QEMU has added it, and leaves it offline unless the
// distribution has a rule for it.
constexpr std::string_view online_part = R"sh(has_all_hardware() {
  set -- /sys/devices/system/cpu/cpu[0-9]*
  [ $# -ge "$vcpus" ] || return 1
  [ -r /sys/devices/system/memory/block_size_bytes ] || return 0
  read -r block_bytes </sys/devices/system/memory/block_size_bytes
  set -- /sys/devices/system/memory/memory[0-9]*
  [ $(($# * (0x$block_bytes / 1024))) -ge "$memory_kib" ]
}
for second in $seconds; do has_all_hardware || sleep 1; done
for switch in $switches; do
  { read -r is_online <"$switch" && [ "$is_online" = 0 ] && echo 1 >"$switch"; } 2>/dev/null
done
)sh";

// A virtio disk announces its new size by itself.
constexpr std::string_view rescan_part = R"sh(for switch in /sys/block/sd*/device/rescan; do
  [ ! -w "$switch" ] || echo 1 >"$switch"
done
)sh";

}  // namespace

Hotplug hotplug_of(const VmMetadata& vm) {
  return {vm.spec.memory_max_kib == 0 ? 0 : vm.spec.memory_kib,
          vm.spec.vcpus_max == 0 ? 0 : vm.spec.vcpus, vm.resizes};
}

std::string hotplug_snippet(const Hotplug& sizes) {
  std::string text(sizes.resizes > 0 ? rescan_part : std::string_view());
  if (sizes.memory_kib == 0 && sizes.vcpus == 0) return text;
  text += "memory_kib=" + std::to_string(sizes.memory_kib) +
          " vcpus=" + std::to_string(sizes.vcpus) + " seconds='" +
          (sizes.resizes > 0 ? "1 2 3 4 5" : "") + "' switches='" +
          (sizes.memory_kib == 0 ? "" : "/sys/devices/system/memory/memory[0-9]*/online ") +
          (sizes.vcpus == 0 ? "" : "/sys/devices/system/cpu/cpu[0-9]*/online") + "'\n";
  text += online_part;
  if (sizes.resizes == 0) return text;
  return text + "has_all_hardware || { digest=${digest}" + lack_mark + "; echo " + lack_message +
         "; }\n";
}

std::string digest_to_store(const std::string& wanted, int resizes) {
  return resizes == 0 ? wanted : wanted + resize_mark + std::to_string(resizes);
}

std::string digest_to_report(const std::string& stored, int resizes) {
  if (stored.empty()) return stored;
  const std::string applied = stored.substr(0, stored.find(lack_mark));
  const std::string digest = applied.substr(0, applied.find(resize_mark));
  return applied == digest_to_store(digest, resizes) ? digest : digest + resize_mark;
}

std::string digest_after_script(const std::string& to_store, const std::string& output) {
  return !output.contains(lack_message) ? to_store : to_store + lack_mark;
}

bool lacks_hardware(const std::string& stored) { return stored.ends_with(lack_mark); }

bool differs_by_resize(const std::string& reported, const std::string& wanted) {
  return reported.ends_with(resize_mark) && reported == wanted + resize_mark;
}

}  // namespace cierzo
