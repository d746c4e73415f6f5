#include "tests/simulation/cluster/collisions/commands.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "agent/leader/jobs/coordinator.hpp"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"

namespace cierzo::simulation {
namespace admin {
namespace {

using Requests = std::vector<AdminRequest>;

// ---- What the administrators see

const DesiredResource* declared(const Scene& scene) {
  return scene.leader.desired().find({scene.resource});
}

bool chance(const Scene& scene, double probability) {
  return scene.cluster.random.chance(probability);
}

template <class Range>
auto pick(const Scene& scene, const Range& all) {
  return *std::next(std::begin(all),
                    static_cast<std::ptrdiff_t>(scene.cluster.random.below(std::size(all))));
}

std::string some_instance(const Scene& scene) {
  const DesiredResource* resource = declared(scene);
  return resource != nullptr ? pick(scene, resource->instances).name.value
                             : scene.resource + "-vm-1";
}

std::string instance_or_all(const Scene& scene) {
  return chance(scene, 0.25) ? some_instance(scene) : "";
}

std::string some_worker(const Scene& scene) {
  const auto which = scene.cluster.random.below(collision_hosts - collision_voters);
  return node_name({collision_voters + 1 + static_cast<std::uint32_t>(which)});
}

std::string new_id(const Scene& scene) { return std::to_string(scene.cluster.random.next()); }

// Returns one of the instance's retained disks, or null.
const FakeDisks::Retained* some_retained_disk(const Scene& scene, const std::string& instance) {
  std::vector<const FakeDisks::Retained*> found;
  for (std::uint32_t id = 1; id <= collision_hosts; ++id) {
    for (const FakeDisks::Retained& disk : scene.cluster.provider({id}).disks().retained) {
      if (disk.listed.instance.value == instance) found.push_back(&disk);
    }
  }
  return found.empty() ? nullptr : pick(scene, found);
}

// ---- Manifests

struct Manifest {
  std::string name, role = "vm", image = "mini.qcow2", more{};
  std::vector<std::string> addresses{};
  std::uint64_t memory_kib = 1 << 20;
  bool is_replicated = false, is_lab = false;

