#include "tests/simulation/cluster/storage/storage_run.hpp"

#include <fmt/core.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <utility>

#include "agent/proto/json.hpp"
#include "resources/os/error.hpp"
#include "resources/os/task_control.hpp"
#include "resources/storage/rbd/rbd_storage.hpp"
#include "tests/simulation/cluster/applied.hpp"
#include "tests/simulation/cluster/operator.hpp"
#include "tests/simulation/cluster/storage/volume_checker.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

constexpr int slots = 3, seats = 2;
constexpr Duration record_interval = 400ms;

InstanceName db_instance(int position) { return {"db-node-" + std::to_string(position)}; }

// What the administrator has declared.
struct Wanted {
  bool exists = false, second_image = false, second_volume = false;
  int count = slots;
  std::uint64_t volume_mib = 64;
  std::string storage_class{};
};

// The production driver on a host that can freeze just before a removal reads the pool.
class InterruptibleRbd final : public rbd::RbdStorage {
 public:
  using RbdStorage::RbdStorage;
  Outcome remove_ceph_disk(const InstanceName& name, const RemoveDisk& removal,
                           const RetentionReason& reason) override {
    const auto remove = [=, this] { return RbdStorage::remove_ceph_disk(name, removal, reason); };
    return holds(remove) ? Outcome{FailureKind::timeout, "the host is frozen"} : remove();
  }
  // Returns true if it has taken the call, to make it later.
  std::function<bool(std::function<Outcome()>)> holds;
};

class StorageWorld {
 public:
  explicit StorageWorld(const StorageRun& schedule)
      : schedule_(schedule), random_(schedule.seed * 2 + 1), cluster_(connect(schedule.cluster)) {}

  StorageRunEnd execute() {
    is_built_ = true;
    mount_classes();
    if (!cluster_.run_until([&] { return cluster_.leader().has_value(); }, lead_limit))
      fail("no leader");
    create();
    settle();
    for (unsigned i = 0; i < schedule_.operations && good(); ++i) {
      inject_fault();
      operate();
      pass(random_.between(1s, 12s));
    }
    settle();
    return {cluster_.checker().failures(), cluster_.events(), slowest_};
  }

 private:
  // Gives each host the production RBD driver, and lets hosts freeze while they change the pool.
  ClusterOptions connect(ClusterOptions options) {
    options.hypervisor.images["newer.qcow2"] = "2";
    if (schedule_.disk != cierzo::Disk::rbd) return options;
    options.hypervisor.open_pooled = [this](const RootDisk& disk) {
      auto client = ceph_.open(disk);
      if (faulty_ && random_.chance(0.3)) thaw_during_start(*client);
      return client;
    };
    options.make_pool_driver = [this](HostId host, StorageDriver& files) {
      test::CephConnection& connection = connections_[host];
      connection.release(false);
      connection.stalls = [this, host] { return freezes_now(host); };
      auto driver = std::make_unique<InterruptibleRbd>(
          CephConfig{{"10.0.0.1"}, "vms", "cierzo", "/keyring"},
          std::make_unique<test::FakePool>(ceph_, &connection), files,
          rbd::Environment{std::launch::deferred, [this] { return fmt::format("{:08x}", ++ids_); },
                           [this] { return is_built_ ? 1 + cluster_.now() / 1s : 0; }});
      driver->holds = [this, host](std::function<Outcome()> removal) {
        if (!may_freeze_ || faulty_ || !random_.chance(0.6)) return false;
        writes_until_freeze_ = random_.chance(0.4) ? 1 + random_.below(2) : 0;
        if (writes_until_freeze_ > 0) return false;
        held_removal_ = std::move(removal);
        freeze(host, 0ms);
        return true;
      };
      return driver;
    };
    return options;
  }

