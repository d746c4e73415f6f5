// Creates cloud-init's NoCloud seed, a small labeled FAT image, with mtools. The functions throw
// Refused.
#pragma once
#include <map>
#include <string>

namespace cierzo {

// Replaces the file at `path`, which must not be in use. The image has mode 0600 and 1.4 MB.
void make_seed_image(const std::string& path, const std::map<std::string, std::string>& files);

// Replaces a string with one of the same length. It writes in place, because QEMU has the file
// open.
void rename_in_seed(const std::string& path, const std::string& from, const std::string& to);

}  // namespace cierzo
