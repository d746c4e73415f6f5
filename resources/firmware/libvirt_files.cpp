#include "resources/firmware/libvirt_files.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>

#include "resources/os/files.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {
namespace firmware {
namespace {

// Returns none if there is no such file. It belongs to the user of QEMU or swtpm, who must not make
// root read another one.
std::optional<std::string> read_part(const std::string& path) {
  const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  if (!file && errno == ENOENT) return std::nullopt;
  struct stat status {};
  if (!file || ::fstat(file.get(), &status) != 0) refuse_errno(path);
  const auto size = static_cast<std::size_t>(status.st_size);
  if (!S_ISREG(status.st_mode) || size == 0 || size > part_bytes_max)
    refuse(path + " is empty, too large, or not a regular file");
  std::string content(size, '\0');
  errno = EIO;  // A short read does not set it.
  if (::read(file.get(), content.data(), size) != status.st_size) refuse_errno(path);
  return content;
}

}  // namespace

std::string WorkingFiles::tpm_file() const {
  return tpm_directory() + (tpm_part == tpm1_part ? "/tpm-00.permall" : "/tpm2-00.permall");
}

void write_working_files(const WorkingFiles& files, const State& state) {
  if (!files.variables.empty()) {
    remove_file(files.variables);
    if (state.contains(variables_part)) write_whole_file(files.variables, state.at(variables_part));
  }
  if (files.tpm_home.empty()) return;
  remove_tree(files.tpm_directory());
  if (!state.contains(files.tpm_part)) return;
  make_qemu_directory(files.tpm_home);
  make_private_directory(files.tpm_directory());
  write_whole_file(files.tpm_file(), state.at(files.tpm_part));
}

std::optional<State> read_working_files(const WorkingFiles& files, State state) {
  if (auto variables = files.variables.empty() ? std::nullopt : read_part(files.variables)) {
    if (read_part(files.variables) != variables) return std::nullopt;
    state[variables_part] = std::move(*variables);
  }
  // swtpm replaces its file by a rename.
  if (auto tpm = files.tpm_home.empty() ? std::nullopt : read_part(files.tpm_file()))
    state[files.tpm_part] = std::move(*tpm);
  return state;
}

}  // namespace firmware

std::string import_firmware(const std::string& variables_file, const std::string& uuid,
                            bool has_tpm) {
  using namespace firmware;
  State state;
  if (!variables_file.empty()) {
    const auto variables = read_part(std::filesystem::weakly_canonical(variables_file));
    if (!variables) refuse("the UEFI variables in " + variables_file + " are missing");
    state[variables_part] = *variables;
  }
  const std::string home = std::string(swtpm_root) + "/" + uuid;
  for (const char* part : {tpm1_part, tpm2_part}) {
    if (auto tpm = has_tpm ? read_part(WorkingFiles{{}, home, part}.tpm_file()) : std::nullopt)
      state[part] = std::move(*tpm);
  }
  if (has_tpm && !state.contains(tpm1_part) && !state.contains(tpm2_part))
    refuse("the TPM state in " + home + " is missing");
  return encode_volume(state);
}

}  // namespace cierzo