  void finish_held_work() {
    if (faulty_) connections_[*faulty_].release(true);
    if (const auto removal = std::exchange(held_removal_, nullptr)) (void)removal();
  }
  // The worst moment for late work: another host has prepared disks, but has not claimed them yet.
  void thaw_during_start(const test::FakeCeph::Client& client) {
    if (!is_current(client.images.at(""))) return;  // This start is the one that is held.
    finish_held_work();
    repair_at_ = cluster_.now();
    if (!is_current(client.images.at(""))) fail("a late command took the disks of a starting VM");
  }
  bool is_current(const std::string& image) {
    return std::ranges::any_of(
        rbd::read_index(ceph_.metadata["cierzo.index"]).disks,
        [&](auto& entry) { return images_of(entry.second).contains(image); });
  }

  bool freezes_now(HostId host) {
    if (faulty_ || writes_until_freeze_ == 0 || --writes_until_freeze_ > 0) return false;
    freeze(host, 0ms);
    return true;
  }
  void freeze(HostId host, Duration after) {
    cluster_.plan_fault({after, fault::FreezeHost{host}});
    note_fault(host, after + random_.between(3s, 50s));
  }
  void note_fault(HostId host, Duration length) {
    faulty_ = host;
    repair_at_ = cluster_.now() + length;
  }
  void mount_classes() {
    if (schedule_.disk != cierzo::Disk::local) return;
    for (std::uint32_t id = 1; id <= cluster_.hosts(); ++id)
      cluster_.provider({id}).disks().mounted = {{"", true}, {"hdd", true}};
  }

  void repair() {
    mount_classes();
    finish_held_work();
    faulty_.reset();
    cluster_.heal();
  }

  // At most one host is faulty at a time, so the cluster keeps its quorum.
  void inject_fault() {
    may_freeze_ = true;
    if (faulty_) return;
    const HostId host = someone();
    switch (random_.below(10)) {
      case 0:
        cluster_.inject(fault::PowerCut{host});
        return note_fault(host, random_.between(2s, 30s));
      case 1:
        cluster_.inject(fault::Isolate{host});
        return note_fault(host, random_.between(2s, 30s));
      case 2:
        return freeze(host, random_.between(0s, 3s));
      case 3:
        return cluster_.inject(fault::RestartAgent{host, random_.between(100ms, 1s)});
      case 4:
        return cluster_.inject(fault::CrashGuest{some_instance()});
      case 5:
        writes_until_freeze_ = 1 + random_.below(5);
        return;
      case 6:
        if (schedule_.disk != cierzo::Disk::local) return;
        cluster_.provider(host).disks().mounted[wanted_.storage_class] = false;
        return note_fault(host, random_.between(5s, 30s));
      default:
        return;
    }
  }

  void operate() {
    if (!wanted_.exists) return create();
    // A VM that leaves and comes back soon meets the commands that removed its disks.
    if (wanted_.count < slots && random_.chance(0.6)) return scale(slots);
    if (schedule_.disk == cierzo::Disk::local && random_.chance(0.2)) {
      wanted_.storage_class = wanted_.storage_class.empty() ? "hdd" : "";
      return apply();
    }
    switch (random_.below(12)) {
      case 0:
        wanted_.second_image = !wanted_.second_image;
        return apply();
      case 1:
        wanted_.volume_mib *= 2;
        return apply();
      case 2:
        wanted_.second_volume = !wanted_.second_volume;
        return apply();
      case 3:
        return remove();
      case 4:
        return back_up_and_restore();
      case 5:
        return use_lab();
      case 6:
      case 7:
        return drill();
      default:
        scale(1 + static_cast<int>(random_.below(slots - 1)));
        if (random_.chance(0.2)) {
          pass(random_.between(1s, 12s));
          remove();
        }
    }
  }

