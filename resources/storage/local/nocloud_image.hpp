// A small disk with a few files, as cloud-init's NoCloud looks for it: FAT, with its label. Made by
// mtools. Throws Refused where it cannot be made.
#pragma once
#include <map>
#include <string>

namespace cierzo {

// In place of what is at `path`, which nobody uses; mode 0600. At most 1.4 MB.
void make_seed_image(const std::string& path, const std::map<std::string, std::string>& files);

// Writes another name over a name in its files, of the same length and in its place: QEMU has it
// open.
void rename_in_seed(const std::string& path, const std::string& from, const std::string& to);

}  // namespace cierzo
