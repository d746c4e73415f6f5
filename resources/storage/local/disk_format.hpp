// The format and the backing chain of an image or a shared disk. A guest can write any bytes to the
// start of a raw disk, so the header of a file decides only until a guest of ours gets that file.
// From then on DISK.format beside it does, on every host. (docs/design/SECURITY.md, "Disk formats")
//
// All functions throw Refused, and may be called from any thread.
#pragma once
#include <span>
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
// that is neither an image in `images_directory` nor one beside a file named *.qcow2. Also refuses
// one that belongs to a resource: a shared disk, or an imported image below a file that is none.
[[nodiscard]] std::vector<BackingFile> backing_chain(const std::string& path,
                                                     const std::string& format,
                                                     const std::string& images_directory);

// Returns a file and those below it, wherever they lie. It is for a disk of Cierzo's own, or a file
// that has passed backing_chain(). Refuses a header that is ambiguous or contradicts a record.
[[nodiscard]] std::vector<BackingFile> read_chain(const std::string& path,
                                                  const std::string& format = "qcow2");

// Returns the JSON options with which QEMU opens exactly these files, whatever their headers name.
// The top file is first, and each gets a cache for its size. Without a file, the result is "null".
[[nodiscard]] std::string chain_options(std::span<const BackingFile> chain);
// Returns chain_options() as a file name for QEMU's tools. `option` is a further JSON member for
// the top file.
[[nodiscard]] std::string chain_name(const std::vector<BackingFile>& chain,
                                     const std::string& option = {});
// Names a qcow2 file for a tool that needs only its metadata. Its image may be missing.
[[nodiscard]] std::string without_image(const std::string& path, const std::string& option = {});

// Refuses unless QEMU opens no other file for this one. `what` names it in the error.
void require_standalone(const std::string& path, const std::string& format, const std::string& what,
                        FailureKind kind = FailureKind::other);

// Returns the backing file that the header of a qcow2 file names; empty if it names none. The file
// must be known to be qcow2, as our overlays are.
[[nodiscard]] std::string backing_file(const std::string& path);

}  // namespace cierzo