  void apply() {
    const std::string volume = fmt::format("data: {{size: {}M, mount: /a}}", wanted_.volume_mib);
    apply(fmt::format(
        "plain:\n  db:\n    ensure: running\n    disk_mode: {}\n    vm_mem: 1 GiB\n"
        "    storage_class: {}\n"
        "    node: {{ips: 10.6.0.11-10.6.0.{}, image: {}, volumes: {{{}{}}}}}\n",
        storage_traits(schedule_.disk).name, print_class(wanted_.storage_class), 10 + slots,
        image(), volume, wanted_.second_volume ? ", logs: {size: 64M, mount: /b}" : ""));
  }
  // The checkers of root disks are bypassed, because images change and volumes have the data.
  void apply(const std::string& manifest) {
    const Applied& asked = applied(manifest);
    for (const std::string& error : asked.errors) fail("manifest: " + error);
    for (const auto& [resource, names] : asked.declared) cluster_.promises().undeclared(names);
    auto request = std::get<api::ApplyRequest>(api::from_json<api::ApplyRequest>(asked.body));
    request.set_new_disks(true);  // The consent to removing a volume.
    ask("POST", "/v1/apply", api::to_json(request));
  }
  void create() {
    wanted_ = {.exists = true};
    apply();
  }
  void scale(int count) {
    api::ScaleRequest request;
    (*request.mutable_roles())["node"] = wanted_.count = count;
    request.set_confirm(true);
    ask("POST", "/v1/resources/db/scale", api::to_json(request));
  }
  // An undeleted resource must have its data, and a new one of the same name must start empty.
  void remove() {
    ask("DELETE", "/v1/resources/db", "");
    if (!std::exchange(has_deletion_, true) && random_.chance(0.6)) {
      pass(random_.between(0s, 12s));
      inject_fault();
      has_deletion_ = false;
      return ask("POST", "/v1/resources/db/undelete", "");
    }
    wanted_.exists = false;
    wait_until("db is not deleted", [&] {
      const auto leader = cluster_.leader();
      if (!leader || !cluster_.agent(*leader)->leader()) return false;
      const ClusterState& state = cluster_.agent(*leader)->leader()->cluster();
      return std::ranges::none_of(state.desired, [](const DesiredResource& desired) {
        return desired.resource->name.value == "db";
      });
    });
    // A deletion does not wait for a lost host, and an instance is identified by its name alone.
    // The host must therefore be back and clean before that name is used again.
    if (schedule_.disk == cierzo::Disk::local) settle();
    for (int position = 1; position <= slots; ++position)
      volumes_.expect_next(db_instance(position), {});
  }

  // Restores the volume of a running VM to an earlier state, with a fault in the meantime.
  void back_up_and_restore() {
    settle();
    if (!good()) return;
    Instance instance;
    instance.name = db_instance(1);
    instance.image = image();
    const Records backup = volumes_.records(instance.name);
    pass(random_.between(1s, 3s));
    api::DiskRequest request;
    request.set_instance(instance.name.value);
    request.set_id(fmt::format("{:08x}", ++ids_));
    const std::string file = std::filesystem::temp_directory_path() /
                             ("cierzo-simulated-backup-" + std::to_string(getpid()));
    std::ofstream out(file);
    for (const std::uint64_t record : backup) out << record << ' ';
    out.close();
    const Outcome adopted = guarded([&] {
      TaskControl control;
      cluster_.provider(cluster_.host_of_vm(instance.name).value())
          .driver_of(schedule_.disk)
          .adopt(instance, request.id(), {{{VolumeChecker::volume, file}}, {}, {}}, "a backup", {},
                 control);
    });
    std::filesystem::remove(file);
    if (!adopted.ok()) return fail("the backup is not adopted: " + adopted.text);
    pass(35s);  // Until the hosts have reported it.
    volumes_.expect_next(instance.name, backup);
    if (random_.chance(0.4)) writes_until_freeze_ = 1 + random_.below(3);
    ask("POST", "/v1/disks/restore", api::to_json(request));
    inject_fault();
    // The leader gives up a restore whose host is lost, and the VM continues on its own disk.
    const bool may_be_given_up = faulty_ || writes_until_freeze_ > 0;
    pass(random_.between(1s, 12s));
    settle(may_be_given_up);
  }

