// What a manifest says for the image's cloud-init and its sshd. Used by resource.cpp alone.
#pragma once

#include <string>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "manifests/value.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// The text of the file that `user_data` names, of at most 64 KiB: one that cloud-init would ignore,
// since it does not begin as any of its forms does, is a mistake. `where` names the attribute in
// messages. Its text is in none of them.
[[nodiscard]] std::string read_user_data(const manifests::Value& value, const std::string& where,
                                         const FileReader& read_file,
                                         std::vector<manifests::Diagnostic>& diagnostics);

// `ssh_authorized_keys`: a public key, a file of them, or a list of both.
[[nodiscard]] std::vector<std::string> read_ssh_keys(
    const manifests::Value& value, const std::string& where, const FileReader& read_file,
    std::vector<manifests::Diagnostic>& diagnostics);

// `ssh_key`: the text of a file with a private key. It is in no message.
[[nodiscard]] std::string read_private_key(const manifests::Value& value, const std::string& where,
                                           const FileReader& read_file,
                                           std::vector<manifests::Diagnostic>& diagnostics);

}  // namespace cierzo
