// Parses the attributes for cloud-init and SSH, and reads the files that they name.
#pragma once

#include <string>
#include <vector>

#include "manifests/value.hpp"
#include "resources/schema/attributes.hpp"

namespace cierzo {

// Reads the file that `user_data` names. It is an error if the file exceeds 64 KiB or has no format
// that cloud-init recognizes. Messages never quote the content.
[[nodiscard]] std::string read_user_data(const manifests::Value& value, const FileReader& read_file,
                                         const FieldReport& report);

// Parses `ssh_authorized_keys`: a public key, a file of keys, or a list of these.
[[nodiscard]] std::vector<std::string> read_ssh_keys(const manifests::Value& value,
                                                     const FileReader& read_file,
                                                     const FieldReport& report);

// Reads the private key file that `ssh_key` names. Messages never quote the content.
[[nodiscard]] std::string read_private_key(const manifests::Value& value,
                                           const FileReader& read_file, const FieldReport& report);

}  // namespace cierzo
