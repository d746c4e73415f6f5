// agentctl create NAME --image IMAGE: imports the image, has the leader write and store the
// manifest (agent/api/handlers/new_vm_draft.cpp), and waits for the guest.
#include <pwd.h>

#include <cstdlib>
#include <filesystem>
#include <sstream>

#include "agent/ctl/commands/image_import.hpp"
#include "agent/ctl/guests/first_answer.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "manifests/text_file.hpp"
#include "resources/common/ssh_key.hpp"
#include "resources/storage/cloud_images.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::size_t key_file_bytes_max = 256 * 1024;

struct NewVmOptions : WaitOptions {
  api::NewVmRequest request;  // The request receives the options that are texts.
  ImageImportOptions image;
  std::vector<std::string> key_files;
  std::uint32_t cpus = 0, vlan = 0;
  bool tpm = false, dry_run = false, prints = false, yes = false;
};

// The caller's private key is usually on a workstation, and then only authorized_keys has its
// public half.
std::set<std::string> list_own_key_files() {
  std::set<std::string> homes, files;
  if (const char* home = std::getenv("HOME")) homes.insert(home);
  const char* sudo_user = std::getenv("SUDO_USER");
  if (const passwd* account = sudo_user ? ::getpwnam(sudo_user) : nullptr)
    homes.insert(account->pw_dir);
  for (const std::string& home : homes) {
    std::error_code ignored;
    for (const auto& entry : std::filesystem::directory_iterator(home + "/.ssh", ignored)) {
      const std::string name = entry.path().filename();
      if (name == "authorized_keys" ||
          (name.starts_with("id_") && name.ends_with(".pub") && !name.ends_with("-cert.pub")))
        files.insert(entry.path());
    }
  }
  return files;
}

// The function skips keys with options, such as that of a backup server, which are not meant for a
// login.
std::string read_own_keys(const Context& context) {
  std::string keys, ignored;
  for (const std::string& file : list_own_key_files()) {
    std::istringstream lines(manifests::plain_text(
        read_bytes(file, context.in, key_file_bytes_max, ignored).value_or("")));
    for (std::string line; std::getline(lines, line);) {
      const bool is_plain =
          line.starts_with("ssh-") || line.starts_with("ecdsa-") || line.starts_with("sk-");
      if (is_plain && find_public_key_damage(line).empty() && !keys.contains(line))
        keys += line + "\n";
    }
  }
  return keys;
}

api::NewVmRequest make_vm_request(const Context& context, const NewVmOptions& options) {
  api::NewVmRequest request = options.request;
  const std::string& source = options.image.source;
  std::error_code ignored;
  request.set_will_import(
      source.contains('/') ||
      (!find_cloud_image(source) && std::filesystem::is_regular_file(source, ignored)));
  if (!request.will_import() && !options.image.name.empty())
    throw Refusal{exit_usage, "--image-name is only for a file or a URL"};
  request.set_image(request.will_import() ? checked_import_options(options.image).name : source);
  if (options.cpus != 0) request.set_cpus(options.cpus);
  request.set_vlan(options.vlan);
  request.set_tpm(options.tpm);
  if (options.key_files.empty()) request.set_ssh_keys(read_own_keys(context));
  for (const std::string& file : options.key_files)
    *request.mutable_ssh_keys() += read_input(context, file, key_file_bytes_max) + "\n";
  return request;
}

// Repeating the request does no harm, so a change of leader does not fail the command.
api::NewVmAnswer submit_vm(const Context& context, api::NewVmRequest request, bool dry_run) {
  request.set_dry_run(dry_run);
  return post_idempotent<api::NewVmAnswer>(context, "/v1/instances", request);
}

void await_new_vm(Context& context, const NewVmOptions& options, api::NewVmAnswer& vm) {
  const std::string& name = options.request.name();
  const Goals goals{{name, Ensure::running}};
  Progress progress(goals, options.needs_replicas);
  if (await_goals(context, options, progress) != api::ApplyOutcome::converged) {
    throw Refusal{progress.failed() ? exit_failed : exit_timed_out,
                  name + " was created, but is not ready" + prefixed(": ", progress.failure()),
                  "the cluster keeps trying; see: agentctl status " + name, progress.open()};
  }
  if (progress.stays_stopped(name))
    throw Refusal{exit_failed, name + " is stopped", "run: agentctl start " + name};
  if (vm.guest_setup() != "image" && options.request.ip() != "unmanaged")
    return await_first_answer(context, options, vm);
  vm.add_notes("open its screen in the web console, or with: agentctl console " + name +
               " --vnc SOCKET");
}

