#include "agent/ctl/images/originals.hpp"

#include <algorithm>
#include <filesystem>
#include <sstream>

#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/images/image_directory.hpp"
#include "manifests/join.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/text.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/os/disk_lock.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/local/owner_file.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo::ctl {
namespace {

ProgramResult try_virsh(const api::LocalHostView& host, std::vector<std::string> words,
                        bool read_only = true) {
  if (read_only) words.insert(words.begin(), "--readonly");
  words.insert(words.begin(), {"virsh", "--quiet", "--connect", host.hypervisor()});
  return run_program(words, answer_deadline, {}, {.output_max = manifests::text_max});
}

std::string ask_virsh(const api::LocalHostView& host, const std::vector<std::string>& words) {
  const ProgramResult ended = try_virsh(host, words);
  if (ended.ok) return ended.output;
  throw Refusal{exit_failed, "virsh " + words.front() + " failed: " + brief(ended.output),
                "check that libvirt-clients is installed and libvirtd runs"};
}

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

// Returns a digest that changes whenever the original writes. A block device does not tell.
std::string state_digest(const Original& original) {
  std::string parts = original.uuid;
  for (const OriginalDisk& disk : original.disks) {
    const std::string identity = file_identity(disk.path);
    append_part(parts, identity.empty() ? random_hex(16) : identity);
  }
  return sha256(parts);
}

// A role may have its own template.
bool template_names(const Resource& resource, const std::string& path) {
  const auto names = [&](const std::string& text) {
    return text.find('"' + path + '"') != text.npos || text.find('\'' + path + '\'') != text.npos;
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
                    "without a path, and no `disk: shared`",
                "to scale it, apply it unchanged first, and then remove imported_from"};
}

constexpr Duration progress_in_place_every = std::chrono::milliseconds(200);
constexpr Duration progress_line_every = std::chrono::seconds(10);

// Prints the steps of a long command: a line for each, and its progress in place. Without a
// terminal the progress gets a line now and then.
class StepPrinter {
 public:
  explicit StepPrinter(const Context& context) : context_(context), lines_(context, {}) {}

  void print(const std::string& step, const std::string& progress = {});
  // Prints a line that does not begin a step.
  void print_line(const std::string& text) { lines_.print_line(text); }

 private:
  const Context& context_;
  Waiting lines_;
  std::string step_;
  Duration printed_at_{};
};

void StepPrinter::print(const std::string& step, const std::string& progress) {
  const bool in_place = context_.live && context_.output == Output::table;
  const Duration every = in_place ? progress_in_place_every : progress_line_every;
  if (step != step_) {
    step_ = step;
    lines_.print_line(step);
  } else if (progress.empty() || lines_.elapsed() - printed_at_ < every) {
    return;
  } else if (in_place) {
    lines_.overwrite("        " + progress);
  } else {
    lines_.print_line(step + ": " + progress);
  }
  printed_at_ = lines_.elapsed();
}

}  // namespace

std::optional<Original> find_original(const api::LocalHostView& host, const std::string& domain) {
  std::string uuid;
  for (const std::string& line :
       list_elements(ask_virsh(host, {"list", "--all", "--uuid", "--name"}))) {
    std::string listed, name;
    std::istringstream words(line);
    std::getline(words >> listed >> std::ws, name);
    if (listed == domain || name.substr(0, name.find_last_not_of(' ') + 1) == domain) uuid = listed;
  }
  if (uuid.empty()) return std::nullopt;
  const auto is_listed = [&](const char* scope, const char* filter) {
    return ask_virsh(host, {"list", "--uuid", scope, filter}).find(uuid) != std::string::npos;
  };
  const std::string xml = ask_virsh(host, {"dumpxml", "--inactive", uuid});
  Original original{read_original(xml), xml, !is_listed("--all", "--state-shutoff"),
                    is_listed("--all", "--autostart"), is_listed("--all", "--with-managed-save")};
  if (original.obstacles.empty() && is_listed("--all", "--transient")) {
    original.obstacles.push_back(
        "it is transient, and would vanish at its shutdown. Define it "
        "with virsh dumpxml and virsh define");
  }
  for (OriginalDisk& disk : original.disks) {
    if (disk.volume.empty()) continue;
    disk.path =
        list_elements(ask_virsh(host, {"vol-path", "--pool", disk.pool, "--vol", disk.volume}))
            .at(0);
  }
  return original;
}

