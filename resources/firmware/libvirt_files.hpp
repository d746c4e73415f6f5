// The files in which QEMU and swtpm keep a domain's UEFI variables and TPM state. For a VM of
// Cierzo, they are working copies of its firmware volume. The functions throw Refused.
#pragma once
#include <optional>
#include <string>

#include "resources/firmware/state.hpp"

namespace cierzo {
namespace firmware {

// libvirt has a directory here for each domain with a TPM, named after its UUID.
inline constexpr const char* swtpm_root = "/var/lib/libvirt/swtpm";

struct WorkingFiles {
  std::string variables{};  // Empty if the VM has no UEFI.
  std::string tpm_home{};   // The domain's directory in swtpm_root. Empty if the VM has no TPM.
  std::string tpm_part{};   // tpm1_part or tpm2_part

  [[nodiscard]] std::string tpm_directory() const { return tpm_home + "/" + tpm_part; }
  [[nodiscard]] std::string tpm_file() const;
};

// Replaces the files by those parts of `state`. libvirt creates what is missing then.
void write_working_files(const WorkingFiles& files, const State& state);

// Returns `state` with the content of the files that exist. Returns none while the guest is
// changing its variables, because they cannot be read in one step.
[[nodiscard]] std::optional<State> read_working_files(const WorkingFiles& files, State state);

}  // namespace firmware

// Returns the raw content of a firmware volume with the state of a stopped libvirt domain.
// `variables_file` is empty if it has no UEFI. Refuses if a file is missing. The result is a
// secret.
[[nodiscard]] std::string import_firmware(const std::string& variables_file,
                                          const std::string& uuid, bool has_tpm);

}  // namespace cierzo
