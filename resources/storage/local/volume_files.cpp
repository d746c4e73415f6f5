#include "resources/storage/local/volume_files.hpp"

#include <filesystem>

#include "resources/os/files.hpp"

namespace cierzo {

VolumePaths volumes_in(const std::string& directory) {
  VolumePaths volumes;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory, error), end; !error && at != end;
       at.increment(error)) {
    if (at->path().extension() == ".qcow2") volumes[at->path().stem()] = at->path();
  }
  if (error != std::errc::no_such_file_or_directory) check_error(error, directory);
  return volumes;
}

}  // namespace cierzo
