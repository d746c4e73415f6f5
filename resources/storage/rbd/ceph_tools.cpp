#include "resources/storage/rbd/ceph_tools.hpp"

#include <fmt/core.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <nlohmann/json.hpp>
#include <sstream>
#include <utility>

#include "manifests/join.hpp"
#include "resources/common/base64.hpp"
#include "resources/common/text.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo::rbd {
namespace {

using namespace std::chrono_literals;
using nlohmann::json;
using Words = std::vector<std::string>;

constexpr Duration call_limit = 10s;  // Without an OSD or a manager, the programs wait forever.
constexpr Duration bulk_limit = 6h;   // For a call that touches every object of an image.
constexpr Duration listing_limit = 30min;  // For one that only asks for the size of every object.
constexpr int connect_seconds = 5;
constexpr std::size_t tool_output_max = 64 << 20;
// An old VM would write again when its entry expires, and a paused process can wait for months.
constexpr const char* blocklist_seconds = "315360000";
// Images have no exclusive lock. It does not exclude a second writer, and librbd replaces a
// blocklist entry with one of an hour when it breaks the lock. (pitfall C1: cooperative RBD lock)
constexpr const char* features = "--image-feature=layering";

// Parses the first JSON value that starts a line. Warnings may surround it.
json parse_output(const std::string& output) {
  for (std::size_t at = 0; at < output.size();) {
    if (output[at] == '{' || output[at] == '[') {
      json value;
      std::istringstream in(output.substr(at));
      in >> value;
      return value;
    }
    at = std::min(output.find('\n', at), output.size()) + 1;
  }
  return {};
}

std::string size_option(std::uint64_t bytes) { return fmt::format("--size={}B", bytes); }

// In QEMU's options a comma is written twice.
std::string option_value(const std::string& text) {
  std::string escaped;
  for (const char c : text) escaped.append(c == ',' ? 2 : 1, c);
  return escaped;
}

class CephTools final : public Pool {
 public:
  CephTools(CephConfig config, std::string conf_path)
      : config_(std::move(config)), conf_path_(std::move(conf_path)) {}

  void cancel() override { eventfd_write(canceled_.get(), 1); }

  void check_host() override {
    (void)key();
    const std::string conf = fmt::format(
        "[global]\nmon_host = {}\nkeyring = \"{}\"\nclient_mount_timeout = {}\nadmin_socket =\n"
        "log_file = /dev/null\nlog_to_stderr = false\nerr_to_stderr = false\n",
        manifests::join(config_.monitors, ","), config_.keyring, connect_seconds);
    if (file_text(conf_path_) != conf) write_whole_file(conf_path_, conf);
    if (has_programs_) return;
    for (const std::string program : {"rbd", "ceph"}) {
      if (!run({program, "--version"}).ok)
        refuse("the program " + program + " does not run; install the package ceph-common");
    }
    // With the driver, this fails for lack of a pool.
    const auto probe = run({"qemu-img", "info", "--image-opts", "driver=rbd"});
    if (!probe.output.contains("'pool'"))
      refuse("QEMU has no RBD driver; install the packages qemu-utils and qemu-block-extra");
    has_programs_ = true;
  }

  std::string key() override {
    if (auto found = find_key(file_text(config_.keyring), config_.user)) return *found;
    refuse(
        fmt::format("{0} is missing or has no key for client.{1}; write it with: ceph auth get "
                    "client.{1} -o {0}",
                    config_.keyring, config_.user));
  }

  std::optional<std::uint64_t> free_bytes() override {
    return read_free_bytes(config_.pool, call("ceph", {"df", "--format=json"}).output,
                           call("ceph", {"osd", "pool", "ls", "detail", "--format=json"}).output);
  }