  // Kills a VM, with a fault in the meantime. The next operation may meet the drill too.
  void drill() {
    settle();
    if (!good()) return;
    Operator administrator(cluster_);
    const bool has_begun = administrator.drill("db", db_instance(1));
    if (has_begun != (schedule_.disk == cierzo::Disk::rbd))
      fail(has_begun ? "a local disk is drilled" : "no drill: " + administrator.refusal());
    cluster_.run_for(random_.between(0ms, 3 * schedule_.cluster.hypervisor_call.max));
    inject_fault();
  }

  // Creates a lab, or else resets a seat, which must lose what was written to its disk.
  void use_lab() {
    if (!std::exchange(has_lab_, true)) {
      return apply(fmt::format(
          "lab:\n  class:\n    ensure: running\n    ips: 10.8.0.10-10.8.0.99\n"
          "    image: mini.qcow2\n    seats: {}\n    vm_mem: 1 GiB\n    disk_mode: {}\n",
          seats, storage_traits(schedule_.disk).name));
    }
    settle();
    if (!good()) return;
    const InstanceName seat = *lab_instances().begin();
    root_records(seat).push_back(1);
    api::ReimageRequest request;
    request.add_seats(seat.value.substr(seat.value.rfind('-') + 1));
    ask("POST", "/v1/resources/class/reimage", api::to_json(request));
    inject_fault();
    pass(random_.between(1s, 12s));
    settle();
    if (good() && !root_records(seat).empty()) fail(seat.value + " has its disk after a reset");
  }
  std::set<InstanceName> lab_instances() const {
    std::set<InstanceName> names;
    for (int seat = 1; has_lab_ && seat <= seats; ++seat)
      names.insert({"class-vm-student" + std::to_string(seat)});
    return names;
  }
  Records& root_records(const InstanceName& name) {
    FakeProvider& host = cluster_.provider(cluster_.host_of_vm(name).value());
    const auto client =
        std::static_pointer_cast<test::FakeCeph::Client>(host.vms().at(name).pool_client);
    return client ? ceph_.data[client->images.at("")] : host.disks().overlays.at(name).data;
  }

  // Ends all faults. Every declared VM must then run, and be able to write.
  void settle(bool restore_may_be_given_up = false) {
    may_freeze_ = false;
    writes_until_freeze_ = 0;
    pass(3s);  // A fault that is planned begins.
    repair();
    std::set<InstanceName> running = lab_instances();
    const int count = wanted_.exists ? wanted_.count : 0;
    for (int position = 1; position <= count; ++position) running.insert(db_instance(position));
    const auto open = [&] { return cluster_.difference(running, {}) + cluster_.open_work(); };
    const Time healed = cluster_.now();
    // Hosts report what a late command has done only with their next polls.
    for (int quiet = 0; quiet < 10 && good(); quiet = open().empty() ? quiet + 1 : 0) {
      if (cluster_.now() > healed + converge_limit) return fail("not converged: " + open());
      pass(1s);
    }
    slowest_ = std::max(slowest_, cluster_.now() - healed);
    for (int position = 1; position <= count && good(); ++position) {
      const InstanceName name = db_instance(position);
      const std::size_t before = volumes_.records(name).size();
      volumes_.check(cluster_.host_of_vm(name).value());
      if (volumes_.records(name).size() == before) fail(name.value + " runs, but cannot write");
      if (volumes_.take_pending(name) && !restore_may_be_given_up)
        fail(name.value + " has data that it should have given up");
      if (volumes_.size(name) < wanted_.volume_mib << 20) fail(name.value + " has not grown");
      require_volume_is_current(name);
      const auto* disk =
          find_value(cluster_.provider(*cluster_.host_of_vm(name)).disks().overlays, name);
      if (disk && disk->use.storage_class != wanted_.storage_class)
        fail(name.value + " is in the wrong storage class");
    }
  }
  // A volume that the index lists as retained would expire under its VM.
  void require_volume_is_current(const InstanceName& name) {
    if (schedule_.disk != cierzo::Disk::rbd) return;
    const auto client = std::static_pointer_cast<test::FakeCeph::Client>(
        cluster_.hypervisor(*cluster_.host_of_vm(name)).vms().at(name).pool_client);
    if (!is_current(client->images.at(VolumeChecker::volume)))
      fail(name.value + " runs on a volume that the pool does not list as its own");
  }

