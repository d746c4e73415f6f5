#include "tests/support/ceph/fake_ceph.hpp"

#include <algorithm>
#include <utility>

#include "resources/os/error.hpp"
#include "tests/support/drivers/disks.hpp"

namespace cierzo::test {

std::shared_ptr<FakeCeph::Client> FakeCeph::open(const RootDisk& disk) {
  const std::lock_guard lock(mutex);
  const auto image_of = [](const std::string& path) { return path.substr(path.find('/') + 1); };
  auto client = std::make_shared<Client>();
  client->address = "10.0.0.3:0/" + std::to_string(clients.size());
  client->images[""] = image_of(disk.path);
  for (const VolumeDisk& volume : disk.volumes) client->images[volume.name] = image_of(volume.path);
  clients.push_back(client);
  client->ceph = this;
  return client;
}

void CephConnection::release(bool delivered) {
  const auto writes = std::exchange(held, std::nullopt);
  if (!writes || !delivered) return;
  for (const auto& write : *writes) write();
}

void FakePool::run_once(std::function<void()>& hook) {
  std::unique_lock lock(ceph_.mutex);
  const auto taken = std::exchange(hook, nullptr);
  lock.unlock();
  if (taken) taken();
}

// A read during a stall would have to see the writes that are held, so it ends the operation.
std::unique_lock<std::recursive_mutex> FakePool::lock_to_read() {
  if (connection_ && connection_->held) refuse(FailureKind::unreachable, "Ceph did not answer");
  return std::unique_lock(ceph_.mutex);
}

void FakePool::change(std::function<void(FakeCeph&)> write) {
  const std::lock_guard lock(ceph_.mutex);
  if (ceph_.writes_left-- == 0) refuse(FailureKind::unreachable, "interrupted");
  if (connection_ && !connection_->held && connection_->stalls && connection_->stalls())
    connection_->held.emplace();
  if (!connection_ || !connection_->held) return write(ceph_);
  connection_->held->push_back([write = std::move(write), &ceph = ceph_] { write(ceph); });
}

std::optional<rbd::Metadata> FakePool::metadata(const std::string& image) {
  const auto lock = lock_to_read();
  return ceph_.images.contains(image) ? std::optional(ceph_.metadata[image]) : std::nullopt;
}

void FakePool::set(const std::string& image, const std::string& name, const std::string& value) {
  run_once(ceph_.before_set);
  change([=](FakeCeph& ceph) { ceph.metadata[image][name] = value; });
}

void FakePool::unset(const std::string& image, const std::string& name) {
  change([=](FakeCeph& ceph) { ceph.metadata[image].erase(name); });
}

std::optional<rbd::Pool::Info> FakePool::info(const std::string& image) {
  const auto lock = lock_to_read();
  if (!ceph_.images.contains(image)) return std::nullopt;
  return Info{"id-of-" + image, ceph_.images[image]};
}

void FakePool::create(const std::string& image, std::uint64_t bytes) {
  change([=](FakeCeph& ceph) { ceph.images.emplace(image, bytes); });
}

void FakePool::import(const Image& /*file*/, const std::string& /*scratch*/,
                      const std::string& base, const std::function<void()>& verify) {
  verify();
  create(base, FakeCeph::base_bytes);
  ++ceph_.imports;
}

void FakePool::write(const Image& file, const std::string& image) {
  change(
      [image, writes = read_fake_writes(file.path)](FakeCeph& ceph) { ceph.data[image] = writes; });
}

void FakePool::clone(const std::string& /*base*/, const std::string& image) {
  create(image, FakeCeph::base_bytes);
  run_once(ceph_.after_clone);
}

void FakePool::grow(const std::string& image, std::uint64_t bytes) {
  change([=](FakeCeph& ceph) {
    if (ceph.images.contains(image)) ceph.images[image] = std::max(ceph.images[image], bytes);
  });
}

void FakePool::remove(const std::string& image) {
  change([=](FakeCeph& ceph) {
    ceph.images.erase(image);
    ceph.data.erase(image);
    ceph.snapshots.erase(image);
  });
}

std::set<std::string> FakePool::snapshots(const std::string& image) {
  const auto lock = lock_to_read();
  std::set<std::string> names;
  for (const auto& entry : ceph_.snapshots[image]) names.insert(entry.first);
  return names;
}

void FakePool::create_snapshot(const std::string& image, const std::string& name) {
  change([=](FakeCeph& ceph) {
    ceph.snapshots[image][name] = {ceph.images.at(image), ceph.data[image]};
  });
}

void FakePool::remove_snapshot(const std::string& image, const std::string& name) {
  change([=](FakeCeph& ceph) { ceph.snapshots[image].erase(name); });
}

void FakePool::roll_back(const std::string& image, const std::string& name) {
  change([=](FakeCeph& ceph) {
    ceph.images[image] = ceph.snapshots.at(image).at(name).bytes;
    ceph.data[image] = ceph.snapshots.at(image).at(name).data;
  });
}

rbd::Clients FakePool::watchers(const std::string& image) {
  const auto lock = lock_to_read();
  rbd::Clients found = ceph_.watchers[image];
  for (const auto& weak : ceph_.clients) {
    const auto client = weak.lock();
    if (!client || ceph_.blocklist.contains(client->address) || !ceph_.images.contains(image))
      continue;
    for (const auto& [volume, opened] : client->images) {
      if (opened == image) found.insert(client->address);
    }
  }
  return found;
}

void FakePool::blocklist(const std::string& client) {
  if (ceph_.blocklist_fails) refuse(FailureKind::unreachable, "no monitor");
  change([=](FakeCeph& ceph) { ceph.blocklist.insert(client); });
  run_once(ceph_.after_blocklist);
}

rbd::Clients FakePool::blocklisted() {
  const auto lock = lock_to_read();
  return ceph_.blocklist;
}

}  // namespace cierzo::test
