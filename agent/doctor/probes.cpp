#include "agent/doctor/probes.hpp"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <sys/timex.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <sstream>

#include <sys/utsname.h>
#include "manifests/join.hpp"
#include "resources/common/text.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/mounts.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::doctor {
namespace {

constexpr int sync_samples_max = 15;
constexpr Duration sync_sampling_time = std::chrono::seconds(1);
constexpr Duration log_reading_time = std::chrono::seconds(5);
constexpr long unsynchronized_error_us = 16'000'000;  // The kernel's NTP_PHASE_LIMIT.

// Appends pages and syncs each, as a commit of the state does.
void measure_syncs(const std::string& directory, const Question&, Facts& facts) {
  facts.set_state_directory(directory);
  const auto began = std::chrono::steady_clock::now();
  std::string path = directory + "/.doctor-XXXXXX";
  const UniqueFd file(::mkostemp(path.data(), O_CLOEXEC));
  if (!file || ::unlink(path.c_str()) != 0) refuse_errno(directory);
  const std::string page(4096, 'x');
  for (auto last = began;
       facts.sync_nanoseconds_size() < sync_samples_max && last < began + sync_sampling_time;) {
    errno = ENOSPC;  // A short write does not set errno.
    if (::write(file.get(), page.data(), page.size()) != std::ssize(page) ||
        ::fdatasync(file.get()) != 0) {
      refuse_errno(directory);
    }
    const auto now = std::chrono::steady_clock::now();
    facts.add_sync_nanoseconds(Duration(now - std::exchange(last, now)).count());
  }
}

void measure_space(const std::vector<std::string>& directories, const Question&, Facts& facts) {
  std::set<std::pair<unsigned long, fsblkcnt_t>> seen;  // Some file systems have no ID.
  for (const std::string& directory : directories) {
    struct statvfs found {};
    if (::statvfs(directory.c_str(), &found) != 0) {
      if (errno == ENOENT) continue;  // A witness needs no images.
      refuse_errno(directory);
    }
    if ((found.f_flag & ST_RDONLY) != 0 || !seen.emplace(found.f_fsid, found.f_blocks).second)
      continue;
    FileSystem& row = *facts.add_file_systems();
    row.set_directory(directory);
    row.set_total_bytes(found.f_blocks * found.f_frsize);
    row.set_free_bytes(found.f_bavail * found.f_frsize);
  }
}

// The probe fails with the settings that let a fenced host write late. It touches no mount, which
// can hang.
void require_nfs_locks(const Question&, Facts&) {
  std::vector<std::string> found;
  std::ifstream mounts("/proc/self/mounts");
  for (std::string line; std::getline(mounts, line);) {
    std::string source, path, type, options;
    std::istringstream(line) >> source >> path >> type >> options;
    if ((type != "nfs" && type != "nfs4") || !options.starts_with("rw,")) continue;
    for (const std::string& option : find_lockless_nfs_options(options))
      found.push_back(path + " is mounted with " + option);
  }
  if (recovers_lost_nfs_locks())
    found.emplace_back("the kernel parameter nfs.recover_lost_locks is on");
  if (!found.empty()) refuse(manifests::join(found, "; "));
}

void look_for_kvm(const Question&, Facts& facts) {
  facts.set_lacks_kvm(detect_virtualization() != "kvm");
}

// Debian's testing and unstable have a code name, but no version.
void identify_system(const Question&, Facts& facts) {
  std::map<std::string, std::string> values{{"ID", "linux"}};
  std::ifstream file(path_exists("/etc/os-release") ? "/etc/os-release" : "/usr/lib/os-release");
  for (std::string line; std::getline(file, line);) {
    const std::size_t equals = line.find('=');
    values[line.substr(0, equals)] = trimmed(line.substr(equals + 1), "\"'");
  }
  const std::string& version =
      values[values.contains("VERSION_ID") ? "VERSION_ID" : "VERSION_CODENAME"];
  facts.set_distribution(values["ID"] + (version.empty() ? "" : " ") + version);
  if (utsname kernel{}; ::uname(&kernel) == 0) facts.set_architecture(kernel.machine);
}

void read_clock_state(const Question&, Facts& facts) {
  timex state{};
  facts.set_clock_unsynchronized(::adjtimex(&state) >= 0 &&
                                 state.maxerror >= unsynchronized_error_us);
}

}  // namespace

HostProbes make_host_probes(const Config& config, const HostNetworks& networks,
                            const std::string& data_address, const Resolver& resolve,
                            const FirewallSearch& find_firewalls) {
  constexpr auto measure = Question::MEASURE;
  return {
      std::bind_front(listen_on_data_port, data_address, config.replication),
      {{measure, "ports", std::bind_front(probe_paths, config.self, resolve)},
       {measure, "links", std::bind_front(inspect_links, config.self)},
       {measure, "bridges", std::bind_front(inspect_bridges, networks, find_firewalls)},
       {measure, "dns", std::bind_front(probe_dns_servers, networks)},
       {measure, "sync", std::bind_front(measure_syncs, config.state)},
       {measure, "space", std::bind_front(measure_space, std::vector{config.state, config.images})},
       {measure, "nfs", require_nfs_locks},
       {measure, "kvm", look_for_kvm},
       {measure, "platform", identify_system},
       {measure, "clocks", read_clock_state},
       {Question::READ_LOGS, "logs",
        [](const Question&, Facts& facts) { facts.set_logs(read_host_logs()); }}}};
}

std::string read_host_logs() {
  using Words = std::vector<std::string>;
  const auto journal = [](Words words) {
    words.insert(words.begin(), {"journalctl", "--output=short-iso-precise", "--lines=2000"});
    return words;
  };
  // The number says how many KiB are kept from the end of the output. The sum must fit into one
  // message. libvirtd's lower levels would show the scripts and secrets that pass to the guests.
  const std::pair<Words, std::size_t> sources[] = {
      {{"uname", "-a"}, 1},
      {{"cat", "/etc/os-release", "/proc/loadavg", "/proc/meminfo"}, 4},
      {{"ip", "-brief", "address"}, 16},
      {{"ip", "route"}, 4},
      {journal({"--unit=agentd", "--unit=cierzo-guard", "--unit=cierzo-shutdown"}), 192},
      {journal({"--unit=libvirtd", "--unit=virtqemud", "--priority=warning"}), 24},
      {journal({"--dmesg", "--priority=warning"}), 16}};
  const auto end = std::chrono::steady_clock::now() + log_reading_time;
  std::string text;
  for (const auto& [words, kib] : sources) {
    const Duration left =
        std::max<Duration>(end - std::chrono::steady_clock::now(), std::chrono::milliseconds(100));
    ProgramResult result =
        run_program(words, left, {}, {.low_priority = true, .output_max = 8 << 20});
    std::string& output = result.output;
    if (output.size() > kib * 1024) output.erase(0, output.find('\n', output.size() - kib * 1024));
    text += "$ " + manifests::join(words, " ") + "\n" + output +
            (result.timed_out ? "\n(timed out)\n" : "\n");
  }
  return text;
}

}  // namespace cierzo::doctor