  void pass(Duration length) {
    for (const Time end = cluster_.now() + length; cluster_.now() < end && good();) {
      cluster_.run_for(record_interval);
      if (faulty_ && cluster_.now() >= repair_at_) repair();
      for (std::uint32_t id = 1; id <= cluster_.hosts(); ++id) {
        if (!cluster_.is_frozen({id})) volumes_.check({id});
      }
    }
  }
  void wait_until(const std::string& otherwise, const std::function<bool()>& condition) {
    for (const Time end = cluster_.now() + converge_limit; good() && !condition();) {
      if (cluster_.now() > end) return fail(otherwise + ": " + cluster_.open_work());
      pass(record_interval);
    }
  }
  // Repeats the request until a leader has stored it. One that got no answer could take effect
  // after a later request, so each attempt is awaited for as long as its host is alive.
  void ask(const std::string& method, const std::string& target, const std::string& body) {
    cluster_.trace("-- " + method + " " + target);
    std::string last;
    for (const Time end = cluster_.now() + converge_limit; good(); pass(record_interval)) {
      if (cluster_.now() > end) return fail(method + " " + target + " is refused: " + last);
      const auto leader = cluster_.leader();
      if (!leader || leader == faulty_) continue;
      const auto reply = cluster_.request(*leader, method, target, body);
      const Time give_up = cluster_.now() + 60s;
      while (!*reply && cluster_.now() < give_up && good()) pass(record_interval);
      if (!*reply) continue;
      if ((**reply).status == 200 || ((**reply).status == 404 && method == "DELETE")) return;
      last = (**reply).body;
    }
  }

  [[nodiscard]] bool good() { return cluster_.checker().failures().empty(); }
  void fail(const std::string& what) { cluster_.checker().fail(cluster_.now(), what); }
  [[nodiscard]] std::string image() const {
    return wanted_.second_image ? "newer.qcow2" : "mini.qcow2";
  }
  HostId someone() { return {static_cast<std::uint32_t>(1 + random_.below(cluster_.hosts()))}; }
  InstanceName some_instance() { return db_instance(1 + static_cast<int>(random_.below(slots))); }

  const StorageRun& schedule_;
  Random random_;
  test::FakeCeph ceph_;
  std::map<HostId, test::CephConnection> connections_;
  std::uint64_t ids_ = 0;
  std::uint64_t writes_until_freeze_ = 0;  // The host that makes this write freezes. 0: none does.
  bool is_built_ = false, may_freeze_ = false, has_lab_ = false, has_deletion_ = false;
  std::optional<HostId> faulty_;
  std::function<Outcome()> held_removal_;  // On that host.
  Time repair_at_{};
  Wanted wanted_;
  Duration slowest_{};
  Simulator cluster_;  // Its hosts use the members above.
  VolumeChecker volumes_{cluster_, ceph_};
};

}  // namespace

StorageRun storage_run_of(std::uint64_t seed) {
  Random random(seed * 2);
  StorageRun schedule;
  schedule.seed = schedule.cluster.seed = seed;
  schedule.disk = random.chance(0.7) ? cierzo::Disk::rbd : cierzo::Disk::local;
  schedule.operations = static_cast<unsigned>(4 + random.below(5));
  schedule.cluster.hypervisor.boot = random.between(500ms, 2s);
  schedule.cluster.hypervisor_call.max = random.between(50ms, 300ms);
  return schedule;
}

std::string to_string(const StorageRun& schedule) {
  return fmt::format("seed {}: {} operations with disk_mode: {}", schedule.seed,
                     schedule.operations, storage_traits(schedule.disk).name);
}

StorageRunEnd run(const StorageRun& schedule) { return StorageWorld(schedule).execute(); }

}  // namespace cierzo::simulation