  [[nodiscard]] std::string text() const {
    const std::string common =
        fmt::format("    ensure: running\n    vm_mem: {} MiB\n    disk_mode: {}\n{}",
                    memory_kib / 1024, is_replicated ? "replicated" : "local", more);
    if (is_lab) {
      return fmt::format(
          "lab:\n  {}:\n{}    ips: 10.8.0.10-10.8.0.99\n    image: {}\n"
          "    roster: [ben, carl]\n",
          name, common, image);
    }
    return fmt::format("generic:\n  {}:\n{}    {}: {{ips: [{}], image: {}, stateful: true}}\n",
                       name, common, role, manifests::join(addresses, ", "), image);
  }
};

// Returns the manifest of the resource as it is stored, or else its first one.
Manifest manifest_of(const Scene& scene) {
  Manifest made{.name = scene.resource, .is_lab = scene.resource == "class"};
  const DesiredResource* stored = declared(scene);
  if (stored == nullptr) {
    made.addresses =
        scene.resource.starts_with("pair")
            ? std::vector<std::string>{"10.2.0.1", "10.2.0.2"}
            : std::vector<std::string>{scene.resource.starts_with("db") ? "10.1.0.1" : "10.3.0.1"};
    made.is_replicated = chance(scene, 0.5);
    return made;
  }
  const Instance& first = stored->instances.front();
  made.is_lab = stored->resource->type == "lab";
  made.role = first.roles.front().value;
  made.image = first.image;
  made.memory_kib = first.memory_kib;
  made.is_replicated = first.disk == cierzo::Disk::replicated;
  for (const Slot& slot : stored->resource->role(first.roles.front()).slots)
    made.addresses.push_back(slot.address);
  return made;
}

// ---- Requests

AdminRequest post(const std::string& target, const std::string& body = {}) {
  return {.method = "POST", .target = target, .body = body};
}

AdminRequest post_to(const Scene& scene, const std::string& action, const std::string& body = {}) {
  return post("/v1/resources/" + scene.resource + "/" + action, body);
}

AdminRequest apply(const Manifest& manifest, bool gives_up_disks = false) {
  auto request =
      std::get<api::ApplyRequest>(api::from_json<api::ApplyRequest>(applied(manifest.text()).body));
  request.set_new_disks(gives_up_disks);
  request.set_allow_restart(true);
  return post("/v1/apply", api::to_json(request));
}

AdminRequest remove(const Scene& scene, bool purges) {
  return {.method = "DELETE",
          .target = "/v1/resources/" + scene.resource + (purges ? "?purge=true" : "")};
}

AdminRequest ask_backups(const Scene& scene, const std::string& action,
                         const std::string& more = {}) {
  return post("/v1/backups" + action,
              fmt::format(R"({{"resource":"{}","repository":"nas","request_id":"{}"{}}})",
                          scene.resource, new_id(scene), more));
}

AdminRequest restore(const Scene& scene) {
  return ask_backups(scene, "/restore", fmt::format(R"(,"instance":"{}")", instance_or_all(scene)));
}

AdminRequest roll_back(const Scene& scene) {
  return post_to(scene, "snapshots/rollback",
                 fmt::format(R"({{"name":"{}","no_undo":{},"instance":"{}"}})",
                             chance(scene, 0.8) ? "first" : "second", chance(scene, 0.5),
                             instance_or_all(scene)));
}

Requests control_vm(const Scene& scene, const std::string& action, const std::string& more = {}) {
  return {post("/v1/instances/" + some_instance(scene) + "/" + action,
               fmt::format(R"({{"request_id":"{}"{}}})", new_id(scene), more))};
}

// The instance may get any content, because the command gives its data up.
Requests give_up_disk(const Scene& scene, const std::string& action, const std::string& more = {}) {
  const std::string instance = some_instance(scene);
  AdminRequest request =
      post("/v1/disks/" + action, fmt::format(R"({{"instance":"{}"{}}})", instance, more));
  // Both commands are refused while the VM runs on its disk.
  request.announce = [scene, instance] {
    if (!scene.cluster.host_of_vm({instance})) scene.model.allow({instance}, std::nullopt);
  };
  return {request};
}

Requests apply_unchanged(const Scene& scene) {
  AdminRequest request = apply(manifest_of(scene));
  if (const DesiredResource* stored = declared(scene))
    request.keeps_revision = stored->resource->revision;
  return {request};
}

Requests declare_again(const Scene& scene) {
  Manifest manifest = manifest_of(scene);
  if (chance(scene, 0.5)) manifest.role = manifest.role == "vm" ? "data" : "vm";
  return {remove(scene, chance(scene, 0.3)), apply(manifest)};
}

// Another resource takes the address that the first VM leaves.
Requests hand_address_over(const Scene& scene) {
  Manifest moved = manifest_of(scene);
  const Manifest heir{.name = "heir", .addresses = {moved.addresses.front()}};
  moved.addresses.front() = fmt::format("10.4.0.{}", 1 + scene.cluster.random.below(200));
  return {apply(moved), apply(heir)};
}

Requests rename(const Scene& scene) {
  Manifest manifest = manifest_of(scene);
  manifest.more = "    renamed_from: " + manifest.name + "\n";
  manifest.name += "x";
  return {apply(manifest)};
}

Requests change_image(const Scene& scene) {
  Manifest manifest = manifest_of(scene);
  manifest.image = manifest.image == "mini.qcow2" ? "other.qcow2" : "mini.qcow2";
  return {apply(manifest, true)};
}

Requests change_disk_mode(const Scene& scene) {
  Manifest manifest = manifest_of(scene);
  manifest.is_replicated = !manifest.is_replicated;
  return {apply(manifest)};
}

Requests put_manifest(const Scene& scene) {
  Manifest manifest = manifest_of(scene);
  manifest.memory_kib = manifest.memory_kib == 1 << 20 ? 1 << 19 : 1 << 20;
  api::ManifestRequest request;
  request.set_manifest(manifest.text());
  return {{.method = "PUT",
           .target = "/v1/manifests/" + scene.resource + "?allow_restart=true&confirm=true",
           .body = api::to_json(request)}};
}

Requests rehearse(const Scene& scene) {
  Manifest manifest = manifest_of(scene);
  manifest.memory_kib = 1 << 19;
  return {post_to(scene, "rehearse", R"({"declared":)" + apply(manifest).body + "}")};
}

Requests restore_disk(const Scene& scene) {
  const std::string instance = some_instance(scene);
  const FakeDisks::Retained* disk = some_retained_disk(scene, instance);
  if (disk == nullptr) return {};
  AdminRequest request = post("/v1/disks/restore", fmt::format(R"({{"instance":"{}","id":"{}"}})",
                                                               instance, disk->listed.id));
  request.announce = [scene, instance, data = disk->overlay.data] {
    scene.model.allow({instance}, data);
  };
  return {request};
}

Requests purge_disk(const Scene& scene) {
  const std::string instance = some_instance(scene);
  const FakeDisks::Retained* disk = some_retained_disk(scene, instance);
  // The last disk of a deleted VM is left alone, so that every undelete must be whole.
  if (disk == nullptr || !scene.cluster.host_of_vm({instance})) return {};
  return {{.method = "DELETE", .target = "/v1/disks/" + disk->listed.id + "?instance=" + instance}};
}

Requests reimage(const Scene& scene) {
  AdminRequest request = post_to(scene, "reimage", R"({"seats":["ben"]})");
  const DesiredResource* lab = declared(scene);
  const Instance* vm = lab != nullptr ? find_by(lab->instances, &Instance::seat, "ben") : nullptr;
  if (vm != nullptr)
    request.announce = [scene, name = vm->name] { scene.model.allow(name, DiskData{}); };
  return {request};
}

Requests cancel_job(const Scene& scene) {
  std::vector<std::string> open;
  for (const auto& [id, job] : scene.leader.jobs().records()) {
    if (!has_ended(job.state())) open.push_back(id);
  }
  return open.empty() ? Requests{} : Requests{post("/v1/jobs/" + pick(scene, open) + "/cancel")};
}

Requests with_worker(const Scene& scene, const std::string& target, const std::string& more = {}) {
  return {post(target, fmt::format(R"({{"host":"{}"{}}})", some_worker(scene), more))};
}

Requests restore_backup(const Scene& scene) { return {restore(scene)}; }

Requests stop_and_restore(const Scene& scene) { return {post_to(scene, "stop"), restore(scene)}; }

Requests restore_after_disaster(const Scene& scene) {
  return {remove(scene, true), ask_backups(scene, "/restore")};
}

Requests restore_copy(const Scene& scene) {
  return {ask_backups(scene, "/restore", R"(,"name":"copy","first_address":"10.5.0.1")")};
}

Requests back_up(const Scene& scene) { return {ask_backups(scene, "")}; }

Requests verify(const Scene& scene) { return {ask_backups(scene, "/verify")}; }

Requests prune(const Scene& scene) { return {ask_backups(scene, "/prune")}; }

Requests extract(const Scene& scene) {
  return {ask_backups(scene, "/extract", R"(,"path":"/etc","host":"node4")")};
}

Requests delete_backup(const Scene& scene) {
  return {{"DELETE", "/v1/backups/0000abcd?repository=nas&resource=" + scene.resource +
                         "&request_id=" + new_id(scene)}};
}

Requests add_nas(const Scene& scene) { return {add_repository(scene, "nas")}; }

Requests remove_repository(const Scene& /*scene*/) {
  return {{"DELETE", "/v1/backups/repositories/nas"}};
}

Requests take_snapshot(const Scene& scene) {
  return {post_to(scene, "snapshots", R"({"name":"second"})")};
}

Requests roll_back_snapshot(const Scene& scene) { return {roll_back(scene)}; }

Requests stop_and_roll_back(const Scene& scene) {
  return {post_to(scene, "stop"), roll_back(scene)};
}

Requests delete_snapshot(const Scene& scene) {
  return {{"DELETE", "/v1/resources/" + scene.resource + "/snapshots/first"}};
}

Requests clone_resource(const Scene& scene) {
  return {post_to(scene, "clone",
                  fmt::format(R"({{"name":"copy","first_address":"10.5.0.1","snapshot":"{}"}})",
                              chance(scene, 0.3) ? "first" : ""))};
}

Requests drill(const Scene& scene) {
  return {post_to(scene, "drill", R"({"request_id":")" + new_id(scene) + R"("})")};
}

Requests change_setting(const Scene& scene) {
  return {post_to(scene, "settings?allow_restart=true", R"({"values":{"vm_mem":"768 MiB"}})")};
}

Requests create_vm(const Scene& scene) {
  return {
      post("/v1/instances",
           fmt::format(R"({{"name":"solo","image":"mini.qcow2","guest_setup":"agent","ip":"{}"}})",
                       manifest_of(scene).addresses.front()))};
}

Requests delete_resource(const Scene& scene) { return {remove(scene, chance(scene, 0.3))}; }

Requests delete_and_undelete(const Scene& scene) {
  return {remove(scene, false), post_to(scene, "undelete", "{}")};
}

Requests stop_resource(const Scene& scene) { return {post_to(scene, "stop")}; }

Requests start_resource(const Scene& scene) { return {post_to(scene, "start")}; }

Requests scale(const Scene& scene) {
  return {post_to(scene, "scale",
                  fmt::format(R"({{"roles":{{"{}":{}}},"confirm":true}})", manifest_of(scene).role,
                              chance(scene, 0.5) ? 1 : 2))};
}

Requests retry(const Scene& scene) { return {post_to(scene, "retry", "{}")}; }

Requests start_vm(const Scene& scene) { return control_vm(scene, "start"); }

Requests stop_vm(const Scene& scene) {
  return control_vm(scene, "stop", chance(scene, 0.5) ? R"(,"force":true)" : "");
}

Requests restart_vm(const Scene& scene) { return control_vm(scene, "restart"); }

Requests reset_vm(const Scene& scene) { return control_vm(scene, "reset"); }

Requests migrate_vm(const Scene& scene) {
  return control_vm(scene, "migrate", R"(,"leave_snapshots":true)");
}

Requests abandon_disk(const Scene& scene) { return give_up_disk(scene, "abandon"); }

Requests promote(const Scene& scene) { return give_up_disk(scene, "promote"); }

Requests scrub(const Scene& scene) {
  return {post("/v1/disks/scrub", R"({"instance":")" + some_instance(scene) + R"("})")};
}

Requests delete_image(const Scene& /*scene*/) { return {{"DELETE", "/v1/images/mini.qcow2"}}; }

Requests drain(const Scene& scene) { return with_worker(scene, "/v1/hosts/drain"); }

Requests shut_host_down(const Scene& scene) {
  return with_worker(scene, "/v1/hosts/handover", R"(,"migration_seconds":10)");
}

Requests begin_maintenance(const Scene& scene) {
  return {post("/v1/maintenance", fmt::format(R"({{"on":true,"host":"{}"}})",
                                              chance(scene, 0.5) ? some_worker(scene) : ""))};
}

Requests shut_cluster_down(const Scene& /*scene*/) { return {post("/v1/cluster/shutdown")}; }

Requests upgrade_host(const Scene& scene) {
  return {post("/v1/hosts/upgrade", R"({"reboot":"never","leave_snapshots":true,"hosts":[")" +
                                        some_worker(scene) + R"("]})")};
}

Requests rebalance(const Scene& /*scene*/) { return {post("/v1/rebalance", R"({"begin":true})")}; }

Requests hand_leadership_over(const Scene& /*scene*/) {
  return {post("/v1/leader/handover", "{}")};
}

Requests change_zone(const Scene& scene) {
  return {
      post("/v1/hosts/change", fmt::format(R"({{"action":"set","name":"{}","zone":"{}"}})",
                                           some_worker(scene), chance(scene, 0.5) ? "a" : "b"))};
}

Requests confirm_host_online(const Scene& scene) {
  return {post("/v1/hosts/confirm-lost", R"({"hosts":[")" + some_worker(scene) + R"("]})")};
}

Requests limit_starts(const Scene& /*scene*/) {
  return {post("/v1/cluster/settings", R"({"settings":{"recovery.max_concurrent_starts":"1"}})")};
}

Requests raise_format_level(const Scene& /*scene*/) { return {post("/v1/cluster/upgrade")}; }

constexpr auto commands = std::to_array<AdminCommand>({
    {"POST /v1/backups/restore", "restore", 6, restore_backup, true},
    {"POST /v1/backups/restore", "stop and restore", 3, stop_and_restore, true},
    {"POST /v1/backups/restore", "restore after a disaster", 2, restore_after_disaster, true},
    {"POST /v1/backups/restore", "restore a copy", 1, restore_copy, true},
    {"POST /v1/backups", "back up", 3, back_up, true},
    {"POST /v1/backups/verify", "verify", 1, verify, true},
    {"POST /v1/backups/prune", "prune", 1, prune, true},
    {"POST /v1/backups/extract", "extract", 1, extract},
    {"DELETE /v1/backups/{id}", "delete a backup", 1, delete_backup},
    {"POST /v1/backups/repositories", "add a repository", 1, add_nas},
    {"DELETE /v1/backups/repositories/{repository}", "remove the repository", 1, remove_repository},
    {"POST /v1/resources/{resource}/snapshots", "snapshot", 2, take_snapshot, true},
    {"POST /v1/resources/{resource}/snapshots/rollback", "roll back", 3, roll_back_snapshot, true},
    {"POST /v1/resources/{resource}/snapshots/rollback", "stop and roll back", 1,
     stop_and_roll_back, true},
    {"DELETE /v1/resources/{resource}/snapshots/{name}", "delete a snapshot", 1, delete_snapshot},
    {"POST /v1/resources/{resource}/clone", "clone", 3, clone_resource, true},
    {"POST /v1/resources/{resource}/rehearse", "rehearse", 1, rehearse, true},
    {"POST /v1/resources/{resource}/drill", "drill", 1, drill, true},
    {"POST /v1/jobs/{job}/cancel", "cancel", 4, cancel_job},
    {"POST /v1/apply", "apply unchanged", 8, apply_unchanged},
    {"POST /v1/apply", "delete and declare again", 5, declare_again},
    {"POST /v1/apply", "hand an address over", 2, hand_address_over},
    {"POST /v1/apply", "rename", 2, rename},
    {"POST /v1/apply", "change the image", 1, change_image},
    {"POST /v1/apply", "change the disk mode", 1, change_disk_mode},
    {"PUT /v1/manifests/{resource}", "edit the manifest", 1, put_manifest},
    {"POST /v1/resources/{resource}/settings", "set", 1, change_setting},
    {"POST /v1/instances", "create a VM", 1, create_vm},
    {"DELETE /v1/resources/{resource}", "delete", 2, delete_resource},
    {"POST /v1/resources/{resource}/undelete", "delete and undelete", 2, delete_and_undelete},
    {"POST /v1/resources/{resource}/stop", "stop", 2, stop_resource},
    {"POST /v1/resources/{resource}/start", "start", 3, start_resource},
    {"POST /v1/resources/{resource}/scale", "scale", 2, scale},
    {"POST /v1/resources/{resource}/retry", "retry", 1, retry},
    {"POST /v1/resources/{resource}/reimage", "reimage", 2, reimage},
    {"POST /v1/instances/{instance}/start", "start a VM", 2, start_vm},
    {"POST /v1/instances/{instance}/stop", "stop a VM", 2, stop_vm},
    {"POST /v1/instances/{instance}/restart", "restart a VM", 2, restart_vm, true},
    {"POST /v1/instances/{instance}/reset", "reset a VM", 1, reset_vm},
    {"POST /v1/instances/{instance}/migrate", "migrate a VM", 2, migrate_vm, true},
    {"POST /v1/disks/restore", "restore a disk", 3, restore_disk},
    {"POST /v1/disks/abandon", "abandon a disk", 1, abandon_disk},
    {"POST /v1/disks/promote", "promote", 1, promote},
    {"POST /v1/disks/scrub", "scrub", 1, scrub},
    {"DELETE /v1/disks/{id}", "purge a disk", 2, purge_disk},
    {"DELETE /v1/images/{image}", "delete the image", 1, delete_image},
    {"POST /v1/hosts/drain", "drain", 2, drain},
    {"POST /v1/hosts/handover", "shut a host down", 1, shut_host_down},
    {"POST /v1/maintenance", "begin a maintenance", 1, begin_maintenance},
    {"POST /v1/cluster/shutdown", "shut the cluster down", 1, shut_cluster_down},
    {"POST /v1/hosts/upgrade", "upgrade a host", 1, upgrade_host, true},
    {"POST /v1/rebalance", "rebalance", 1, rebalance},
    {"POST /v1/leader/handover", "hand the leadership over", 1, hand_leadership_over},
    {"POST /v1/hosts/change", "change a zone", 1, change_zone},
    {"POST /v1/hosts/confirm-lost", "confirm a host that is online", 1, confirm_host_online},
    {"POST /v1/cluster/settings", "limit the starts", 1, limit_starts},
    {"POST /v1/cluster/upgrade", "raise the format level", 1, raise_format_level},
});

}  // namespace
}  // namespace admin

