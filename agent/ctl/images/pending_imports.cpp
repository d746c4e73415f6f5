#include "agent/ctl/images/pending_imports.hpp"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "agent/ctl/images/space_guard.hpp"
#include "agent/ctl/images/step_printer.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/images/image_directory.hpp"
#include "manifests/join.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/host_access.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/firmware/libvirt_files.hpp"
#include "resources/os/disk_lock.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/import/imported_disks.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo::ctl {
namespace {

constexpr Duration report_limit = std::chrono::seconds(60);  // Several polls, or an election.

void require_retired(const Original& original) {
  const std::vector<std::string> commands = commands_to_retire(original);
  if (commands.empty()) return;
  const char* state = original.running     ? "is running"
                      : original.autostart ? "would start with its host"
                                           : "is suspended to disk";
  throw Refusal{exit_failed,
                "the original VM " + original.name + " " + state +
                    ", and must never run together with its copy; nothing was changed",
                "run: " + manifests::join(commands, " && ")};
}

// Returns a digest that changes whenever the original writes. It is empty if the files do not tell,
// as for a block device.
std::string state_digest(const Original& original) {
  std::string parts = original.uuid;
  for (const OriginalDisk& disk : original.disks) {
    const std::string identity = original.archive ? "" : file_identity(disk.path);
    if (identity.empty()) return {};
    append_part(parts, identity);
  }
  return sha256(parts);
}

// A role may have its own template.
bool template_names(const Resource& resource, const std::string& path) {
  const auto names = [&](const std::string& text) {
    return text.contains('"' + path + '"') || text.contains('\'' + path + '\'');
  };
  return names(resource.domain_template) || resource.any_role([&](const RoleSpec& role) {
    return names(role.overrides.values.domain_template);
  });
}

// Returns the image of a resource that has one VM, with a disk of its own.
std::string imported_image(const Resource& resource) {
  if (resource.roles.size() == 1 && resource.disk != Disk::shared) {
    const std::vector<Slot>& slots = resource.roles.begin()->second.slots;
    if (slots.size() == 1 && !slots.front().image.starts_with('/')) return slots.front().image;
  }
  throw Refusal{exit_failed,
                resource.name.value +
                    ": imported_from needs one role with one address, an image "
                    "without a path, and no `disk_mode: shared`",
                "to scale it, apply it unchanged first, and then remove imported_from"};
}

// Any operator could boot an image of another name.
void require_private_name(const Resource& resource, const std::string& place) {
  const std::string image = imported_image(resource), mark(imported_image_mark);
  if (is_imported_image(image)) return;
  throw Refusal{exit_failed,
                (place.empty() ? "" : place + ": ") + resource.name.value + ": the image " + image +
                    " would show the VM's data to every operator; nothing was changed",
                "give it a name with " + mark + ", such as " + image.substr(0, image.rfind('.')) +
                    mark + ".qcow2"};
}

// Keeps a second `apply` from deleting the disks that this one stores. `id` is hexadecimal.
UniqueFd lock_import(const std::string& state_directory, const std::string& id) {
  const std::string path = state_directory + "/import.lock";
  UniqueFd file(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  struct flock lock {};
  lock.l_type = F_WRLCK;
  lock.l_start = static_cast<off_t>(std::stoull(id, nullptr, 16));
  lock.l_len = 1;
  if (file && ::fcntl(file.get(), F_OFD_SETLK, &lock) == 0) return file;
  if (errno != EAGAIN) refuse_errno(path);
  refuse("another `agentctl apply` is importing it; wait until that has ended");
}

std::vector<std::string> write_marks(const Original& original) {
  std::vector<std::string> marks;
  if (original.archive) return marks;
  for (const OriginalDisk& disk : original.disks) marks.push_back(write_mark(disk.path));
  return marks;
}

VmSettings imported_settings(const Resource& resource) {
  return vm_settings_of({resource.roles.begin()->first}, resource);
}

// The disks stay on this host until the VM has run. An address in the pool may be this host's.
void require_in_pool(const Resource& resource, const std::string& host) {
  const VmSettings vm = imported_settings(resource);
  const auto may_be_here = [&](const std::string& pool_host) {
    return pool_host == host || pool_host.find_first_of(".:") != pool_host.npos;
  };
  if (vm.pool.empty() || storage_traits(vm.disk).pooled ||
      std::ranges::any_of(vm.pool, may_be_here))
    return;
  throw Refusal{exit_failed,
                resource.name.value + ": an imported VM first starts on " + host +
                    ", which is not in its pool; nothing was changed",
                "add " + host + " to `pool`, and remove it once the VM runs"};
}

// The leader's own warning considers all hosts.
void warn_if_host_is_full(Context& context, const Resource& resource, const api::HostRow* host) {
  const VmSettings vm = imported_settings(resource);
  if (host == nullptr || host->memory_total_bytes() == 0 || storage_traits(vm.disk).pooled) return;
  const bool lacks_memory = host->memory_free_bytes() < api::to_number(vm.memory_kib * 1024);
  if (!lacks_memory && host->cpus_free() >= vm.vcpus) return;
  context.err << "warning: " << resource.name.value << ": an imported VM first starts on "
              << host->name() << ", which lacks the free " << (lacks_memory ? "memory" : "vCPUs")
              << " for it. It will wait until you migrate or stop other VMs there\n";
}

// Maps the name of each volume to the further disk that has its target, or else its name.
std::map<std::string, const OriginalDisk*> match_volumes(const Resource& resource,
                                                         const Original& original) {
  const Volumes volumes = imported_settings(resource).volumes;
  std::map<std::string, const OriginalDisk*> matched;
  for (const OriginalDisk& disk : original.disks) {
    if (&disk == &original.disks.front() || disk.path.empty()) continue;
    const auto volume = std::ranges::find_if(volumes, [&](const auto& entry) {
      return (entry.second.target.empty() ? entry.first : entry.second.target) == disk.target;
    });
    if (volume == volumes.end()) {
      throw Refusal{exit_failed,
                    resource.name.value + ": no volume has the target " + disk.target + ", so " +
                        disk.path + " would be left behind; nothing was changed",
                    "run agentctl import --print again, or add: volumes: {" + disk.target +
                        ": {size: SIZE, target: " + disk.target + "}}"};
    }
    matched[volume->first] = &disk;
  }
  for (const auto& [name, volume] : volumes) {
    if (volume.target.empty() || !template_names(resource, volume.target) ||
        find_by(original.disks, &OriginalDisk::target, volume.target))
      continue;
    throw Refusal{exit_failed,
                  resource.name.value + ": " + original.name + " has no disk " + volume.target +
                      " to copy, so the volume " + name + " would be blank; nothing was changed",
                  "run agentctl import --print again"};
  }
  return matched;
}

// Converts a disk to qcow2. It refuses first if the disk is larger than its volume.
StagedFile convert_original(const Original& original, const OriginalDisk& disk,
                            const ImageImporter& importer, std::uint64_t declared_bytes = 0) {
  std::optional<CheckedDisk> unpacked;
  if (original.archive) unpacked = original.archive->unpack(disk.path, importer);
  const std::string path = unpacked ? unpacked->content.file.path() : disk.path;
  const std::string format = unpacked ? unpacked->format : disk.format;
  if (const std::uint64_t bytes = declared_bytes == 0 ? 0 : importer.size_of(path, format);
      bytes > declared_bytes) {
    refuse(disk.path + " is larger than its volume, and cannot shrink; declare the size " +
           print_disk_size(bytes));
  }
  return importer.flatten(path, format, disk.backing);
}

// The boot disk of an appliance that starts from its CD may be blank.
StagedFile convert_boot_disk(const Original& original, const images::ImageDirectory& directory) {
  const OriginalDisk& disk = original.disks.front();
  if (!original.archive || !disk.path.empty())
    return convert_original(original, disk, directory.importer());
  const StagedFile zeros(directory.host().images());
  std::filesystem::resize_file(zeros.path(),
                               original.archive->appliance().disks.at(disk.target).bytes);
  return directory.importer().flatten(zeros.path(), "raw");
}

// Adds the CDs of an appliance that the manifest still names to the image directory.
void copy_cdroms(const OvaArchive& archive, const Resource& resource,
                 const images::ImageDirectory& directory, std::string& subject) {
  const std::vector<std::string>& files = archive.appliance().cdroms;
  const VmSettings vm = imported_settings(resource);
  for (const std::string& image : vm.cdroms) {
    for (std::size_t i = 0; i < files.size(); ++i) {
      if (!is_imported_image(image) || !image.ends_with(cdrom_suffix(i))) continue;
      subject = files[i];
      const auto iso = archive.unpack_iso(files[i], directory.importer());
      if (!iso) refuse(files[i] + " is no ISO image; remove " + image + " from `cdrom`");
      (void)directory.add(image, iso->sha256, *iso);
    }
  }
}

// Returns the volume with the UEFI variables and the TPM state of a domain, if it has either.
std::optional<StagedFile> convert_firmware(const Original& original, const std::string& directory,
                                           StepPrinter& printer) {
  const auto exists = [&](const std::string& path) {
    if (path_exists(path)) return true;
    printer.print_line("warning: " + path + " does not exist, so the copy gets a new one");
    return false;
  };
  if (original.archive) return std::nullopt;
  const bool has_variables = !original.variables_file.empty() && exists(original.variables_file);
  const bool has_tpm = original.has_tpm && exists("/var/lib/libvirt/swtpm/" + original.uuid);
  if (!has_variables && !has_tpm) return std::nullopt;
  StagedFile raw(directory);
  raw.append(import_firmware(has_variables ? original.variables_file : "", original.uuid, has_tpm));
  return ImageImporter(directory, [](const auto&, const auto&) {}).flatten(raw.path(), "raw");
}

// The planner would report the disks as missing until the leader knows of them.
void await_retained_disk(const images::AgentClient& agent, const std::string& instance,
                         const std::string& id) {
  const auto is_it = [&](const api::DiskRow& row) {
    return row.instance() == instance && row.id() == id;
  };
  for (images::Polling polling(agent.control, report_limit); polling.again();) {
    api::DisksView view;
    (void)agent.try_ask("GET", "/v1/disks", {}, view);
    if (std::ranges::any_of(view.disks(), is_it)) return;
  }
  throw Refusal{exit_failed, "the leader does not list the copied disks of " + instance,
                "check this host with `agentctl host list`, and apply the manifest again"};
}

}  // namespace

PendingImports::PendingImports(Context& context, const Declarations& request)
    : context_(context), request_(request) {
  for (const Resource& resource : request.resources) {
    // A resource with a revision comes from an export of the catalog, and has been copied before.
    if (resource.imported_from.empty() || resource.ensure == Ensure::absent ||
        resource.revision != 0)
      continue;
    host_ = api_get<api::LocalHostView>(context, "/v1/host");
    (void)imported_image(resource);
    const auto status = api_get<api::StatusView>(context, "/v1/status");
    const api::ResourceRow* stored = find_named(status.resources(), resource.name.value);
    if (stored != nullptr && stored->ensure() == api::DesiredState::absent) {
      throw Refusal{exit_busy, resource.name.value + " is being deleted; nothing was changed",
                    "wait until `agentctl status` no longer lists it, and apply it again"};
    }
    const bool is_new = stored_name(status, resource).empty();
    if (is_new) require_private_name(resource, value_or(request.places, resource.name.value).title);
    const api::HostRow* here = find_named(status.hosts(), host_.name());
    if (!has_original_vm(resource)) {
      if (!is_new) continue;
      require_in_pool(resource, host_.name());
      warn_if_host_is_full(context, resource, here);
      imports_.push_back({&resource, std::nullopt});
      continue;
    }
    const auto original =
        host_.witness() ? std::nullopt : find_original(host_, resource.imported_from);
    if (!original && is_new) {
      throw Refusal{exit_failed,
                    resource.name.value + ": " + host_.name() + " has no VM with the UUID " +
                        resource.imported_from + "; nothing was changed",
                    "apply the manifest on the host of the original. If that VM no longer exists, "
                    "remove imported_from"};
    }
    if (!original) continue;  // The planner holds the VM back while another host has it running.
    if (is_new || resource.ensure == Ensure::running) require_retired(*original);
    for (const OriginalDisk& disk : original->disks) {
      if (&disk == &original->disks.front() || !template_names(resource, disk.path)) continue;
      throw Refusal{
          exit_failed,
          resource.name.value + ": the template would write to the original's " + disk.path,
          "use the template of: agentctl import --print " + quote_argument(original->name)};
    }
    if (!is_new) continue;
    if (!original->obstacles.empty())
      throw Refusal{exit_failed, original->name + " cannot be imported", {}, original->obstacles};
    require_in_pool(resource, host_.name());
    warn_if_host_is_full(context, resource, here);
    (void)match_volumes(resource, *original);
    imports_.push_back({&resource, original});
  }
}

void PendingImports::copy_disks() {
  if (imports_.empty()) return;
  // The request may be refused, and only the leader knows the names of new VMs.
  const auto plan = api_post<api::PlanView>(context_, "/v1/plan", to_request(request_));
  for (const Import& import : imports_) {
    const Resource& resource = *import.resource;
    const auto& names = plan.imported().names();
    const auto instance = names.find(resource.name.value);
    if (instance == names.end())
      throw Refusal{exit_failed, resource.name.value + " has no VM to import; remove its `count`"};
    try {
      report_file_errors(import.original ? import.original->name : resource.imported_from,
                         [&] { copy(import, {instance->second}); });
    } catch (const TaskError& error) {
      throw Refusal{exit_failed, error.message, error.hint, error.details};
    }
  }
}

void PendingImports::copy(const Import& import, const InstanceName& instance) {
  const Resource& resource = *import.resource;
  const std::string image = imported_image(resource), id = imported_disk_id(resource, image);
  StepPrinter printer(context_);
  std::string subject = resource.imported_from;
  const SpaceGuard space(context_, host_, imported_settings(resource).storage_class);
  const auto observer = [&](const std::string& step, const std::string& done) {
    space.check();
    printer.print(subject + ": " + step, done);
  };
  const TaskControl uncanceled;
  const images::AgentClient agent{context_.socket, uncanceled};
  const images::ImageDirectory directory(agent, observer);
  const ImageImporter& importer = directory.importer();
  locks_.push_back(lock_import(host_.state(), id));
  const Original original =
      import.original ? *import.original : open_appliance(resource.imported_from, importer);
  const auto sources = match_volumes(resource, original);
  const std::vector<std::string> marks = write_marks(original);
  for (std::size_t i = 0; i < marks.size(); ++i) {
    if (!marks[i].empty()) continue;
    printer.print_line("warning: the kernel has no statistics of " + original.disks[i].path +
                       ", so a write during the copy would go unnoticed; do not start " +
                       original.name);
  }
  if (!original.archive) {
    for (const OriginalDisk& disk : original.disks) {
      locks_.push_back(lock_against_writers(disk.path));
      if (!locks_.back()) refuse_errno(disk.path);
    }
    const Original now = find_original(host_, original.uuid).value_or(original);
    require_retired(now);  // Now it stays off.
    if (now.xml != original.xml) refuse("it has been changed meanwhile; apply the manifest again");
  }

  // Earlier copies are used only if the original has not run since. If that is unknown, the disks
  // are copied again, and an existing image must turn out to be equal.
  const std::string known = state_digest(original);
  const std::string origin = known.empty() ? sha256(random_hex(16)) : known;
  const std::string image_path = host_.images() + "/" + image;
  const bool has_image = !known.empty() && directory.find(image, origin) && path_exists(image_path);
  std::string content = origin;
  for (const auto& [name, disk] : sources) append_part(content, name + " " + disk->target);
  const ImportedDisks disks(space.directory(), instance, id);
  if (!has_image || !disks.has(content)) {
    disks.discard();
    std::map<std::string, StagedFile> volumes;
    if (auto firmware = convert_firmware(original, disks.staging_directory(), printer))
      volumes.emplace(firmware_volume, std::move(*firmware));
    std::optional<HashedFile> boot_disk;
    if (!has_image) {
      subject = original.disks.front().path.empty() ? image : original.disks.front().path;
      boot_disk = importer.with_checksum(convert_boot_disk(original, directory));
      directory.check_name(image, origin, *boot_disk);
    }
    const Volumes declared = imported_settings(resource).volumes;
    for (const auto& [name, disk] : sources) {
      subject = disk->path;
      volumes.emplace(name, convert_original(original, *disk, {disks.staging_directory(), observer},
                                             declared.at(name).bytes));
    }
    if (original.archive) copy_cdroms(*original.archive, resource, directory, subject);
    // The lock does not reach a block device, for which libvirt gives each VM its own device node.
    if (!original.archive) require_retired(find_original(host_, original.uuid).value_or(original));
    if (write_marks(original) != marks)
      refuse("a disk was written to while it was copied; stop what uses it, and apply again");
    // The image comes late, because its name is lost if the original runs again afterwards.
    subject = instance.value;
    observer("storing its disks", {});
    if (boot_disk) {
      (void)directory.add(image, origin, *boot_disk);
      if (!path_exists(image_path))
        importer.install(boot_disk->file, image);  // Another host has it.
    }
    disks.store(image_path, volumes, content);
  }
  await_retained_disk(agent, instance.value, id);
}

}  // namespace cierzo::ctl