std::string find_address(const api::LocalHostView& host, const Original& original) {
  for (const std::string source : {"agent", "lease", "arp"}) {
    // libvirt lets no read-only client ask the guest agent.
    const ProgramResult ended = try_virsh(
        host, {"domifaddr", "--full", "--source", source, original.uuid}, source != "agent");
    for (const std::string& line : list_elements(ended.output)) {
      const std::size_t at = line.find(original.mac);  // The name before it may have spaces.
      if (!ended.ok || at == line.npos) continue;
      std::string mac, protocol, address;
      std::istringstream(line.substr(at)) >> mac >> protocol >> address;
      if (protocol == "ipv4") return address.substr(0, address.find('/'));
    }
  }
  return {};
}

std::vector<std::string> commands_to_retire(const Original& original) {
  const std::string name = quote_argument(original.name);
  std::vector<std::string> commands;
  if (original.autostart) commands.push_back("virsh autostart --disable " + name);
  if (original.saved && !original.running) commands.push_back("virsh start " + name);
  if (original.saved || original.running) commands.push_back("virsh shutdown " + name);
  return commands;
}

std::string copied_disk_path(const api::LocalHostView& host, const Original& original,
                             const OriginalDisk& disk) {
  return host.state() + "/imported/" + original.uuid + "-" + disk.target + ".qcow2";
}

PendingImports::PendingImports(Context& context, const Declarations& request)
    : context_(context), request_(request) {
  for (const Resource& resource : request.resources) {
    // A resource with a revision comes from an export of the catalog, and has been copied before.
    if (resource.imported_from.empty() || resource.ensure == Ensure::absent ||
        resource.revision != 0)
      continue;
    host_ = api_get<api::LocalHostView>(context, "/v1/host");
    const std::string image = imported_image(resource);
    const auto status = api_get<api::StatusView>(context, "/v1/status");
    const bool is_new = stored_name(status, resource).empty();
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
          "use the template of: agentctl import " + quote_argument(original->name)};
    }
    if (!is_new) continue;
    if (!original->obstacles.empty())
      throw Refusal{exit_failed, original->name + " cannot be imported", {}, original->obstacles};
    imports_.push_back({&resource, image, *original});
  }
}

void PendingImports::copy_disks() {
  if (imports_.empty()) return;
  (void)api_post<api::PlanView>(context_, "/v1/plan", to_request(request_));  // It may be refused.
  for (const Import& import : imports_) {
    try {
      report_file_errors(import.original.name, [&] { copy(import); });
    } catch (const TaskError& error) {
      throw Refusal{exit_failed, error.message, error.hint, error.details};
    }
  }
}

void PendingImports::copy(const Import& import) {
  const Original& original = import.original;
  StepPrinter printer(context_);
  std::string subject;
  const auto observer = [&](const std::string& step, const std::string& done) {
    printer.print(subject + ": " + step, done);
  };
  const TaskControl uncanceled;
  const images::AgentClient agent{context_.socket, uncanceled};
  const images::ImageDirectory directory(agent, observer);
  std::vector<const OriginalDisk*> further;
  for (const OriginalDisk& disk : original.disks) {
    locks_.push_back(lock_against_writers(disk.path));
    if (!locks_.back()) refuse_errno(disk.path);
    const std::string path = copied_disk_path(host_, original, disk);
    if (!template_names(*import.resource, path)) {
      if (&disk != &original.disks.front())
        printer.print_line("warning: " + disk.path + " is not in the template, and is not copied");
      continue;
    }
    if (path_exists(path))
      refuse(path +
             " is left from an earlier import; delete it or, if that VM has run, move it away");
    further.push_back(&disk);
  }
  require_retired(find_original(host_, original.uuid).value_or(original));  // Now it stays off.

  // An existing image is used only if the original has not run since it was copied.
  const std::string origin = state_digest(original);
  std::optional<HashedFile> boot_disk;
  if (!directory.find(import.image, origin)) {
    subject = original.disks.front().path;
    boot_disk = directory.importer().flatten(subject, original.disks.front().format);
  }
  std::vector<std::pair<std::string, HashedFile>> copies;
  for (const OriginalDisk* disk : further) {
    const std::filesystem::path path = copied_disk_path(host_, original, *disk);
    make_qemu_directory(path.parent_path());
    subject = disk->path;
    copies.emplace_back(
        path.filename(),
        ImageImporter(path.parent_path(), observer).flatten(disk->path, disk->format));
  }
  if (boot_disk) (void)directory.add(import.image, origin, *boot_disk);
  for (const auto& [name, copied] : copies) {
    copied.file.finish();
    copied.file.link_as(name);
  }
}

}  // namespace cierzo::ctl