int run_create_vm(Context& context, const NewVmOptions& options) {
  const api::NewVmRequest request = make_vm_request(context, options);
  const api::NewVmAnswer preview = submit_vm(context, request, true);
  if (options.prints) return print_answer(context, preview, preview.manifest());
  // For an image that exists, the import checks that the source is the same.
  const bool imports =
      request.will_import() || !options.image.sha256.empty() || !preview.missing_image().empty();
  const std::string plan = preview.manifest() + "\n" +
                           (imports ? request.image() + " will be imported first\n" : "") +
                           show_plan(preview.plan());
  if (options.dry_run) return print_answer(context, preview, plan);
  if (preview.guest_setup() == "cloud-init" && request.ssh_keys().empty()) {
    throw Refusal{exit_failed, "~/.ssh has no public key to log in with; nothing was changed",
                  "make one with ssh-keygen, or name one with --ssh-key FILE"};
  }
  const bool shows_plan =
      context.interactive && !options.yes && !changes_nothing(preview.changes());
  if (shows_plan) context.messages() << plan << std::flush;
  if (imports) import_image(context, options.image);
  api::NewVmAnswer vm = submit_vm(context, request, false);
  if (!shows_plan) {
    api::ApplyAnswer stored;
    *stored.mutable_changes() = vm.changes();
    *stored.mutable_warnings() = vm.warnings();
    context.messages() << show_changes(stored) << std::flush;
  }
  if (!options.no_wait) await_new_vm(context, options, vm);
  std::string text = options.no_wait ? "stored; to see the progress, run: agentctl status\n"
                                     : request.name() + ": running\n";
  for (const std::string& note : vm.notes()) text += note + "\n";
  if (!options.no_wait && !vm.ssh_command().empty()) text += vm.ssh_command() + "\n";
  return print_answer(context, vm, text);
}

std::vector<Option> declare_create_vm(NewVmOptions& options) {
  api::NewVmRequest& request = options.request;
  const std::string listed =
      manifests::join(cloud_images(), ", ", [](const CloudImage& image) { return image.name; });
  return {
      Option("NAME", request.mutable_name(), "Name of the new resource").require(),
      Option("--image IMAGE", &options.image.source,
             listed + ", an image of the cluster, a file or a URL")
          .complete(Completion::file)
          .require(),
      Option("--image-name NAME", &options.image.name, "Name to import the file or URL under"),
      Option("--sha256 HEX", &options.image.sha256, "Checksum that the file or URL must have"),
      Option("--memory SIZE", request.mutable_memory(), "Memory, such as 4G"),
      Option("--cpus N", &options.cpus, "Number of vCPUs").accept_positive(),
      Option("--disk-size SIZE", request.mutable_disk_size(), "Size of the disk, such as 50G"),
      Option("--network NAME", request.mutable_network(), "Guest network, if there are several"),
      Option("--ip ADDRESS", request.mutable_ip(), "Address, or dhcp").show_default("a free one"),
      Option("--vlan TAG", &options.vlan, "VLAN, if it is not that of the network"),
      Option("--ssh-key FILE", &options.key_files, "Public keys to install").show_default("yours"),
      Option("--guest-setup MODE", request.mutable_guest_setup(),
             "What sets the address: cloud-init, agent or image")
          .accept({"cloud-init", "agent", "image"}),
      Option("--channel KIND", request.mutable_channel(),
             "For commands in the guest: agent or none")
          .accept({"agent", "none"}),
      Option("--firmware KIND", request.mutable_firmware(), "Firmware: bios, uefi or uefi-secure")
          .accept({"bios", "uefi", "uefi-secure"}),
      Option("--tpm", &options.tpm, "Add a TPM 2.0"),
      Option("--os KIND", request.mutable_os(), "Operating system: other or windows")
          .accept({"other", "windows"}),
      Option("--drivers ISO", request.mutable_drivers(),
             "ISO of the cluster for a second CD drive"),
      dry_run_option(options.dry_run),
      Option("--print", &options.prints, "Print the manifest, and change nothing"),
      yes_option(options.yes),
      no_wait_option(options),
      timeout_option(options)};
}

const Registration create_vm_subcommand(
    {.name = "create",
     .summary = "Create a VM from a cloud image, a disk or an ISO",
     .description = R"(
Imports the image if necessary, which needs the role admin, and stores the
manifest of one stateful VM. The VM gets a free address of the network's range,
or uses DHCP. A cloud image gets the keys of ~/.ssh/id_*.pub and
~/.ssh/authorized_keys, and the ssh command is printed once the guest answers.
An ISO image boots with a blank disk. An existing resource is never changed.
)",
     .examples = {"agentctl create wiki --image debian-13",
                  "agentctl create win --image ./win.iso --os windows --firmware uefi --tpm"}},
    declare_create_vm, run_create_vm);

}  // namespace
}  // namespace cierzo::ctl