  std::optional<Metadata> metadata(const std::string& image) override {
    const auto ended = call("rbd", {"image-meta", "list", "--format=json", spec(image)}, ENOENT);
    if (ended.ok) {
      const json all = parse_output(ended.output);
      return all.is_null() ? Metadata{} : all.get<Metadata>();
    }
    if (call("rbd", {"ls", config_.pool}, ENOENT).ok) return std::nullopt;
    refuse("the pool " + config_.pool + " does not exist; create it, or correct ceph.pool");
  }
  void set(const std::string& image, const std::string& name, const std::string& value) override {
    call("rbd", {"image-meta", "set", spec(image), name, value});
  }
  void unset(const std::string& image, const std::string& name) override {
    call("rbd", {"image-meta", "remove", spec(image), name}, ENOENT);
  }

  std::optional<Info> info(const std::string& image) override {
    const auto ended = call("rbd", {"info", "--format=json", spec(image)}, ENOENT);
    if (!ended.ok) return std::nullopt;
    const json found = parse_output(ended.output);
    return Info{found.at("id").get<std::string>(), found.at("size").get<std::uint64_t>()};
  }
  void create(const std::string& image, std::uint64_t bytes) override {
    call("rbd", {"create", features, size_option(bytes), spec(image)}, EEXIST);
  }

  void import(const Image& file, const std::string& scratch, const std::string& base,
              const std::function<void()>& verify) override {
    const json sizes = parse_output(
        check("qemu-img info",
              run({"qemu-img", "info", "-U", "--output=json", "-f", file.format, file.path}))
            .output);
    const auto needed = sizes.value("actual-size", std::uint64_t{0});
    if (const auto available = free_bytes(); available && *available < needed) {
      refuse(FailureKind::no_capacity,
             fmt::format("the pool {} has {} free, but {} needs {}; free space in the pool",
                         config_.pool, format_bytes(*available), file.path, format_bytes(needed)));
    }
    remove_imported(scratch);
    call("rbd", {"create", features, size_option(sizes.at("virtual-size").get<std::uint64_t>()),
                 spec(scratch)});
    write(file, scratch);
    verify();
    call("rbd", {"snap", "create", snapshot(scratch)});
    call("rbd", {"snap", "protect", snapshot(scratch)});
    call("rbd", {"rename", spec(scratch), spec(base)}, EEXIST);
    remove_imported(scratch);  // The loser of two simultaneous renames may also report success.
  }
  void write(const Image& file, const std::string& image) override {
    const std::string target =
        fmt::format("driver=rbd,pool={},image={},user={},conf={}", config_.pool, image,
                    config_.user, option_value(conf_path_));
    // Unlike the default cache mode, `writeback` ends with a flush and reports its errors.
    check("qemu-img convert",
          run({"qemu-img", "convert", "-n", "-W", "-t", "writeback", "--target-is-zero", "-f",
               file.format, chain_name(read_chain(file.path, file.format)), "--target-image-opts",
               target},
              bulk_limit));
  }
  std::string read(const std::string& image) override {
    return read_small_disk(qemu_name(image, {}), "raw", canceled_.get());
  }
  std::string qemu_name(const std::string& image, const std::string& tag) const override {
    json file = {{"driver", "rbd"},
                 {"pool", config_.pool},
                 {"image", image},
                 {"user", config_.user},
                 {"conf", conf_path_}};
    if (!tag.empty()) file["snapshot"] = tag;
    return "json:" + json{{"file", file}}.dump();
  }
  void clone(const std::string& base, const std::string& image) override {
    call("rbd", {"clone", features, snapshot(base), spec(image)});
  }
  void grow(const std::string& image, std::uint64_t bytes) override {
    if (const auto now = info(image); now && now->bytes >= bytes) return;
    call("rbd", {"resize", "--no-progress", size_option(bytes), spec(image)});
  }
  void remove(const std::string& image) override {
    call("rbd", {"snap", "purge", "--no-progress", spec(image)}, ENOENT, listing_limit);
    call("rbd", {"rm", "--no-progress", spec(image)}, ENOENT, bulk_limit);
  }

