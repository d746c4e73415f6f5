// The shell code that makes a guest use the memory, the vCPUs and the disk space that its running
// VM has got. It is part of configure_script(), and never fails it. Pure.
// (docs/design/INSTANCES.md, "Resizing")
#pragma once
#include <cstdint>
#include <string>

namespace cierzo {

struct VmMetadata;

// The sizes that a guest should see. Zero stands for one that cannot have changed.
struct Hotplug {
  std::uint64_t memory_kib = 0;
  int vcpus = 0;
  int resizes = 0;  // VmMetadata::resizes. The guest may not have noticed the last one yet.
};

[[nodiscard]] Hotplug hotplug_of(const VmMetadata& vm);

// Returns the shell code for these sizes. It is empty for a VM that cannot have grown.
[[nodiscard]] std::string hotplug_snippet(const Hotplug& sizes);

// The guest stores the digest of its Configure with a mark of the VM's resizes. A resize thus makes
// the reported digest differ from the wanted one, until the guest has been configured again.
[[nodiscard]] std::string digest_to_store(const std::string& wanted, int resizes);
[[nodiscard]] std::string digest_to_report(const std::string& stored, int resizes);
// The script adds a further mark to the digest if the guest has not accepted its new memory or
// vCPUs. This returns the digest that a script with this output has stored.
[[nodiscard]] std::string digest_after_script(const std::string& to_store,
                                              const std::string& output);
[[nodiscard]] bool lacks_hardware(const std::string& stored);
// True when a resize is the only reason why the reported digest is not the wanted one.
[[nodiscard]] bool differs_by_resize(const std::string& reported, const std::string& wanted);

}  // namespace cierzo
