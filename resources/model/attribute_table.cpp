#include "resources/model/attribute_table.hpp"

#include <algorithm>
#include <utility>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/number.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/units.hpp"
#include "resources/model/image.hpp"
#include "resources/model/storage/storage_class.hpp"

namespace cierzo {
namespace {

template <class Owner, class Member>
auto copy_of(Member Owner::*member) {
  return [=](const Owner& from, Owner& to) { to.*member = from.*member; };
}

// One of a fixed set of words.
template <class Owner, class Enum>
AttributeAccess<Owner> choice_of(Enum Owner::*member,
                                 const std::vector<std::pair<std::string, Enum>>& words) {
  AttributeAccess<Owner> access;
  for (const auto& word : words) access.choices.push_back(word.first);
  access.print = [=](const Owner& from) {
    const auto found =
        std::ranges::find(words, from.*member, &std::pair<std::string, Enum>::second);
    return found == words.end() ? words.front().first : found->first;
  };
  access.parse = [=](Owner& to, const std::string& text) -> ValueError {
    const auto found = std::ranges::find(words, text, &std::pair<std::string, Enum>::first);
    if (found == words.end()) return "unknown value";
    to.*member = found->second;
    return {};
  };
  access.copy = copy_of(member);
  return access;
}

// Any text. `member` returns a reference to the string.
template <class Member>
AttributeAccess<VmSettings> any_text(Member member) {
  return {[=](const VmSettings& from) { return member(from); },
          [=](VmSettings& to, const std::string& text) {
            member(to) = text;
            return ValueError{};
          },
          [=](const VmSettings& from, VmSettings& to) { member(to) = member(from); }};
}

AttributeAccess<VmSettings> name_of_class() {
  return {[](const VmSettings& from) { return print_class(from.storage_class); },
          [](VmSettings& to, const std::string& text) -> ValueError {
            if (!is_class_name(text)) return std::string("expected a name of ") + class_name_rule;
            to.storage_class = parse_class(text);
            return {};
          },
          copy_of(&VmSettings::storage_class)};
}

// The row of a Secret, which fits no other kind of row. `member` returns a reference to it.
template <class Member>
BuiltInAttribute secret_row(BuiltInAttribute row, Member member) {
  row.vm = {[=](const VmSettings& from) { return member(from).reveal(); },
            [=](VmSettings& to, const std::string& text) {
              member(to) = text;
              return ValueError{};
            },
            [=](const VmSettings& from, VmSettings& to) { member(to) = member(from); }};
  row.secret = true;
  return row;
}

// A list, as a text with one element per line. `member` returns a reference to the vector.
template <class Member>
AttributeAccess<VmSettings> any_list(Member member) {
  return {[=](const VmSettings& from) { return manifests::join(member(from), "\n"); },
          [=](VmSettings& to, const std::string& text) {
            member(to) = list_elements(text);
            return ValueError{};
          },
          [=](const VmSettings& from, VmSettings& to) { member(to) = member(from); }};
}

std::vector<std::pair<std::string, Disk>> disk_words() {
  std::vector<std::pair<std::string, Disk>> words;
  for (const Disk disk : disk_kinds) words.emplace_back(storage_traits(disk).name, disk);
  return words;
}

ValueError parse_resource_name(Resource& to, const std::string& text) {
  to.name.value = text;  // The parser validates it, because it can also come from the title.
  return {};
}

ValueError parse_renamed_from(Resource& to, const std::string& text) {
  if (!text.empty() && !manifests::is_alnum_or(text, "-")) return "must be the name of a resource";
  to.renamed_from.value = text;
  return {};
}

ValueError parse_vm_mem(VmSettings& to, const std::string& text) {
  const auto kib = parse_memory_kib(text);
  if (!kib)
    return "must be a size with the unit K, M, G or T (powers of 1024), such as 512M or 1.5G";
  // The thesis has KiB without a unit. A number too small for that is meant as MiB or GiB.
  if (const ValueError error = *kib < 128 * 1024 ? check_memory_unit(text) : ValueError{})
    return *error + " (without one it is KiB, too little to boot a guest)";
  if (*kib < 16 * 1024) return "must be at least 16 MiB";
  to.memory_kib = *kib;
  return {};
}

ValueError parse_vm_ncpu(VmSettings& to, const std::string& text) {
  const int count = manifests::parse_number<int>(text).value_or(0);
  if (count < 1 || count > 512) return "must be from 1 to 512";
  to.vcpus = count;
  return {};
}

ValueError parse_cpu_model(VmSettings& to, const std::string& text) {
  if (text == "host-model" || text == "host-passthrough" || text.size() > 64 ||
      (!text.empty() && !manifests::is_alnum_or(text, "-_.")))
    return "must be common, host, or a CPU model such as Skylake-Server";
  to.cpu_model = text;
  return {};
}

ValueError parse_machine_version(VmSettings& to, const std::string& text) {
  const bool is_version = text.size() <= 8 && manifests::consists_of(text, "0123456789.") &&
                          std::ranges::count(text, '.') == 1 && text.front() != '.' &&
                          text.back() != '.';
  if (!text.empty() && !is_version) return "must be a version of QEMU, such as 10.0";
  to.machine_version = text;
  return {};
}

std::string print_memory_max(const VmSettings& from) {
  return from.memory_max_kib == 0 ? "" : print_memory(from.memory_max_kib);
}

ValueError parse_memory_max(VmSettings& to, const std::string& text) {
  VmSettings parsed;
  parsed.memory_kib = 0;
  if (!text.empty() && !is_off(text)) {
    if (const ValueError expected = parse_vm_mem(parsed, text)) return expected;
  }
  to.memory_max_kib = parsed.memory_kib;
  return {};
}

std::string print_vcpus_max(const VmSettings& from) {
  return from.vcpus_max == 0 ? "" : std::to_string(from.vcpus_max);
}

// QEMU needs a virtual IOMMU for more than 255.
ValueError parse_vcpus_max(VmSettings& to, const std::string& text) {
  const auto count = manifests::parse_number<int>(text);
  if (!text.empty() && !is_off(text) && (!count || *count < 1 || *count > 255))
    return "must be from 1 to 255, or off";
  to.vcpus_max = count.value_or(0);
  return {};
}

// An IDE controller has four slots, and the root disk takes one.
ValueError parse_cdroms(VmSettings& to, const std::string& text) {
  const std::vector<std::string> names = list_elements(text);
  if (names.size() > 3) return "must be at most 3 images";
  if (!std::ranges::all_of(names, is_iso_name)) {
    return "must name files in the image directory that end in .iso; add one with: agentctl image "
           "import FILE.iso";
  }
  to.cdroms = names;
  return {};
}

std::string print_root_size(const VmSettings& from) {
  return from.disk_bytes == 0 ? "" : print_disk_size(from.disk_bytes);
}

ValueError parse_root_size(VmSettings& to, const std::string& text) {
  if (!text.empty()) return parse_disk_size(text, to.disk_bytes);
  to.disk_bytes = 0;
  return {};
}

// "data 20 GiB at /var/lib/mysql, logs 1 GiB as sdb". Manifests have a mapping instead
// (resources/schema/volumes.hpp).
std::string print_volumes(const VmSettings& from) {
  return manifests::join(from.volumes, ", ", [](const Volumes::value_type& entry) {
    const Volume& volume = entry.second;
    const auto part = [](const char* word, const std::string& value) {
      return value.empty() ? value : word + value;
    };
    return entry.first + " " + print_disk_size(volume.bytes) + (volume.thin ? " thin" : "") +
           part(" at ", volume.mount) + part(" as ", volume.target) + part(" on ", volume.bus) +
           part(" serial ", volume.serial);
  });
}

ValueError parse_first_mac(Resource& to, const std::string& text) {
  const auto mac = parse_mac(text);
  if (!mac) return "must be a unicast MAC address such as 52:54:00:01:00:00";
  to.first_mac = print_mac(*mac);
  return {};
}

ValueError parse_priority(Resource& to, const std::string& text) {
  const auto number = manifests::parse_number<int>(text);
  if (!number || *number < -1000 || *number > 1000) {
    return "must be an integer from -1000 to 1000";
  }
  to.priority = *number;
  return {};
}

// Manifests have a mapping instead of this text (resources/schema/backup/settings.hpp).
std::string print_backup(const Resource& from) {
  return from.backup ? to_string(*from.backup) : "";
}

ValueError parse_imported_from(Resource& to, const std::string& text) {
  std::string shape = text;
  std::ranges::replace_if(
      shape, [](char c) { return manifests::is_digit(c) || (c >= 'a' && c <= 'f'); }, '0');
  const bool is_path = text.starts_with('/') && std::ranges::none_of(text, manifests::is_control);
  if (!text.empty() && !is_path && shape != "00000000-0000-0000-0000-000000000000")
    return "must be the UUID of a libvirt VM or the absolute path of an OVA";
  to.imported_from = text;
  return {};
}

std::optional<Duration> parse_up_to_a_day(const std::string& text, int least_seconds) {
  return parse_duration(text, std::chrono::seconds(least_seconds), std::chrono::days(1));
}

std::string print_duration_or_off(Duration duration) {
  return duration == Duration::zero() ? "off" : print_duration(duration);
}

// With `may_be_off`, the word "off" stands for 0.
AttributeAccess<VmSettings> timeout_of(Duration GuestTimeouts::*member, bool may_be_off = false) {
  const auto print = [=](const VmSettings& from) {
    return print_duration_or_off(from.timeouts.*member);
  };
  const auto parse = [=](VmSettings& to, const std::string& text) -> ValueError {
    const auto time = may_be_off && is_off(text) ? Duration::zero() : parse_up_to_a_day(text, 5);
    if (!time) {
      return std::string("must be a time from 5s to 24h, such as 90s or 10m") +
             (may_be_off ? ", or off" : "");
    }
    to.timeouts.*member = *time;
    return {};
  };
  return {print, parse, [=](const VmSettings& from, VmSettings& to) {
            to.timeouts.*member = from.timeouts.*member;
          }};
}

AttributeAccess<VmSettings> number_of_copies() {
  return {[](const VmSettings& from) { return std::to_string(from.replication.copies); },
          [](VmSettings& to, const std::string& text) -> ValueError {
            if (text != "2" && text != "3") return "must be 2 or 3";
            to.replication.copies = text.front() - '0';
            return {};
          },
          [](const VmSettings& from, VmSettings& to) {
            to.replication.copies = from.replication.copies;
          }};
}

// A time, or "auto" for none. `member` returns a reference to the optional.
template <class Member>
AttributeAccess<VmSettings> time_or_auto(Member member) {
  return {
      [=](const VmSettings& from) { return member(from) ? print_duration(*member(from)) : "auto"; },
      [=](VmSettings& to, const std::string& text) -> ValueError {
        const auto time = parse_up_to_a_day(text, 0);
        if (!time && text != "auto") return "must be a time from 0s to 24h, such as 10m, or auto";
        member(to) = time;
        return {};
      },
      [=](const VmSettings& from, VmSettings& to) { member(to) = member(from); }};
}

std::string print_recovery_goal(const Resource& from) {
  return print_duration_or_off(from.recover_within);
}

ValueError parse_recovery_goal(Resource& to, const std::string& text) {
  const auto time = is_off(text) ? Duration::zero() : parse_up_to_a_day(text, 1);
  if (!time) return "must be a time from 1s to 24h, such as 30s, or off";
  to.recover_within = *time;
  return {};
}

std::string print_scrub_interval(const VmSettings& from) {
  return print_duration_or_off(from.replication.scrub_interval);
}

ValueError parse_scrub_interval(VmSettings& to, const std::string& text) {
  const auto interval = is_off(text)
                            ? Duration::zero()
                            : parse_duration(text, std::chrono::minutes(1), std::chrono::days(365));
  if (!interval) return "must be a time from 1m to 365d, such as 1w, or off";
  to.replication.scrub_interval = *interval;
  return {};
}

void copy_scrub_interval(const VmSettings& from, VmSettings& to) {
  to.replication.scrub_interval = from.replication.scrub_interval;
}

// A limit, or "off" for 0. `read` returns 0 for a text that is invalid.
AttributeAccess<VmSettings> limit_of(std::uint64_t IoLimits::*member, auto print, auto read,
                                     const std::string& expected) {
  return {[=](const VmSettings& from) -> std::string {
            return from.limits.*member == 0 ? "off" : print(from.limits.*member);
          },
          [=](VmSettings& to, const std::string& text) -> ValueError {
            const std::uint64_t limit = read(text);
            if (limit == 0 && !is_off(text)) return "must be " + expected + ", or off";
            to.limits.*member = limit;
            return {};
          },
          [=](const VmSettings& from, VmSettings& to) { to.limits.*member = from.limits.*member; }};
}

// `least` and `most` are in bytes per second.
AttributeAccess<VmSettings> bandwidth_of(std::uint64_t IoLimits::*member, std::uint64_t least,
                                         std::uint64_t most) {
  const auto read = [=](const std::string& text) {
    const std::uint64_t rate = parse_rate(text).value_or(0);
    return rate >= least && rate <= most ? rate : 0;
  };
  return limit_of(member, print_rate, read,
                  "a rate from " + print_rate(least) + " to " + print_rate(most) +
                      ", such as 50MiB/s or 400Mbit/s");
}

AttributeAccess<VmSettings> number_of_requests() {
  const auto print = [](std::uint64_t count) { return std::to_string(count); };
  const auto read = [](const std::string& text) {
    const std::uint64_t count = manifests::parse_number<std::uint64_t>(text).value_or(0);
    return count >= 10 && count <= 10'000'000 ? count : 0;
  };
  return limit_of(&IoLimits::disk_iops, print, read, "from 10 to 10000000");
}

ValueError parse_allowed_addresses(VmSettings& to, const std::string& text) {
  std::vector<std::string> entries = list_elements(text);
  const auto is_valid = [](const std::string& address) {
    return parse_mac(address) || parse_prefix(address);
  };
  if (text != any_address &&
      (entries.size() > allowed_addresses_max || !std::ranges::all_of(entries, is_valid))) {
    return "must be `any`, or up to 64 IP addresses, networks and MAC addresses, such as "
           "[10.0.0.5, 10.1.0.0/24]; a network begins with its first address";
  }
  to.allowed_addresses = std::move(entries);
  return {};
}

}  // namespace

// ResourceReader::read_built_in reads the attributes that name files or depend on each other.
const std::vector<BuiltInAttribute>& built_in_attributes() {
  // clang-format off
  static const std::vector<BuiltInAttribute> table = {
      {.name = "ensure", .summary = "`running`, `stopped` or `absent`",
       .default_note = "required",
       .resource = choice_of(&Resource::ensure, {{"running", Ensure::running},
                                                 {"stopped", Ensure::stopped},
                                                 {"absent", Ensure::absent}}),
       .reserved = true, .token_may_set = true},
      {.name = "name", .summary = "Resource name, unique in the cluster",
       .default_note = "the title",
       .resource = {.parse = parse_resource_name}, .reserved = true, .token_may_set = true,
       .is_text = true},
      {.name = "vm_mem", .summary = "Memory: `512M`, `1.5 GiB`, or in a manifest a number of KiB",
       .vm = {[](const VmSettings& vm) { return print_memory(vm.memory_kib); }, parse_vm_mem,
              copy_of(&VmSettings::memory_kib)},
       .reserved = true, .restart_key = "memory", .token_may_set = true},
      {.name = "vm_ncpu", .summary = "Number of vCPUs",
       .vm = {[](const VmSettings& vm) { return std::to_string(vm.vcpus); }, parse_vm_ncpu,
              copy_of(&VmSettings::vcpus)},
       .reserved = true, .restart_key = "vcpus", .token_may_set = true},
      {.name = "vm_mem_max", .summary = "`vm_mem` can rise up to this without a restart",
       .vm = {print_memory_max, parse_memory_max, copy_of(&VmSettings::memory_max_kib)},
       .if_empty = "off", .restart_key = "memory_max", .token_may_set = true},
      {.name = "vm_ncpu_max", .summary = "`vm_ncpu` can rise up to this without a restart",
       .vm = {print_vcpus_max, parse_vcpus_max, copy_of(&VmSettings::vcpus_max)},
       .if_empty = "off", .restart_key = "vcpus_max", .token_may_set = true},
      {.name = "vm_domain", .summary = "Path of a domain XML template",
       .vm = any_text([](auto& vm) -> auto& { return vm.domain_template; }),
       .reserved = true, .shown_as = ShownAs::changed, .if_empty = "built-in",
       .restart_key = "template", .token_may_set = true},
      {.name = "pool", .summary = "Allowed hosts, in order of preference",
       .vm = any_list([](auto& vm) -> auto& { return vm.pool; }),
       .reserved = true, .shown_as = ShownAs::list, .if_empty = "all hosts", .token_may_set = true},
      {.name = "disk_mode", .summary = "`local`, `replicated`, `rbd` or `shared`",
       .default_note = "`replicated` if stateful, else `local`",
       .vm = choice_of(&VmSettings::disk, disk_words()),
       .reserved = true, .restart_key = "disk_mode", .token_may_set = true},
      {.name = "on_isolation", .summary = "`pause` or `ignore`",
       .vm = choice_of(&VmSettings::on_isolation, {{"pause", OnIsolation::pause},
                                                   {"ignore", OnIsolation::ignore}}),
       .reserved = true},
      {.name = "starting_mac_address", .summary = "MAC address of the first VM",
       .default_note = "from the IP address",
       .resource = {[](const Resource& resource) { return resource.first_mac; }, parse_first_mac},
       .reserved = true, .if_empty = "derived",
       .is_text = true},
      {.name = "guest_setup", .summary = "`agent`, `cloud-init` or `image`",
       .vm = choice_of(&VmSettings::network, {{"agent", NetworkBy::agent},
                                              {"cloud-init", NetworkBy::cloud_init},
                                              {"image", NetworkBy::image}}),
       .restart_key = "guest_setup", .token_may_set = true},
      secret_row({.name = "user_data", .summary = "File for cloud-init", .token_may_set = true},
                 [](auto& vm) -> auto& { return vm.cloud_init.user_data; }),
      {.name = "ssh_authorized_keys", .summary = "Public keys for cloud-init",
       .vm = any_list([](auto& vm) -> auto& { return vm.cloud_init.ssh_keys; }),
       .shown_as = ShownAs::changed, .token_may_set = true},
      {.name = "vm_user", .summary = "Ignored", .reserved = true, .token_may_set = true,
       .is_text = true},
      {.name = "pm_user", .summary = "Ignored", .reserved = true, .token_may_set = true,
       .is_text = true},
      {.name = "pm_password", .summary = "Ignored", .reserved = true, .token_may_set = true,
       .is_text = true},
      {.name = "root_password", .summary = "Ignored", .reserved = true, .token_may_set = true,
       .is_text = true},
      {.name = "update", .summary = "`rolling` or `manual`",
       .resource = choice_of(&Resource::update, {{"rolling", Update::rolling},
                                                 {"manual", Update::manual}}),
       .token_may_set = true},
      {.name = "priority", .summary = "From -1000 to 1000; higher starts first",
       .resource = {[](const Resource& resource) { return std::to_string(resource.priority); },
                    parse_priority}},
      {.name = "channel", .summary = "`agent` (QEMU guest agent), `ssh` or `none`",
       .vm = choice_of(&VmSettings::access, {{"agent", GuestAccess::qemu_agent},
                                             {"ssh", GuestAccess::ssh},
                                             {"none", GuestAccess::none}}),
       .restart_key = "channel", .token_may_set = true},
      {.name = "ssh_user", .summary = "User for `channel: ssh`",
       .default_note = "`root`",
       .vm = any_text([](auto& vm) -> auto& { return vm.ssh.user; }),
       .if_empty = "none", .restart_key = "ssh_user", .token_may_set = true},
      secret_row({.name = "ssh_key", .summary = "Private key file for `channel: ssh`",
                  .default_note = "the host's key", .token_may_set = true},
                 [](auto& vm) -> auto& { return vm.ssh.key; }),
      {.name = "disk_size", .summary = "Size of the root disk, such as `20G`; it can only grow",
       .default_note = "the image's",
       .vm = {print_root_size, parse_root_size, copy_of(&VmSettings::disk_bytes)},
       .if_empty = "the image's", .restart_key = "disk_size", .token_may_set = true},
      {.name = "volumes", .summary = "Data volumes: `{NAME: {size: 20G, mount: PATH}}`",
       .vm = {.print = print_volumes, .copy = copy_of(&VmSettings::volumes)},
       .shown_as = ShownAs::list, .if_empty = "none", .restart_key = "volumes",
       .token_may_set = true},
      {.name = "storage_class", .summary = "Storage class of the root disk and the volumes",
       .vm = name_of_class(), .restart_key = "storage_class", .token_may_set = true,
       .is_text = true},
      {.name = "backup", .summary = "Backup policy: `{repo: REPOSITORY, every: 1h}`",
       .resource = {print_backup},
       .if_empty = "off"},
      {.name = "freeze", .summary = "Whether backups and snapshots freeze the guest's file systems",
       .vm = choice_of(&VmSettings::freeze, {{"true", true}, {"false", false}}),
       .token_may_set = true},
      {.name = "imported_from", .summary = "libvirt VM (UUID) or OVA that `apply` copies",
       .resource = {[](const Resource& resource) { return resource.imported_from; },
                    parse_imported_from},
       .if_empty = "none",
       .is_text = true},
      {.name = "renamed_from", .summary = "Previous name of the resource, whose VMs it keeps",
       .resource = {[](const Resource& resource) { return resource.renamed_from.value; },
                    parse_renamed_from},
       .if_empty = "none", .token_may_set = true,
       .is_text = true},
      {.name = "hang_timeout", .summary = "Time until a hung guest is reset, or `off`",
       .vm = timeout_of(&GuestTimeouts::hang, true), .token_may_set = true},
      {.name = "boot_timeout", .summary = "Time that a guest gets to boot",
       .vm = timeout_of(&GuestTimeouts::boot), .token_may_set = true},
      {.name = "shutdown_timeout", .summary = "Time that a guest gets to shut down",
       .vm = timeout_of(&GuestTimeouts::shutdown), .token_may_set = true},
      {.name = "watchdog", .summary = "`true` adds a watchdog device that resets the VM",
       .vm = choice_of(&VmSettings::watchdog, {{"false", false}, {"true", true}}),
       .restart_key = "watchdog", .token_may_set = true},
      {.name = "disk_format", .summary = "Format of a shared disk: `raw` or `qcow2`",
       .default_note = "recorded at the first start",
       .vm = choice_of(&VmSettings::disk_format, {{"recorded", std::string()},
                                                  {"raw", std::string("raw")},
                                                  {"qcow2", std::string("qcow2")}}),
       .token_may_set = true},
      {.name = "allowed_addresses", .summary = "Further addresses that the guest may use, or `any`",
       .vm = {[](const VmSettings& vm) { return manifests::join(vm.allowed_addresses, "\n"); },
              parse_allowed_addresses, copy_of(&VmSettings::allowed_addresses)},
       .shown_as = ShownAs::list, .if_empty = "none", .restart_key = "allowed_addresses",
       .token_may_set = true},
      {.name = "link", .summary = "`up`, or `down` for no network, scripts or health checks",
       .vm = choice_of(&VmSettings::link_down, {{"up", false}, {"down", true}}),
       .restart_key = "link", .is_live = true, .token_may_set = true},
      {.name = "copies", .summary = "Copies of a replicated disk: 2 or 3",
       .vm = number_of_copies(), .token_may_set = true},
      {.name = "replica_timeout", .summary = "Time to wait for the host of a replica, or `auto`",
       .vm = time_or_auto([](auto& vm) -> auto& { return vm.replication.timeout; }),
       .token_may_set = true},
      {.name = "failover_delay",
       .summary = "Time to wait for a lost host before a reboot, or `auto` for the cluster's",
       .vm = time_or_auto([](auto& vm) -> auto& { return vm.failover_delay; }),
       .token_may_set = true},
      {.name = "recover_within", .summary = "Longest acceptable predicted recovery time, or `off`",
       .resource = {print_recovery_goal, parse_recovery_goal}, .token_may_set = true},
      {.name = "protected", .summary = "Whether changes that delete or replace data are refused",
       .resource = choice_of(&Resource::is_protected, {{"false", false}, {"true", true}})},
      {.name = "scrub_interval", .summary = "Time between scrubs of a replicated disk, or `off`",
       .vm = {print_scrub_interval, parse_scrub_interval, copy_scrub_interval},
       .token_may_set = true},
      {.name = "scsi_disks", .summary = "Disks on SCSI, for TRIM: `none`, `volumes` or `all`",
       .default_note = "`volumes` for new replicated volumes, else `none`",
       .vm = choice_of(&VmSettings::scsi_disks, {{"none", ScsiDisks::none},
                                                 {"volumes", ScsiDisks::volumes},
                                                 {"all", ScsiDisks::all}}),
       .restart_key = "scsi_disks", .token_may_set = true},
      {.name = "disk_bandwidth",
       .summary = "Limit for all disks of a VM, such as `100MiB/s`",
       .vm = bandwidth_of(&IoLimits::disk_bandwidth, 1 << 20, 100ULL << 30),
       .restart_key = "disk_bandwidth", .is_live = true},
      {.name = "disk_iops",
       .summary = "Limit for all disks of a VM, in requests per second",
       .vm = number_of_requests(),
       .restart_key = "disk_iops", .is_live = true},
      {.name = "network_bandwidth",
       .summary = "Limit for each interface and direction, such as `100Mbit/s`",
       .vm = bandwidth_of(&IoLimits::network_bandwidth, 125'000, 3ULL << 30),
       .restart_key = "network_bandwidth", .is_live = true},
      {.name = "firmware", .summary = "`bios`, `uefi` or `uefi-secure` (Secure Boot)",
       .vm = choice_of(&VmSettings::firmware, {{"bios", Firmware::bios},
                                               {"uefi", Firmware::uefi},
                                               {"uefi-secure", Firmware::uefi_secure}}),
       .restart_key = "firmware", .token_may_set = true},
      {.name = "cpu_model", .summary = "`common`, `host`, or a model such as `Skylake-Server`",
       .default_note = "the template's, else `common`",
       .vm = {[](const VmSettings& vm) { return vm.cpu_model; }, parse_cpu_model,
              copy_of(&VmSettings::cpu_model)},
       .if_empty = "default", .restart_key = "cpu_model", .token_may_set = true,
       .is_text = true},
      {.name = "machine_version", .summary = "Version of the machine type, such as `'10.0'`",
       .default_note = "the template's, else pinned at creation",
       .vm = {[](const VmSettings& vm) { return vm.machine_version; }, parse_machine_version,
              copy_of(&VmSettings::machine_version)},
       .if_empty = "default", .restart_key = "machine_version", .token_may_set = true,
       .is_text = true},
      {.name = "tpm", .summary = "`true` adds an emulated TPM 2.0",
       .vm = choice_of(&VmSettings::tpm, {{"false", false}, {"true", true}}),
       .restart_key = "tpm", .token_may_set = true},
      {.name = "os", .summary = "`windows` adds the hardware that Windows expects; or `other`",
       .vm = choice_of(&VmSettings::os, {{"other", GuestOs::other}, {"windows", GuestOs::windows}}),
       .restart_key = "os", .token_may_set = true},
      {.name = "display", .summary = "`none` or `vnc`",
       .vm = choice_of(&VmSettings::display, {{"none", Display::none}, {"vnc", Display::vnc}}),
       .restart_key = "display", .token_may_set = true},
      {.name = "cdrom", .summary = "ISO images in the image directory",
       .vm = {[](const VmSettings& vm) { return manifests::join(vm.cdroms, "\n"); }, parse_cdroms,
              copy_of(&VmSettings::cdroms)},
       .shown_as = ShownAs::list, .if_empty = "none", .restart_key = "cdrom", .is_live = true,
       .token_may_set = true},
      {.name = "standby",
       .summary = "`true` keeps a second VM booted, for a failover without a boot",
       .vm = choice_of(&VmSettings::standby, {{"false", false}, {"true", true}}),
       .token_may_set = true},
  };
  // clang-format on
  return table;
}

std::string BuiltInAttribute::print(const Resource& from) const {
  return vm.print ? vm.print(from) : resource.print ? resource.print(from) : "";
}

ValueError BuiltInAttribute::parse(Resource& to, const std::string& text) const {
  return vm.parse ? vm.parse(to, text) : resource.parse ? resource.parse(to, text) : ValueError{};
}

const std::vector<std::string>& BuiltInAttribute::choices() const {
  return is_vm_attribute() ? vm.choices : resource.choices;
}

const BuiltInAttribute* find_built_in(std::string_view name) {
  return find_by(built_in_attributes(), &BuiltInAttribute::name, name);
}

bool is_vm_attribute(std::string_view name) {
  const BuiltInAttribute* attribute = find_built_in(name);
  return attribute && attribute->is_vm_attribute();
}

bool is_reserved(std::string_view name) {
  const BuiltInAttribute* attribute = find_built_in(name);
  return attribute && attribute->reserved;
}

std::vector<std::string> vm_attribute_names() {
  std::vector<std::string> names;
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    if (attribute.is_vm_attribute()) names.emplace_back(attribute.name);
  }
  return names;
}

ValueError parse_disk_size(const std::string& text, std::uint64_t& bytes) {
  const auto kib = parse_memory_kib(text);
  if (!kib || text.find_first_of("MGT") == text.npos) {
    return "must be a size with the unit M, G or T, such as 20G, and at most 64T";
  }
  if (*kib < 32 * 1024) return "must be at least 32M";
  bytes = *kib * 1024;
  return {};
}

ValueError check_memory_unit(const std::string& text) {
  if (!manifests::consists_of(text, "0123456789.")) return {};
  return "needs a unit, such as " + text + "M or " + text + "G";
}

std::vector<std::string> list_elements(std::string_view text) {
  std::vector<std::string> lines;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    lines.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

void set_override(VmOverrides& overrides, const BuiltInAttribute& attribute,
                  const VmSettings* from) {
  attribute.vm.copy(from ? *from : VmSettings{}, overrides.values);
  if (from) {
    overrides.names.emplace(attribute.name);
  } else {
    overrides.names.erase(std::string(attribute.name));
  }
}

std::map<std::string, std::string> print_attributes(const Resource& resource, bool only_secrets) {
  std::map<std::string, std::string> all =
      only_secrets ? reveal(resource.secrets) : resource.attributes;
  for (const auto& [name, role] : resource.roles) {
    if (role.stateful && !only_secrets)
      all[name.value + "." + stateful_field] = *role.stateful ? "true" : "false";
    for (const std::string& overridden : role.overrides.names) {
      const BuiltInAttribute* attribute = find_built_in(overridden);
      if (attribute && attribute->vm.copy && attribute->secret == only_secrets)
        all[name.value + "." + overridden] = attribute->vm.print(role.overrides.values);
    }
  }
  return all;
}

void copy_secrets(const Resource& from, Resource& to) {
  to.secrets = from.secrets;
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    if (!attribute.secret) continue;
    attribute.vm.copy(from, to);
    for (auto& [name, role] : to.roles) {
      const VmOverrides& source = from.role(name).overrides;
      const bool is_set = source.names.contains(std::string(attribute.name));
      set_override(role.overrides, attribute, is_set ? &source.values : nullptr);
    }
  }
  if (to.access != GuestAccess::ssh) to.ssh.key.clear();  // Only the SSH channel has a key.
}

}  // namespace cierzo