  std::set<std::string> snapshots(const std::string& image) override {
    const auto ended = call("rbd", {"snap", "ls", "--format=json", spec(image)});
    std::set<std::string> names;
    for (const json& item : parse_output(ended.output))
      names.insert(item.at("name").get<std::string>());
    return names;
  }

  void create_snapshot(const std::string& image, const std::string& name) override {
    call("rbd", {"snap", "create", spec(image) + "@" + name});
  }

  void remove_snapshot(const std::string& image, const std::string& name) override {
    call("rbd", {"snap", "rm", "--no-progress", spec(image) + "@" + name}, ENOENT);
  }

  // A program that outlived the agent would go on beside the next attempt, and then under the VM.
  void roll_back(const std::string& image, const std::string& name) override {
    check("rbd snap rollback", run({"setpriv", "--pdeathsig=KILL", "rbd", "--conf", conf_path_,
                                    "--id", config_.user, "--rbd-concurrent-management-ops=64",
                                    "snap", "rollback", "--no-progress", spec(image) + "@" + name},
                                   bulk_limit));
  }

  std::map<std::uint64_t, std::uint64_t> allocated(const std::string& image,
                                                   const std::function<void()>& watch) override {
    const auto until = std::chrono::steady_clock::now() + listing_limit;
    std::string output;
    const auto collect = [&](std::string_view piece) {
      watch();
      output += piece;
      if (std::chrono::steady_clock::now() > until || output.size() > tool_output_max)
        refuse("rbd diff of " + spec(image) + " does not end");
    };
    check("rbd diff", stream_program({"rbd", "--conf", conf_path_, "--id", config_.user, "diff",
                                      "--format=json", spec(image)},
                                     collect));
    std::map<std::uint64_t, std::uint64_t> ranges;
    // A large image has 100,000 entries, so none is kept as JSON.
    const auto take = [&](int, json::parse_event_t event, json& value) {
      if (event != json::parse_event_t::object_end) return true;
      std::uint64_t& length = ranges[value.at("offset").get<std::uint64_t>()];
      length = std::max(length, value.at("length").get<std::uint64_t>());
      return false;
    };
    if (!json::parse(output, take).is_array()) refuse("rbd diff printed no list: " + brief(output));
    return ranges;
  }

  Clients watchers(const std::string& image) override {
    const json status = parse_output(call("rbd", {"status", "--format=json", spec(image)}).output);
    Clients clients;
    for (const json& watcher : status.at("watchers"))
      clients.insert(watcher.at("address").get<std::string>());
    return clients;
  }
  void blocklist(const std::string& client) override {
    call("ceph", {"osd", "blocklist", "add", client, blocklist_seconds});
  }
  Clients blocklisted() override {
    const auto ended = call("ceph", {"osd", "blocklist", "ls", "--format=json"});
    Clients clients;
    // Newer releases print an object, which also has the blocked ranges.
    const json listed = parse_output(ended.output);
    for (const json& item : listed.is_object() ? listed.at("blocklist") : listed)
      clients.insert(item.at("addr").get<std::string>());
    return clients;
  }

 private:
  [[nodiscard]] std::string spec(const std::string& image) const {
    return config_.pool + "/" + image;
  }
  [[nodiscard]] std::string snapshot(const std::string& image) const {
    return spec(image) + "@base";
  }

  // Removes an import that was interrupted at any step, or that another host has overtaken.
  void remove_imported(const std::string& image) {
    if (!info(image)) return;
    (void)guarded([&] { call("rbd", {"snap", "unprotect", snapshot(image)}); });
    remove(image);
  }

  [[nodiscard]] ProgramResult run(const Words& words, Duration limit = call_limit) const {
    ProgramOptions options;
    options.cancel_fd = canceled_.get();
    options.output_max = tool_output_max;
    return run_program(words, limit, {}, options);
  }

