// File operations for the drivers. They throw Refused with the path and the system's error text.
#pragma once
#include <cstdint>
#include <filesystem>
#include <string>
#include <system_error>
#include <vector>

#include "resources/os/error.hpp"

namespace cierzo {

// Throws the error in errno.
[[noreturn]] void refuse_errno(const std::string& path);
// Throws `error`, if it is set.
void check_error(const std::error_code& error, const std::string& path);

// Throws when the path cannot be examined, so that an unreadable disk never counts as missing.
[[nodiscard]] bool path_exists(const std::string& path);
// Succeeds when there is no such file.
void remove_file(const std::string& path);
// Deletes a directory with everything in it. Returns false if there was none.
bool remove_tree(const std::string& path);
void rename_file(const std::string& from, const std::string& to);
// Creates a directory with mode 0700, unless it exists.
void make_private_directory(const std::string& path);
// Creates the directory and its parents. Its mode is 0711: QEMU may run as a user of its own, which
// must reach the files that libvirt gives it, but not list them.
void make_qemu_directory(const std::string& path);
// Sets the mode 0711. It writes nothing if the mode is right, because a write may hang.
void set_qemu_directory_mode(const std::string& path);

using Paths = std::vector<std::filesystem::path>;
// Returns the entries in no particular order. A missing directory has none.
[[nodiscard]] Paths list_directory(const std::string& path);
// Like list_directory(), but returns the readable entries instead of throwing.
[[nodiscard]] Paths try_list_directory(const std::string& path, std::error_code* error = nullptr);

// Returns the content of a file, or an empty string if it cannot be read. It does not throw.
[[nodiscard]] std::string file_text(const std::string& path);

// Replaces the file atomically and durably, by way of PATH.new. Its mode is 0600 from the start.
void write_whole_file(const std::string& path, const std::string& text);
// Makes the creations, renames and removals in the directory durable.
void sync_directory(const std::string& path);

// Gives a finished file its mode, and makes it and its name durable.
void sync_with_mode(const std::string& path, std::uint32_t mode);

// Throws Refused (`no_capacity`) unless the directory's file system can take `bytes` and keep a
// reserve for the running VMs. The reserve is 5 % of its size, and at most 2 GiB.
void require_free_space(const std::string& directory, std::uint64_t bytes = 0);

}  // namespace cierzo