std::span<const AdminCommand> admin_commands() { return admin::commands; }

const std::map<std::string_view, std::string_view>& harmless_routes() {
  constexpr std::string_view in_guest = "it acts inside a guest, as a client does";
  constexpr std::string_view own_vm = "its job works only on a new image or on a VM of its own";
  constexpr std::string_view access = "it changes who may connect, and no resource";
  constexpr std::string_view unused = "a change that a declared VM would notice is refused";
  constexpr std::string_view mail = "it changes only who is told about problems";
  static const std::map<std::string_view, std::string_view> routes{
      {"POST /v1/cluster/recover", "it needs a loss of quorum, so the run itself plays it"},
      {"POST /v1/instances/{instance}/exec", in_guest},
      {"POST /v1/instances/{instance}/console", in_guest},
      {"POST /v1/images", own_vm},
      {"POST /v1/images/import", own_vm},
      {"POST /v1/images/build", own_vm},
      {"POST /v1/selftest", own_vm},
      {"POST /v1/host/reload-key", access},
      {"POST /v1/cluster/invitations", access},
      {"DELETE /v1/cluster/invitations", access},
      {"POST /v1/cluster/join", "it adds a host without VMs"},
      {"POST /v1/tokens", access},
      {"DELETE /v1/tokens/{name}", access},
      {"POST /v1/clouds", "no job works on a cloud instance, and no stateful VM runs there"},
      {"DELETE /v1/clouds/{cloud}", unused},
      {"PUT /v1/networks/{network}", "it changes no disk, and no address of a VM"},
      {"DELETE /v1/networks/{network}", unused},
      {"POST /v1/notifications", mail},
      {"DELETE /v1/notifications/{target}", mail},
  };
  return routes;
}