  // Runs one of Ceph's programs, whose exit status is an errno. `tolerated` is not thrown.
  ProgramResult call(const std::string& program, const Words& arguments, int tolerated = 0,
                     Duration limit = call_limit) const {
    Words words = {program, "--conf", conf_path_, "--id", config_.user};
    words.insert(words.end(), arguments.begin(), arguments.end());
    ProgramResult ended = run(words, limit);
    if (ended.status == tolerated) return ended;
    if (ended.status == EACCES || (ended.status == EPERM && program == "rbd")) {
      refuse(
          fmt::format("Ceph denies client.{} access to the pool {}; compare {} with: ceph auth "
                      "get client.{}",
                      config_.user, config_.pool, config_.keyring, config_.user));
    }
    // A client that cannot read the key reports only an I/O error.
    if (!ended.ok && (ended.status == EIO || ended.output.contains("[errno 5]")) &&
        ended.output.contains("connect") && has_aes256k_key()) {
      refuse(fmt::format(
          "{} cannot log in to Ceph with the key in {}, which has the type aes256k; install "
          "ceph-common and librbd1 of Ceph 19.2.6, 20.2.4 or later, or use a key of the type aes "
          "({})",
          program, config_.keyring, brief(ended.output)));
    }
    return check(program + " " + arguments.front(), std::move(ended));
  }

  // A key begins with its type, as a little-endian number of 16 bits.
  [[nodiscard]] bool has_aes256k_key() const {
    const auto found = find_key(file_text(config_.keyring), config_.user);
    return found && found->starts_with(std::string_view("\2\0", 2));
  }

  ProgramResult check(const std::string& what, ProgramResult ended) const {
    if (ended.ok) return ended;
    if (ended.timed_out || ended.status == ETIMEDOUT) {
      refuse(FailureKind::unreachable, "Ceph at " + manifests::join(config_.monitors, ", ") +
                                           " does not answer; check the network and: ceph status");
    }
    refuse(what + " failed: " + brief(ended.output));
  }

  const CephConfig config_;
  const std::string conf_path_;
  const UniqueFd canceled_{eventfd(0, EFD_CLOEXEC)};
  std::atomic<bool> has_programs_ = false;
};

}  // namespace

std::unique_ptr<Pool> make_ceph_tools(CephConfig config, std::string conf_path) {
  return std::make_unique<CephTools>(std::move(config), std::move(conf_path));
}

std::optional<std::string> find_key(const std::string& keyring, const std::string& user) {
  std::istringstream lines(keyring);
  bool is_users = false;
  for (std::string line; std::getline(lines, line);) {
    std::erase_if(line, [](char c) { return c == ' ' || c == '\t' || c == '\r'; });
    if (line.starts_with('[')) is_users = line == "[client." + user + "]";
    if (is_users && line.starts_with("key=") && line.size() > 4)
      return decode_base64(line.substr(4));
  }
  return std::nullopt;
}

std::optional<std::uint64_t> read_free_bytes(const std::string& pool, const std::string& usage,
                                             const std::string& pools) {
  std::optional<std::uint64_t> available;
  std::uint64_t stored = 0;
  // The usage comes from Ceph's manager, and is missing while there is none.
  const json used = parse_output(usage);
  for (const json& listed_pool : used.at("pools")) {
    if (listed_pool.value("name", "") != pool) continue;
    available = listed_pool.at("stats").at("max_avail").get<std::uint64_t>();
    stored = listed_pool.at("stats").value("stored", stored);
  }
  for (const json& listed_pool : parse_output(pools)) {
    if (listed_pool.value("pool_name", "") != pool) continue;
    if (("," + listed_pool.value("flags_names", "") + ",").find(",full,") != std::string::npos)
      return 0;
    const auto quota = listed_pool.value("quota_max_bytes", std::uint64_t{0});
    if (quota > 0) available = std::min(available.value_or(quota), quota - std::min(quota, stored));
  }
  return available;
}

}  // namespace cierzo::rbd
