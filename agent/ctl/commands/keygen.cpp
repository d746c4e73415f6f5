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
  const bool exists = path_exists(file);
  if (exists && !options.force) {
    throw Refusal{exit_failed,
                  file + " exists, and a lost key is a lost identity; nothing was changed",
                  "to make this host another one: agentctl keygen --force " + file};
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
    throw Refusal{exit_failed, file + " cannot be replaced"};
  }
  api::KeyView view;
  view.set_file(file);
  view.set_public_key(keys.public_key);
  print(context, view, keys.public_key + "\n");
  return exit_done;
}

std::vector<Option> declare_keygen(KeygenOptions& options) {
  return {
      Option("FILE TEXT", &options.file, "for the secret key").show_default(default_key_file),
      Option("--force", &options.force, "replace an existing key: the host becomes another one")};
}

const Registration keygen_subcommand({330, "keygen",
                                      "make a host's key pair; prints the public key",
                                      "agentctl keygen /etc/cierzo/secret.key"},
                                     declare_keygen, run_keygen);

}  // namespace
}  // namespace cierzo::ctl
