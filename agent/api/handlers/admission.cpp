#include "agent/api/handlers/admission.hpp"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "agent/api/handlers/changes.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/proto/json.hpp"
#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/nearest.hpp"
#include "resources/backup/policy.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/host_access.hpp"
#include "resources/desired/interfaces.hpp"
#include "resources/desired/rollout.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/desired/stateful_defaults.hpp"
#include "resources/lab/seats.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/model/network/settings.hpp"
#include "resources/model/state_index.hpp"
#include "resources/providers/clouds/providers.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/reconciler/instances/protection_changes.hpp"
#include "resources/reconciler/instances/size_changes.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/reconciler/steps/storage/original.hpp"
#include "resources/reconciler/volume_changes.hpp"
#include "resources/scheduler/check_routes.hpp"
#include "resources/scheduler/disk_defaults.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/scheduler/platforms.hpp"
#include "resources/schema/conflicts.hpp"
#include "resources/schema/type_parser.hpp"
#include "resources/storage/conflicts.hpp"
#include "resources/storage/pool_admission.hpp"

namespace cierzo {
namespace {

// Returns "TYPE.NAME.", which begins the path of a setting.
std::string path_of(const Resource& resource) {
  return resource.type + "." + resource.name.value + ".";
}

// Returns "FILE:LINE:COLUMN: ", or an empty string for a request without a manifest.
std::string title_place(const Places& places) {
  return places.title.empty() ? "" : places.title + ": ";
}

// The same for a path in Places::settings, or for the resource if the manifest lacks it.
std::string setting_place(const Places& places, const std::string& path) {
  const std::string* place = find_value(places.settings, path);
  return place ? *place + ": " : title_place(places);
}

void add_errors_at(const std::string& place, const std::vector<std::string>& found,
                   std::vector<std::string>& errors) {
  for (const std::string& error : found) errors.push_back(place + error);
}

// Returns "; did you mean 'NEAREST'?", or an empty string.
std::string suggestion(const std::string& name, const std::vector<std::string>& known) {
  const std::string text = manifests::did_you_mean(name, known);
  return text.empty() ? "" : "; " + text;
}

// `cluster init` may have detected a DHCP server that is now imported as a VM.
void dhcp_warnings(const DesiredResource& desired, const std::vector<NetworkConfig>& networks,
                   std::vector<std::string>& warnings) {
  for (const Instance& instance : desired.instances) {
    for (const Interface& interface : interfaces_of(instance)) {
      for (const std::string& address : interface.addresses) {
        for (const NetworkConfig& network : networks) {
          std::string warning = dhcp_server_warning(network, instance.name.value, address);
          if (!warning.empty()) warnings.push_back(std::move(warning));
        }
      }
    }
  }
}

// Adds an error, with its source location, for each address that a guest cannot use.
void check_addresses(const Resource& resource, const Places& places,
                     const ClusterAddresses& cluster_addresses, std::vector<std::string>& errors) {
  if (resource.ensure == Ensure::absent) return;
  // A lab is checked as a whole, because its packet filter also blocks its unused addresses.
  std::map<RoleName, RoleSpec> lab;
  for (const std::string& address : lab_addresses(resource))
    lab[{"ips"}].slots.push_back({address, {}});
  for (const auto& [role, spec] : lab.empty() ? resource.roles : lab) {
    std::string reported;  // One error is enough for each range or file entry.
    for (const Slot& slot : spec.slots) {
      for (const std::string& address : static_addresses(slot)) {
        const std::string why =
            address_error(cluster_addresses, address, slot.interfaces.size() > 1);
        const auto found = places.addresses.find(address);
        const std::string place = found == places.addresses.end() ? "" : found->second + ": ";
        if (why.empty() || (!place.empty() && place == reported)) continue;
        reported = place;
        errors.push_back((place.empty() ? setting_place(places, role.value) : place) +
                         path_of(resource) + role.value + ": " + address + " " + why);
      }
    }
  }
}

// Adds an error for each role with a new interface that no host of its pool can attach. An existing
// one only gets a warning, because the host that has its network may be away.
void check_guest_networks(const DesiredResource& desired, const DesiredResource* before,
                          const Places& places, const std::vector<HostView>& hosts,
                          std::vector<std::string>& errors) {
  if (desired.resource->ensure == Ensure::absent) return;
  std::set<Requirement> known;
  for (const Instance* vm :
       before ? before->instances_and_surplus() : std::vector<const Instance*>{})
    known.insert(vm->requirements.begin(), vm->requirements.end());
  std::set<RoleName> reported;
  for (const Instance& instance : desired.instances) {
    for (const Requirement& need : instance.requirements) {
      if (!need.declared || known.contains(need)) continue;
      std::map<std::string, std::vector<std::string>> lacks;  // Host names, by what they lack.
      bool may_fit = false;
      for (const HostView& host : hosts) {
        if (!StateIndex::answers(host) || !pool_rank(instance, host)) continue;
        const RequirementAnswer answer = value_or(host.requirements, need);
        may_fit = may_fit || answer.verdict != RequirementAnswer::Verdict::unmet;
        lacks[answer.text].push_back(host.name);
      }
      const RoleName& role = instance.roles.front();
      if (may_fit || lacks.empty() || !reported.insert(role).second) continue;
      const std::string place =
          value_or(places.addresses, interface_place_key(*need.declared), places.title);
      errors.push_back((place.empty() ? "" : place + ": ") + path_of(*desired.resource) +
                       role.value + ": no host can attach the interface " +
                       to_string(*need.declared) + ": " +
                       manifests::join(lacks, "; ", [](const auto& lack) {
                         return (lack.second.size() > 1 ? "each of " : "") +
                                manifests::join(lack.second, ", ") + " " + lack.first;
                       }));
    }
  }
}

// Adds an error for each role that newly needs UEFI firmware or swtpm, if no host of its pool has
// that. A host that has not answered may have it.
void check_firmware_needs(const DesiredResource& desired, const DesiredResource* before,
                          const Places& places, const std::vector<HostView>& hosts,
                          std::vector<std::string>& errors) {
  if (desired.resource->ensure == Ensure::absent) return;
  std::set<std::pair<RoleName, std::string>> reported;
  for (const Instance& instance : desired.instances) {
    const Instance* was =
        before ? find_by(before->instances, &Instance::name, instance.name) : nullptr;
    for (const Requirement& need : instance.requirements) {
      const std::string attribute = firmware_attribute(instance, need);
      if (attribute.empty() || needs_cloud(*desired.resource, instance)) continue;
      if (was && was->pool == instance.pool && std::ranges::count(was->requirements, need) > 0)
        continue;
      std::vector<std::string> names;
      std::string lack;
      for (const HostView& host : hosts) {
        if (!StateIndex::answers(host) || !pool_rank(instance, host)) continue;
        names.push_back(host.name);
        lack = requirement_problem(host, instance, need).text;
        if (lack.empty()) break;
      }
      if (lack.empty() || !reported.emplace(instance.roles.front(), attribute).second) continue;
      errors.push_back(
          place_of_setting(places, instance, attribute) + path_of(*desired.resource) +
          instance.roles.front().value + ": " + (names.size() > 1 ? "each of " : "") +
          manifests::join(names, ", ") + " " + lack + "; install " +
          (need.is_for_boot() ? "the package ovmf" : "the packages swtpm and swtpm-tools"));
    }
  }
}

// Reports the instances whose name another VM has on a host of their pool. That is an error for a
// new one that has no other host. As for clouds, an import or a rollback only gets a warning.
void check_names(const DesiredResource* before, const DesiredResource& after, const Places& places,
                 bool is_restored, const std::vector<HostView>& hosts, Declared& made) {
  if (after.resource->ensure == Ensure::absent) return;
  for (const Instance& instance : after.instances) {
    std::vector<std::string> names;
    std::string problem;
    for (const HostView& host : hosts) {
      std::string text = name_problem(host, instance);
      if (text.empty() || !pool_rank(instance, host)) continue;
      names.push_back(host.name);
      problem = std::move(text);
    }
    if (names.empty()) continue;
    const bool has_host = std::ranges::any_of(hosts, [&](const HostView& host) {
      return pool_rank(instance, host) && name_problem(host, instance).empty();
    });
    const bool is_new = !before || !find_instance_or_surplus(*before, instance.name);
    const std::string& role = instance.roles.front().value;
    const char* const setting = places.settings.contains(role + ".names") ? "names" : "name";
    (is_new && !has_host && !is_restored ? made.errors : made.warnings)
        .push_back(place_of_setting(places, instance, setting) + path_of(*after.resource) + role +
                   ": " + (names.size() > 1 ? "each of " : "") + manifests::join(names, ", ") +
                   " " + problem + ", so the instance cannot run there; " +
                   (is_new ? "choose another `name`, or " : "") +
                   "rename that VM with: virsh domrename");
  }
}

// An import or a rollback, which has a revision, only gets a warning: its clouds can be added
// later.
void check_clouds(const Resource& resource, const Places& places, bool is_restored,
                  const CloudState& state, Declared& made) {
  if (resource.ensure == Ensure::absent) return;
  std::vector<std::string> names;
  for (const auto& [name, cloud] : state.clouds) names.push_back(name);
  for (const auto& [role, spec] : resource.roles) {
    for (const Overflow& overflow : spec.overflow) {
      const std::string& name = overflow.cloud;
      const auto report = [&](const std::string& key, const std::string& text) {
        const std::string field = role.value + ".overflow.";
        (is_restored ? made.warnings : made.errors)
            .push_back(setting_place(places, field + name + "." + key) + path_of(resource) + field +
                       key + ": " + text);
      };
      const auto cloud = state.clouds.find(name);
      if (cloud == state.clouds.end()) {
        report("cloud",
               "there is no cloud '" + name + "'; " +
                   manifests::did_you_mean(name, names, "add it with: agentctl cloud add " + name));
        continue;
      }
      const CloudProvider* provider = find_cloud_provider(cloud->second.provider);
      if (!provider) continue;
      if (overflow.spot && !provider->has_spot) {
        report("spot", "cloud " + name + " (" + cloud->second.provider +
                           ") has no spot instances; remove `spot`");
      }
      if (!provider->has_image_names && !manifests::is_alnum_or(overflow.image, "-_")) {
        report("image", "cloud " + name +
                            " needs the ID of one of its images, not a name or a file, got '" +
                            overflow.image + "'");
      }
    }
  }
}

// As for clouds, an import or a rollback only gets a warning.
void check_routes(const DesiredResource* before, const DesiredResource& after, const Places& places,
                  bool is_restored, const std::vector<HostView>& hosts, Declared& made) {
  for (const MissingRoute& route : find_missing_routes(before, after, hosts)) {
    const std::string* place = find_value(places.checks, route.role.value);
    (route.is_new && !is_restored ? made.errors : made.warnings)
        .push_back((place ? *place + ": " : title_place(places)) + path_of(*after.resource) +
                   route.role.value + ".health_check: " + route.text);
  }
}

// As for clouds, an import or a rollback only gets a warning.
void report_platforms(const DesiredResource* before, const DesiredResource& after,
                      const Places& places, bool is_restored, const std::vector<HostView>& hosts,
                      Declared& made) {
  for (const PlatformFinding& finding : check_platforms(before, after, hosts)) {
    (finding.is_error && !is_restored ? made.errors : made.warnings)
        .push_back(place_of_setting(places, *finding.instance, finding.attribute) +
                   path_of(*after.resource) + finding.instance->roles.front().value + ": " +
                   finding.text);
  }
}

// Warns of pool entries that name no host. The host may be added later, but a typo would otherwise
// show only when the other hosts are full.
void pool_warnings(const Resource& resource, const std::vector<HostView>& hosts,
                   std::vector<std::string>& warnings) {
  std::vector<std::string> names;
  for (const HostView& host : hosts) names.push_back(host.name);
  for (const std::string& entry : resource.pool) {
    if (find_by(hosts, &HostView::name, entry) || find_by(hosts, &HostView::address, entry))
      continue;
    warnings.push_back(path_of(resource) + "pool: '" + entry + "' is not a host of this cluster" +
                       suggestion(entry, names));
  }
}

void stop_warnings(const DesiredResource& desired, const ClusterState& cluster,
                   std::vector<std::string>& warnings) {
  if (desired.resource->ensure != Ensure::running) return;
  for (const Instance& instance : desired.instances) {
    const std::string* user = find_value(cluster.stopped, instance.name);
    if (user == nullptr) continue;
    warnings.push_back(instance.name.value + " was stopped by " + *user +
                       ", and stays stopped until: agentctl start " + instance.name.value);
  }
}

// Warns of `anti_affinity` entries that name no role or resource, and so have no effect.
void rule_warnings(const DesiredResource& desired,
                   const std::map<ResourceName, ConflictCandidate>& all,
                   std::vector<std::string>& warnings) {
  std::vector<std::string> names;
  for (const RoleType& role : desired.type->roles) names.push_back(role.name.value);
  for (const auto& [name, claimant] : all) {
    names.push_back(name.value);
    for (const auto& [role, spec] : claimant.resource->roles) {
      names.push_back(name.value + "." + role.value);
    }
  }
  for (const auto& [role, spec] : desired.resource->roles) {
    for (const std::string& name : spec.rules.anti_affinity) {
      if (std::find(names.begin(), names.end(), name) != names.end()) continue;
      warnings.push_back(desired.type->name + "." + desired.resource->name.value + "." +
                         role.value + ".anti_affinity: '" + name +
                         "' is not a known role or resource" + suggestion(name, names));
    }
  }
}

// Returns true if no eligible host has the instance's image and no other host can supply it. A host
// that has not reported might have it. Adds the eligible hosts' images to `known`.
bool is_image_missing(const Instance& instance, const std::vector<HostView>& hosts,
                      std::set<std::string>& known) {
  bool any = false;
  for (const HostView& host : hosts) {
    if (host.state == HostState::lost) continue;
    const auto& asked = host.images_asked;
    const bool is_path = instance.image.starts_with('/');
    if (!pool_rank(instance, host)) {
      if (!is_path && host.images.contains(instance.image)) return false;
      continue;
    }
    const bool reported =
        StateIndex::answers(host) &&
        (!is_path || std::find(asked.begin(), asked.end(), instance.image) != asked.end());
    if (!reported || host.images.contains(instance.image)) return false;
    for (const auto& [image, digest] : host.images) {
      if (!image.starts_with('/')) known.insert(image);
    }
    any = true;
  }
  return any;
}

// A missing image is only a warning, because it can be added later.
void image_warnings(const DesiredResource& desired, bool is_new, const std::vector<HostView>& hosts,
                    const StateIndex& index, std::vector<std::string>& warnings) {
  if (desired.resource->ensure != Ensure::running) return;
  std::set<std::string> checked;
  for (const Instance& instance : desired.instances) {
    for (const std::string& iso : instance.cdroms) {
      if (is_new && !desired.resource->imported_from.empty() && is_imported_image(iso)) continue;
      const auto has_it = [&](const HostView& host) { return host.images.contains(iso); };
      if (!checked.insert(iso).second || std::ranges::any_of(hosts, has_it)) continue;
      warnings.push_back(
          path_of(*desired.resource) + instance.roles.front().value + ": no host has the image '" +
          iso + "' of `cdrom`, so its VMs cannot start; see: agentctl image import --help");
    }
    if (needs_cloud(*desired.resource, instance) || !checked.insert(instance.image).second)
      continue;
    const std::string difference = image_difference(hosts, instance.image);
    if (!difference.empty()) warnings.push_back(difference + "; see: agentctl image list");
    std::set<std::string> known;
    if (!is_image_missing(instance, hosts, known)) continue;
    std::string problem = "no eligible host has the image '" + instance.image + "'" +
                          suggestion(instance.image, {known.begin(), known.end()});
    if (is_new && !desired.resource->imported_from.empty())
      problem = "the first apply copies the imported boot disk to the image " + instance.image;
    for (const HostView& host : hosts) {
      const std::string why = why_image_is_unusable(host, instance.image);
      if (why.empty()) continue;
      problem = host.name + " cannot use the image " + instance.image + ": " + why;
      break;
    }
    if (index.may_run(instance.name)) {
      problem.insert(0, "its running VMs cannot restart or fail over while ");
    }
    warnings.push_back(desired.type->name + "." + desired.resource->name.value + "." +
                       instance.roles.front().value + ": " + problem);
  }
}

// Warns of the hosts that lack something that a domain template needs, one line for each thing.
void template_warnings(const DesiredResource& desired, const std::vector<HostView>& hosts,
                       std::vector<std::string>& warnings) {
  if (desired.resource->ensure != Ensure::running) return;
  std::map<std::pair<RoleName, std::string>, std::set<std::string>> affected;  // Host names.
  for (const Instance& instance : desired.instances) {
    for (const HostView& host : hosts) {
      if (!pool_rank(instance, host)) continue;
      const auto add = [&](const std::string& text) {
        affected[{instance.roles.front(), text}].insert(host.name);
      };
      if (const Reason lack = requirement_problem(host, instance); !lack.empty()) {
        add(lack.text + ", so the role cannot run there");
      }
      for (const Requirement& requirement : instance.requirements) {
        const RequirementAnswer* answer = find_value(host.requirements, requirement);
        if (answer == nullptr) {  // libvirt needs seconds when it first probes QEMU.
          if (StateIndex::answers(host))
            add(std::string("has not yet checked what the ") +
                (requirement.declared               ? "interfaces need"
                 : requirement.name == "tc"         ? "network limit needs"
                 : instance.domain_template.empty() ? "firmware and the TPM need"
                                                    : "template needs") +
                "; a later plan shows the result");
        } else if (answer->verdict == RequirementAnswer::Verdict::warning) {
          add(answer->text);
        }
      }
    }
  }
  for (const auto& [what, names] : affected) {
    warnings.push_back(desired.type->name + "." + desired.resource->name.value + "." +
                       what.first.value + ": " + (names.size() > 1 ? "each of " : "") +
                       manifests::join(names, ", ") + " " + what.second);
  }
}

// Expands the resource with the rollout of its change. `before` is the stored resource, or null.
DesiredResource expand_with_rollout(Resource resource, const std::shared_ptr<const Type>& type,
                                    const DesiredResource* before, const Desired& stored,
                                    const ClusterState& cluster, bool defer_restart) {
  DesiredResource after = make_desired(std::make_shared<const Resource>(resource), type,
                                       before ? before->outputs : std::map<RoleKey, Outputs>{});
  if (!before) return after;
  resource.deferred = find_deferred_restarts(*before, after, cluster, defer_restart);
  after.resource = std::make_shared<const Resource>(resource);
  StoredTypes types{{before->resource->type_digest, before->type}};
  for (const PreviousSettings& settings : before->resource->rollout.previous)
    types.emplace(settings.type_digest, stored.type(settings.type_digest));
  resource.rollout = begin_rollout(*before, after, types);
  if (!resource.rollout.is_active()) return after;
  return make_desired(std::make_shared<const Resource>(resource), type, before->outputs, types);
}

// Describes the change to one resource. `before` is the stored resource, or null.
api::ChangeRow change_of(const DesiredResource* before, const DesiredResource& after,
                         const ClusterState& cluster) {
  api::ChangeRow row = api::change_row(
      after.resource->name.value, before ? api::ChangeKind::changed : api::ChangeKind::created);
  row.set_ensure(desired_state(after.resource->ensure));
  if (before) row.set_before(std::to_string(before->resource->revision));
  row.set_renamed_from(after.resource->renamed_from.value);
  if (before && *before->resource == *after.resource) {
    row.set_change(api::ChangeKind::unchanged);
    return row;
  }
  const Difference changed = difference(before, after, cluster);
  api::append(*row.mutable_details(), changed.details);
  if (before && !before->resource->default_disk && after.resource->default_disk)
    row.add_details("disk_mode: local -> replicated at a restart with two or more hosts");
  api::append(*row.mutable_diff(), changed.diff);
  api::append(*row.mutable_effects(), changed.effects);
  api::append(*row.mutable_restarts(), changed.restarts);
  api::append(*row.mutable_deferred(), changed.deferred);
  if (changed.is_disruptive) row.set_disruptive(true);
  return row;
}

void check_disks(const DesiredResource* before, const DesiredResource& after, const Places& places,
                 const ClusterState& cluster, std::vector<std::string>& errors) {
  if (!before) return;
  for (const std::string& name : instances_losing_disks(*before, after, cluster)) {
    const Instance* now = find_by(after.instances, &Instance::name, InstanceName{name});
    const Instance* was = find_by(before->instances, &Instance::name, InstanceName{name});
    const bool has_other_disk = now && was && was->disk != now->disk;
    const std::string place =
        now ? place_of_setting(places, *now, has_other_disk ? "disk_mode" : "image")
            : title_place(places);
    if (now && was && !mounted_volumes(now->volumes).empty() && was->disk == now->disk) {
      errors.push_back(place + name +
                       ": it has not yet run with all of these volumes, so the new image could "
                       "leave data behind on the root disk. Change the image later, or add "
                       "--new-disks, which keeps the volumes");
      continue;
    }
    errors.push_back(
        place + name +
        ": the new image or `disk_mode` setting would restart this VM on another disk, without its "
        "data. The old disk would be retained. To accept that, add --new-disks");
  }
}

void admit_stateful(Resource& resource, const Type& type, const Resource* stored,
                    const Places& places, std::vector<std::string>& errors) {
  for (const RoleName& role : apply_stateful_defaults(resource, type, stored)) {
    errors.push_back(
        setting_place(places, role.value) + path_of(resource) + role.value +
        ": the role is stateful, but autoscaling, overflow and a standby without "
        "volumes discard disks; if the disks have no data to keep, set stateful: false");
  }
  // The parser has taken every role for a new one, but a stored role may have stayed stateless.
  if (!stored || !resource.backup || resource.ensure == Ensure::absent) return;
  const auto is_covered = [&](const Instance& vm) {
    return is_backed_up(vm, resource.backup->roles);
  };
  if (std::ranges::any_of(expand(with_all_slots(resource), type), is_covered)) return;
  errors.push_back(setting_place(places, "backup") + path_of(resource) +
                   "backup: no role is stateful; set stateful: true, or name the roles to back up "
                   "under `roles`");
}

// Adds the kinds of disk to the last change. A rollback or an import, which has a revision, is not
// refused for them, because it has no manifest that the administrator could correct.
void report_disks(const std::vector<RoleDisk>& disks, const DesiredResource* before,
                  const Resource& requested, const Declarations& request,
                  const ClusterState& cluster, Declared& made) {
  const DesiredResource& after = made.resources.back();
  if (after.resource->ensure == Ensure::absent) return;
  const Places places = value_or(request.places, after.resource->name.value);
  for (const Instance& instance : after.instances) {
    if (may_restart_on_empty_disk(instance))
      made.changes.back().add_empty_after_failover(instance.name.value);
  }
  for (const RoleDisk& disk : disks) {
    api::RoleDiskRow& row = *made.changes.back().add_disks();
    row.set_role(disk.role.value);
    row.set_disk_mode(std::string(storage_traits(disk.disk).name));
    row.set_reason(disk.reason);
    if (!disk.is_guess) continue;
    made.errors.push_back(
        setting_place(places, disk.role.value) + path_of(*after.resource) + disk.role.value +
        ": it may have RBD disks from before the cluster was recovered, and no host can read the "
        "Ceph pool. Make the pool readable (see: agentctl host list), or set `disk_mode` in the "
        "manifest: "
        "rbd uses those disks, and replicated or local does not. If no host has ever had Ceph, set "
        "replicated or local");
  }
  const std::string place = title_place(places);
  for (ReplicationProblem& problem : find_replication_problems(disks, before, after, cluster)) {
    if (problem.is_error && requested.revision == 0) {
      made.errors.push_back(place + problem.text);
    } else {
      made.warnings.push_back(std::move(problem.text));
    }
  }
}

// A resource that is being deleted also counts as one that does not exist.
void check_planned(const Declarations& request, const api::ChangeRow& row, const Resource* stored,
                   std::vector<std::string>& errors) {
  const std::string planned = value_or(request.planned, row.name(), row.before());
  if (planned == row.before() || (planned.empty() && stored && stored->ensure == Ensure::absent))
    return;
  errors.push_back(title_place(value_or(request.places, row.name())) + row.name() +
                   ": the resource has changed since the plan was made; plan again, or see: "
                   "agentctl describe --history " +
                   row.name());
}

// False for most resources, which then need not be expanded twice.
bool may_need_host_answers(const Resource& resource) {
  const auto names_disk = [](const RoleSpec& role) {
    return role.overrides.names.contains("vm_domain") || role.overrides.names.contains("disk_mode");
  };
  const auto limits_network = [](const RoleSpec& role) {
    return role.overrides.names.contains("network_bandwidth");
  };
  const auto lists_interfaces = [](const RoleSpec& role) {
    return std::ranges::any_of(role.slots,
                               [](const Slot& slot) { return !slot.interfaces.empty(); });
  };
  return storage_traits(resource.disk).survives_host_loss || !resource.domain_template.empty() ||
         resource.any_role(names_disk) || resource.any_role(lists_interfaces) ||
         resource.limits.network_bandwidth != 0 || resource.any_role(limits_network);
}

}  // namespace

HostQuestions storage_to_probe(const Declarations& request, const Desired& desired) {
  std::vector<const DesiredResource*> all;
  for (const auto& [name, stored] : desired.resources()) all.push_back(&stored);
  const auto is_stored_writer = [](const DesiredResource* candidate) {
    return may_need_host_answers(*candidate->resource);
  };
  if (std::none_of(all.begin(), all.end(), is_stored_writer) &&
      std::none_of(request.resources.begin(), request.resources.end(), may_need_host_answers)) {
    return {};
  }
  std::map<std::string, std::shared_ptr<const Type>> types;
  for (const auto& [name, files] : request.types) {
    auto read = read_type(files, name);
    if (read.type) types.emplace(read.type->digest, std::make_shared<const Type>(*read.type));
  }
  std::vector<DesiredResource> requested;
  for (const Resource& resource : request.resources) {
    const auto type = value_or(types, resource.type_digest, desired.type(resource.type_digest));
    if (type) requested.push_back(make_desired(std::make_shared<const Resource>(resource), type));
  }
  for (const DesiredResource& wanted : requested) all.push_back(&wanted);
  return collect_host_queries(all);
}

OperatorAllowances operator_allowances(const Config& config, const ClusterAddresses& addresses) {
  OperatorAllowances allowed{config.images, config.operator_directories};
  for (const NetworkConfig& network : addresses.networks) allowed.bridges.insert(network.bridge);
  return allowed;
}

Declared declared(const Declarations& request, const Desired& desired,
                  const ClusterAddresses& cluster_addresses, const ClusterState& cluster,
                  const std::function<std::string()>& generate_secret, IdentityScope identities) {
  Declared made;
  std::map<std::string, std::shared_ptr<const Type>> types;
  for (const auto& [name, files] : request.types) {
    auto read = read_type(files, "type " + name);
    if (!read.type) {
      made.errors.push_back("type " + name + " is not valid for this version of the agent");
      continue;
    }
    const std::string digest = read.type->digest;
    made.type_files[digest] = files;
    types[digest] = std::make_shared<const Type>(std::move(*read.type));
  }
  const auto& known = desired.resources();
  std::set<std::string> taken;
  for (const Resource& resource : request.resources) {
    for (const auto& [role, spec] : resource.roles) {
      for (const Slot& slot : spec.slots) {
        for (const std::string& address : static_addresses(slot)) taken.insert(address);
      }
    }
  }
  for (const Resource& resource : request.resources) {
    const auto type = value_or(types, resource.type_digest, desired.type(resource.type_digest));
    if (!type) {
      made.errors.push_back(resource.name.value + ": the request does not include the type " +
                            resource.type);
      continue;
    }
    Resource merged = resource;
    const DesiredResource* const was = desired.find(resource.name);
    const Resource* stored = was ? was->resource.get() : nullptr;
    if (stored && resource.ensure == Ensure::absent && stored->type == resource.type) {
      // The stored declaration says which disks have data, whatever else the manifest changes.
      merged = *stored;
      merged.ensure = Ensure::absent;
      made.resources.push_back(
          make_desired(std::make_shared<const Resource>(merged), was->type, was->outputs));
      made.changes.push_back(change_of(was, made.resources.back(), cluster));
      check_planned(request, made.changes.back(), stored, made.errors);
      continue;
    }
    merged.purge = false;
    merged.rollout = {};
    if (!request.undeletes) merged.inherited_disks.clear();
    if (stored && stored->ensure != Ensure::absent)
      merged.inherited_disks = stored->inherited_disks;
    merged.revision = stored ? stored->revision : 0;
    merged.leases = stored ? stored->leases : Leases{};
    merged.grants = stored ? stored->grants : Grants{};
    // A restored resource brings its version.
    merged.pinned_machine_version =
        stored ? stored->pinned_machine_version
               : choose_machine_version(resource.pinned_machine_version, cluster.hosts);
    const Places places = value_or(request.places, resource.name.value);
    const std::string title = title_place(places);
    add_errors_at(title, restore_hidden_secrets(merged, stored), made.errors);
    if (stored) keep_stored_line_ends(merged, *stored);
    fill_secrets(merged, *type, stored, generate_secret);
    // A rollback or an import, which has a revision, brings the settings that were chosen for it.
    if (resource.revision == 0) admit_stateful(merged, *type, stored, places, made.errors);
    const auto clashes = assign_identities(merged, *type, was, identities, request.new_disks);
    add_errors_at(title + path_of(resource), clashes, made.errors);
    if (!clashes.empty()) continue;  // The other checks rely on unique names.
    if (stored != nullptr) {
      if (stored->ensure != Ensure::absent) keep_volume_order(*stored, merged);
      std::ranges::move(carry_over_scaling(*stored, merged, *type),
                        std::back_inserter(made.warnings));
      choose_remaining_slots(*stored, merged, cluster);
      carry_over_leaving_slots(*stored, merged, *type, taken);
      // The VMs of a deleted resource never return.
      if (stored->ensure == Ensure::absent && merged.ensure != Ensure::absent) {
        for (LeavingSlot& leaving : merged.leaving) leaving.slot.since = identities.now;
      }
    }
    const std::vector<RoleDisk> disks = choose_disks(merged, *type, was, cluster);
    made.resources.push_back(
        expand_with_rollout(merged, type, was, desired, cluster, request.defer_restart));
    made.changes.push_back(change_of(was, made.resources.back(), cluster));
    report_disks(disks, was, resource, request, cluster, made);
    check_planned(request, made.changes.back(), stored, made.errors);
    if (was) {
      // The leader deletes a temporary resource with its disks when no job uses it.
      if (stored->temporary != merged.temporary)
        made.errors.push_back(
            title + merged.name.value +
            ": the VM of an image build or a self-test and a resource cannot share a name");
      const std::string original = reconciler::find_unchecked_original(*stored, merged, cluster);
      if (!original.empty())
        made.errors.push_back(setting_place(places, "imported_from") + original);
      std::ranges::move(find_unsafe_volume_changes(*was, made.resources.back(), cluster,
                                                   request.new_disks, places),
                        std::back_inserter(made.errors));
    }
    std::ranges::move(find_unsafe_protection_changes(was, made.resources.back(), cluster,
                                                     request.new_disks, places),
                      std::back_inserter(made.errors));
    if (request.undeletes) continue;
    add_errors_at(setting_place(places, "disk_mode"),
                  find_pool_problems(was, made.resources.back(), cluster.hosts), made.errors);
    if (request.new_disks) continue;
    // A rollback names the VMs that it brings back, so it is never ambiguous.
    if (was && !request.rollback.contains(resource.name.value)) {
      for (const std::string& error :
           find_replaced_stateful(*was, made.resources.back(), cluster)) {
        made.errors.push_back(title + resource.name.value + ": " + error +
                              ". To replace it, add --new-disks");
      }
    }
    check_disks(was, made.resources.back(), places, cluster, made.errors);
    if (desired.unreadable().contains(resource.name)) {
      made.errors.push_back(title + resource.name.value +
                            ": its stored declaration cannot be read, so VMs could restart on "
                            "empty disks, and generated secrets and scaled sizes would be reset. "
                            "Install the version that stored it, or add --new-disks");
    }
  }
  if (!request.undeletes)
    std::ranges::move(find_space_shortages(made.resources, cluster, request.places),
                      std::back_inserter(made.errors));
  std::ranges::move(
      find_resize_errors(made.resources, cluster, request.places, request.allow_restart),
      std::back_inserter(made.errors));
  static const Places no_locations;
  std::map<ResourceName, ConflictCandidate> all;
  for (const auto& [name, resource] : known) all[name] = {resource.resource.get(), nullptr};
  for (const DesiredResource& resource : made.resources) {
    const Resource& changed = *resource.resource;
    const Places* places = find_value(request.places, changed.name.value);
    if (places == nullptr) places = &no_locations;
    const DesiredResource* before = desired.find(changed.name);
    if (before && before->resource->type != changed.type) {
      made.errors.push_back(title_place(*places) + changed.name.value + ": a resource of type " +
                            before->resource->type + " already has this name" +
                            (before->resource->ensure == Ensure::absent
                                 ? " and is being deleted; see: agentctl status "
                                 : "; delete it first: agentctl delete ") +
                            changed.name.value);
    }
    check_addresses(changed, *places, cluster_addresses, made.errors);
    check_guest_networks(resource, before, *places, cluster.hosts, made.errors);
    const auto requested = std::ranges::find(request.resources, changed.name, &Resource::name);
    if (requested->revision == 0)
      check_firmware_needs(resource, before, *places, cluster.hosts, made.errors);
    check_names(before, resource, *places, requested->revision != 0, cluster.hosts, made);
    check_clouds(changed, *places, requested->revision != 0, cluster.cloud, made);
    check_routes(before, resource, *places, requested->revision != 0, cluster.hosts, made);
    report_platforms(before, resource, *places, requested->revision != 0, cluster.hosts, made);
    all[changed.name] = {&changed, places};
  }
  // A deleted resource keeps its addresses while its VMs may still run. On a host whose agent is
  // stopped, that can take hours.
  const StateIndex index(cluster);
  const auto may_run = [&](const ResourceName& name) {
    const DesiredResource* was = desired.find(name);
    const auto runs = [&](const Instance* instance) {
      return index.may_run(instance->name) != nullptr ||
             (instance->on_isolation == OnIsolation::ignore &&
              index.copies(*instance).unfenced != nullptr);
    };
    return was && std::ranges::any_of(was->instances_and_surplus(), runs);
  };
  std::map<ResourceName, const DesiredResource*> expanded;
  for (const auto& [name, resource] : known) expanded[name] = &resource;
  for (const DesiredResource& made_resource : made.resources)
    expanded[made_resource.resource->name] = &made_resource;
  std::vector<ConflictCandidate> claimants;
  std::vector<DiskClaimant> disk_claimants;
  for (const auto& [name, claimant] : all) {
    const bool deleted = claimant.resource->ensure == Ensure::absent;
    if (deleted && !may_run(name)) continue;
    claimants.push_back(claimant);
    disk_claimants.push_back({expanded.at(name), deleted ? nullptr : claimant.places});
  }
  std::ranges::move(find_disk_conflicts(disk_claimants, cluster.hosts),
                    std::back_inserter(made.errors));
  for (std::string& conflict : conflicts(claimants)) made.errors.push_back(std::move(conflict));
  for (const DesiredResource& resource : made.resources) {
    pool_warnings(*resource.resource, cluster.hosts, made.warnings);
    rule_warnings(resource, all, made.warnings);
    stop_warnings(resource, cluster, made.warnings);
    // A resource with a revision comes from an export of the catalog.
    const ResourceName& name = resource.resource->name;
    const bool is_new = !known.contains(name) &&
                        std::ranges::find(request.resources, name, &Resource::name)->revision == 0;
    image_warnings(resource, is_new, cluster.hosts, index, made.warnings);
    if (is_new) dhcp_warnings(resource, cluster_addresses.networks, made.warnings);
    template_warnings(resource, cluster.hosts, made.warnings);
  }
  return made;
}

}  // namespace cierzo
