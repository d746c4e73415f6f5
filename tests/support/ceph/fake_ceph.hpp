// A Ceph pool in memory, for the production RBD driver. Thread-safe, except where noted.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "resources/storage/driver.hpp"
#include "resources/storage/rbd/pool.hpp"

namespace cierzo::test {

struct FakeCeph {
  static constexpr std::uint64_t base_bytes = 64 << 20;  // The size of every imported image.

  // A QEMU process. It watches its images for as long as it exists and is not blocklisted.
  struct Client {
    std::string address;
    std::map<std::string, std::string> images;  // By volume. The root disk has the empty name.
    FakeCeph* ceph = nullptr;
  };
  [[nodiscard]] std::shared_ptr<Client> open(const RootDisk& disk);

  std::recursive_mutex mutex;
  std::map<std::string, std::uint64_t> images;             // Their sizes.
  std::map<std::string, std::vector<std::uint64_t>> data;  // The writes to each image.
  struct Snapshot {
    std::uint64_t bytes = 0;
    std::vector<std::uint64_t> data{};
  };
  std::map<std::string, std::map<std::string, Snapshot>> snapshots;  // By image and name.
  std::map<std::string, rbd::Metadata> metadata;
  std::map<std::string, rbd::Clients> watchers;  // In addition to `clients`.
  std::vector<std::weak_ptr<Client>> clients;
  rbd::Clients blocklist;
  int imports = 0;
  bool blocklist_fails = false;
  int writes_left = -1;  // The write after so many fails. Negative: none does.
  std::function<void()> after_clone, after_blocklist, before_set;  // Each runs once.
};

// The connection of one host. It can stall like a host that freezes in the middle of an operation:
// the rest of the operation's writes take effect later, although they rest on what it read before.
// Use it on one thread only.
struct CephConnection {
  // Called before each write. If it returns true, the connection stalls from that write on.
  std::function<bool()> stalls{};
  std::optional<std::vector<std::function<void()>>> held{};  // Set while it is stalled.

  // Ends a stall. The writes are lost unless they are `delivered`.
  void release(bool delivered);
};

class FakePool final : public rbd::Pool {
 public:
  // Both arguments must outlive this object.
  explicit FakePool(FakeCeph& ceph, CephConnection* connection = nullptr)
      : ceph_(ceph), connection_(connection) {}

  void cancel() override {}
  void check_host() override {}
  std::string key() override { return "key"; }
  std::optional<std::uint64_t> free_bytes() override { return 10ULL << 30; }
  std::optional<rbd::Metadata> metadata(const std::string& image) override;
  void set(const std::string& image, const std::string& name, const std::string& value) override;
  void unset(const std::string& image, const std::string& name) override;
  std::optional<Info> info(const std::string& image) override;
  void create(const std::string& image, std::uint64_t bytes) override;
  void import(const Image& file, const std::string& scratch, const std::string& base,
              const std::function<void()>& verify) override;
  void write(const Image& file, const std::string& image) override;  // See read_fake_writes().
  std::string read(const std::string&) override { return {}; }
  std::string qemu_name(const std::string& image, const std::string& snapshot) const override {
    return image + "@" + snapshot;
  }
  void clone(const std::string& base, const std::string& image) override;
  void grow(const std::string& image, std::uint64_t bytes) override;
  void remove(const std::string& image) override;
  std::map<std::uint64_t, std::uint64_t> allocated(const std::string& image,
                                                   const std::function<void()>&) override {
    return {{0, info(image).value().bytes}};
  }
  std::set<std::string> snapshots(const std::string& image) override;
  void create_snapshot(const std::string& image, const std::string& name) override;
  void remove_snapshot(const std::string& image, const std::string& name) override;
  void roll_back(const std::string& image, const std::string& name) override;
  rbd::Clients watchers(const std::string& image) override;
  void blocklist(const std::string& client) override;
  rbd::Clients blocklisted() override;

 private:
  void run_once(std::function<void()>& hook);
  [[nodiscard]] std::unique_lock<std::recursive_mutex> lock_to_read();
  void change(std::function<void(FakeCeph&)> write);

  FakeCeph& ceph_;
  CephConnection* const connection_;
};

}  // namespace cierzo::test