std::span<const std::string_view> initial_resources() {
  static constexpr std::array<std::string_view, 3> names{"db", "pair", "class"};
  return names;
}

AdminRequest declare_initially(const Scene& scene) {
  return admin::apply(admin::manifest_of(scene));
}

AdminRequest add_repository(const Scene& scene, const std::string& name) {
  return admin::post("/v1/backups/repositories",
                     fmt::format(R"({{"action":"add","name":"{}","request_id":"{}",)"
                                 R"("url":"/srv/backups","password":"secret","allow_local":true}})",
                                 name, admin::new_id(scene)));
}

std::vector<AdminRequest> save_initially(const Scene& scene) {
  return {admin::ask_backups(scene, ""), admin::post_to(scene, "snapshots", R"({"name":"first"})")};
}

std::vector<AdminRequest> reopen_cluster(const Leader& leader) {
  const HostMaintenance& closed = leader.desired().maintenance();
  std::vector<AdminRequest> requests;
  for (const auto& [host, record] : closed.maintenance) {
    requests.push_back(admin::post(
        "/v1/maintenance", R"({"host":")" + (host == HostId{} ? "" : node_name(host)) + R"("})"));
  }
  for (std::uint32_t id = 1; id <= collision_hosts; ++id) {
    if (closed.drained.contains({id}) || closed.shutdowns.contains({id})) {
      requests.push_back(
          admin::post("/v1/hosts/drain", R"({"undo":true,"host":")" + node_name({id}) + R"("})"));
    }
  }
  if (closed.cluster_shutdown)
    requests.push_back(admin::post("/v1/cluster/shutdown", R"({"cancel":true})"));
  return requests;
}

}  // namespace cierzo::simulation
