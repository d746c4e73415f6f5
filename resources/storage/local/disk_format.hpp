// The format and the backing chain of an image or a shared disk. A guest can write any bytes to the
// start of a raw disk, so the header of a file decides only until a guest of ours gets that file.
// From then on DISK.format beside it does, on every host. (docs/design/SECURITY.md, "Disk formats")
//
// All functions throw Refused, and may be called from any thread.
#pragma once
#include <string>
#include <vector>

#include "resources/common/outcome.hpp"
#include "resources/model/image.hpp"

namespace cierzo {

// Returns "raw" or "qcow2", or an empty string if the file has no record.
[[nodiscard]] std::string recorded_format(const std::string& path);
// Stores the record durably, unless it says that already.
void record_format(const std::string& path, const std::string& format);

// Returns the recorded format, or else the one that the header shows.
[[nodiscard]] std::string format_of(const std::string& path);

// Returns the files below a disk of that format. Refuses an external data file, and a backing file
// that is neither an image in `images_directory` nor one beside a file named *.qcow2.
[[nodiscard]] std::vector<BackingFile> backing_chain(const std::string& path,
                                                     const std::string& format,
                                                     const std::string& images_directory);

// Refuses unless QEMU opens no other file for this one. `what` names it in the error.
void require_standalone(const std::string& path, const std::string& format, const std::string& what,
                        FailureKind kind = FailureKind::other);

// Returns the backing file that the header of a qcow2 file names; empty if it names none. The file
// must be known to be qcow2, as our overlays are.
[[nodiscard]] std::string backing_file(const std::string& path);

}  // namespace cierzo
