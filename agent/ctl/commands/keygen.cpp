// agentctl keygen [FILE]: generates a host's key pair. The secret key is written only to FILE, with
// mode 0600. The public key is printed.
#include <cstdio>

#include "agent/ctl/setup.hpp"

namespace cierzo::ctl {
namespace {

struct KeygenOptions {
  std::string file;
  bool force = false;
};

int run_keygen(Context& context, const KeygenOptions& options) {
  const std::string file = options.file.empty() ? default_key_file : options.file;
  const bool exists = is_path_taken(file);
  if (exists && !options.force) {
    throw Refusal{exit_failed,
                  file + " already exists and identifies this host; nothing was changed",
                  "its first line has the public key. To change the key of a cluster member, run: "
                  "agentctl host rotate-key; on any other host, add --force"};
  }
  const KeyPair keys = generate_keys();
  // The new key is renamed into place, so that a full disk cannot destroy the old one.
  const std::string target = exists ? file + ".new" : file;
  try {
    write_secret_key(target, keys);
  } catch (const KeyError& error) {
    throw Refusal{exit_failed, error.what()};
  }
  if (target != file && std::rename(target.c_str(), file.c_str()) != 0) {
    throw Refusal{exit_failed, "cannot replace " + file};
  }
  api::KeyView view;
  view.set_file(file);
  view.set_public_key(keys.public_key);
  return print_answer(context, view, keys.public_key + "\n");
}

std::vector<Option> declare_keygen(KeygenOptions& options) {
  return {Option("FILE", &options.file, "Secret key file").show_default(default_key_file),
          Option("--force", &options.force,
                 "Replace an existing key; the cluster will no longer recognize this host")};
}

const Registration keygen_subcommand({.name = "keygen",
                                      .summary = "Generate a host's key pair",
                                      .description = R"(
Writes the secret key to a file with mode 0600 and prints the public key.
)",
                                      .examples = {"agentctl keygen /etc/cierzo/secret.key"}},
                                     declare_keygen, run_keygen);

}  // namespace
}  // namespace cierzo::ctl
