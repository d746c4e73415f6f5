#include "agent/worker/backup/rehearsal.hpp"

#include <filesystem>
#include <sstream>

#include "agent/worker/backup/clone.hpp"
#include "agent/worker/backup/file_offer.hpp"
#include "agent/worker/backup/tasks.hpp"
#include "agent/worker/backup/test_vms.hpp"
#include "resources/common/lookup.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {
namespace {

constexpr const char* rehearsal_space_need = "a rehearsal needs a copy of the data";
constexpr Duration boot_permission_limit = std::chrono::minutes(1);
constexpr Duration boot_permission_poll = std::chrono::milliseconds(100);

void provide_rehearsed_disks(RunningTask& running, const HostDrivers& drivers,
                             const std::string& state_directory) {
  const jobs::Task& task = running.task;
  const DesiredResource source = read_desired(task.source());
  const Instance& vm = require_instance(source, task.part().source());
  const WorkDirectory directory(*drivers.backup, task.id(), &vm);
  const std::jthread guard =
      watch_headroom(drivers, vm.storage_class, rehearsal_space_need, running.control);
  serve_files(running, *drivers.transfers, [&] {
    const FetchedDisks disks = copy_present_disks(source, task.part(), drivers, state_directory,
                                                  directory.path, running.control);
    jobs::FileOffer offer;
    offer.set_disk_id(disks.disk_id);
    for (const auto& [volume, path] : disks.files) add_offered_file(offer, volume, path);
    return offer;
  });
}

void provide_rehearsed_image(RunningTask& running, const HostDrivers& drivers) {
  serve_files(running, *drivers.transfers, [&] {
    const std::string& name = running.task.part().images(0);
    const Image image = drivers.backup->find_image(name);
    if (!image.backing.empty())
      refuse("the image " + name +
             " has a backing file, so it cannot be sent; put it on all hosts");
    jobs::FileOffer offer;
    offer.set_format(image.format);
    add_offered_file(offer, "", image.path);
    if (!image.kernel) return offer;
    offer.set_cmdline(image.kernel->cmdline);
    add_offered_file(offer, "/kernel", image.kernel->kernel);
    if (!image.kernel->initrd.empty()) add_offered_file(offer, "/initrd", image.kernel->initrd);
    return offer;
  });
}

// Returns the disks that the change keeps, with the sizes that it gives them.
FetchedDisks fetch_rehearsed_disks(FileFetcher& fetcher, const jobs::Task& task,
                                   const Instance& vm) {
  FetchedDisks disks;
  for (const auto& part : task.partners()) {
    if (part.second.source() != vm.name.value) continue;
    const jobs::FileOffer offer = fetcher.await_offer(part.first);
    disks.disk_id = offer.disk_id();
    for (const auto& file : offer.files()) {
      const std::string& volume = file.first;
      if (volume.empty() ? part.second.volumes_only() : !vm.volumes.contains(volume)) continue;
      disks.files[volume] =
          fetcher.fetch(part.first, offer, volume, describe_disk(vm.name.value, volume));
      const std::uint64_t bytes = volume.empty() ? vm.disk_bytes : vm.volumes.at(volume).bytes;
      if (bytes > file.second.bytes()) std::filesystem::resize_file(disks.files[volume], bytes);
    }
  }
  return disks;
}

// A copied root disk is complete, and needs only the kernel of its image.
Image fetch_rehearsed_image(FileFetcher& fetcher, const jobs::Task& task,
                            const BackupDriver& driver, const std::string& name, bool needs_disk) {
  for (const auto& part : task.partners()) {
    if (part.second.images().empty() || part.second.images(0) != name) continue;
    const jobs::FileOffer offer = fetcher.await_offer(part.first);
    const auto fetch = [&](const std::string& file) {
      return offer.files().contains(file)
                 ? fetcher.fetch(part.first, offer, file, "the image " + name)
                 : "";
    };
    Image image{needs_disk ? fetch("") : "", offer.format(), {}};
    if (const std::string kernel = fetch("/kernel"); !kernel.empty())
      image.kernel = DirectKernel{kernel, fetch("/initrd"), offer.cmdline()};
    return image;
  }
  return driver.find_image(name);
}

// The client cannot check an overlay or an absolute path, for which hosts report no checksum.
// (rule H2: rehearsed revision)
std::string identify_image_files(const Image& image) {
  const DirectKernel boot = image.kernel.value_or(DirectKernel{});
  std::string identity = file_identity(boot.kernel) + " " + file_identity(boot.initrd);
  for (const BackingFile& file : image.chain()) identity += " " + file_identity(file.path);
  return identity;
}

// The copying may have taken hours. (rule H3: spare capacity only)
void await_boot_permission(RunningTask& running) {
  running.control.begin_step("checking the failover capacity");
  for (Duration waited{}; running.free_memory_kib == 0; waited += boot_permission_poll) {
    if (waited > boot_permission_limit)
      refuse("the host no longer has spare capacity for the test VMs; try again");
    running.control.pause(boot_permission_poll);
  }
}

// `output` is as for run_test_vms().
void boot_rehearsed_vms(RunningTask& running, const HostDrivers& drivers, std::string& output) {
  const jobs::Task& task = running.task;
  const DesiredResource desired = read_desired(task.rehearsal().declaration());
  const Instance* stateful = find_by(desired.instances, &Instance::stateful, true);
  const Instance& first = stateful ? *stateful : desired.instances.front();
  const WorkDirectory directory(*drivers.backup, task.id(), &first);
  const std::jthread guard =
      watch_headroom(drivers, first.storage_class, rehearsal_space_need, running.control);
  FileFetcher fetcher(running, directory.path);
  std::map<InstanceName, FetchedDisks> disks;
  std::map<std::string, bool> needs_disk;  // By image.
  for (const Instance& vm : desired.instances) {
    disks[vm.name] = fetch_rehearsed_disks(fetcher, task, vm);
    needs_disk[vm.image] |= !disks[vm.name].files.contains("");
  }
  std::map<std::string, Image> images;
  std::map<std::string, std::string> identities;
  for (const auto& [name, is_needed] : needs_disk) {
    images[name] = fetch_rehearsed_image(fetcher, task, *drivers.backup, name, is_needed);
    identities[name] = identify_image_files(images[name]);
  }
  await_boot_permission(running);
  const auto sandbox = drivers.backup->make_sandbox(directory.path, running.control);
  std::set<InstanceName> booted;
  for (Instance vm : desired.instances) {
    for (const jobs::Rehearsal::Cpu& cpu : task.rehearsal().common_cpus()) {
      if (cpu.role() == vm.roles.front().value)
        vm.common_cpu = {cpu.model(), cpu.features(), cpu.model_features()};
    }
    running.control.check();
    running.control.begin_step("booting the test VM of " + vm.name.value);
    sandbox->start(vm, images.at(vm.image), disks.at(vm.name));
    booted.insert(vm.name);
  }
  const FinalCheck last{task.rehearsal().check(), {task.rehearsal().check_instance()}};
  if (task.has_source())
    start_previous_services(read_desired(task.source()), desired, *sandbox, running.control);
  if (run_test_vms(desired, booted, *sandbox, running.control, output, last) == 0)
    running.control.warn(
        "no role has a health check, so only the boot and the start were rehearsed");
  for (const auto& [name, image] : images) {
    if (identify_image_files(image) != identities.at(name))
      refuse("the image " + name + " was replaced meanwhile; repeat the rehearsal");
  }
}

}  // namespace

void perform_rehearsal_task(RunningTask& running, const HostDrivers& drivers,
                            const std::string& state_directory) {
  const backup::Part& part = running.task.part();
  if (!part.source().empty()) return provide_rehearsed_disks(running, drivers, state_directory);
  if (!part.images().empty()) return provide_rehearsed_image(running, drivers);
  std::string output;
  const Outcome outcome = guarded([&] { boot_rehearsed_vms(running, drivers, output); });
  std::vector<std::string> lines;
  std::istringstream stream(output);
  for (std::string line; std::getline(stream, line);) lines.push_back(line);
  if (!outcome.ok()) throw TaskError{outcome.text, {}, lines};
  for (const std::string& line : lines) running.print(line);
}

}  // namespace cierzo
