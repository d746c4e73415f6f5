// Implements Pool with the programs `rbd`, `ceph` and `qemu-img`. They get the path of the keyring
// and never the key. librbd is not linked, because it would cost every host 17 MiB of memory.
#pragma once
#include <memory>
#include <optional>
#include <string>

#include "resources/storage/ceph_config.hpp"
#include "resources/storage/rbd/pool.hpp"

namespace cierzo::rbd {

// The programs' configuration is written to `conf_path` by check_host(), which must come first.
[[nodiscard]] std::unique_ptr<Pool> make_ceph_tools(CephConfig config, std::string conf_path);

// Returns the decoded key of `client.USER` from the text of a keyring, or none.
[[nodiscard]] std::optional<std::string> find_key(const std::string& keyring,
                                                  const std::string& user);

// Computes Pool::free_bytes() from the JSON of `ceph df` and of `ceph osd pool ls detail`.
[[nodiscard]] std::optional<std::uint64_t> read_free_bytes(const std::string& pool,
                                                           const std::string& usage,
                                                           const std::string& pools);

}  // namespace cierzo::rbd
