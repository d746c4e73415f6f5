#include "resources/guest/cloud_init_result.hpp"

#include <fmt/core.h>

#include <ranges>

#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr std::size_t cloud_init_error_max = 900;

// This file in the guest exists from a disk's first boot until the log of that boot has been read.
constexpr std::string_view unchecked_file = "/var/lib/cloud/instance/cierzo-unchecked";

// `power_state` acts after cloud-init has written its result. The wait for it is limited, because
// the shutdown may fail. The pattern has the forms of an immediate one, also for Alpine.
constexpr std::string_view shutdown_function = R"sh(is_shutdown_due() {
  [ -e $unchecked ] && [ -n "$(find /run/cloud-init/result.json -mmin -2 2>/dev/null)" ] && awk '
    / running .init-local. |check_condition .*(not met|do not apply)/ { due = 0 }
    /ends, will execute: .* (now|[+]0|-d 0)( |$)/ { due = 1 }
    END { exit !due }' /var/log/cloud-init.log 2>/dev/null
}
)sh";

std::string make_prelude() {
  return fmt::format("\nfailure={} unchecked={}\n{}", cloud_init_failure_file, unchecked_file,
                     shutdown_function);
}

// cloud-init may still be installing packages, and rewrites /etc/hosts at each boot. Its result has
// one error on each line. Only its log shows that it has discarded the user's configuration, or has
// failed before a reboot. Most other warnings are harmless. A failure is kept once in a boot, so
// that an administrator can remove it.
constexpr std::string_view await_cloud_init_part =
    R"sh(if ! command -v cloud-init >/dev/null; then
  echo "cloud-init is not installed in this image; set \`guest_setup: agent\` in the manifest"
  exit 1
fi
result=/run/cloud-init/result.json
if [ ! -e $result ]; then
  timeout 60 cloud-init status --wait >/dev/null
  if [ $? = 124 ]; then
    echo "cloud-init is still running"
    exit 1
  fi
fi
while is_shutdown_due; do sleep 1; done
if [ -e $result ] && [ ! -s $failure ] && ! is_of_this_boot /run/cierzo/network; then
  errors=$(sed -n '/"errors": \[$/,/^ *\]/s/^ *"\(.*\)",\{0,1\}$/\1/p' $result)
  [ -n "$errors" ] || [ ! -e $unchecked ] || errors=$(awk '
    /targeting instance id: .* new=True$/ { found = "" }
    /WARNING.: (Failed (loading yaml|calling handler)|Running module .* failed$|Ignoring jinja)/ ||
    /WARNING.: Unhandled (non-multipart|unknown content-type)/ {
      sub(/^[^]]*]: /, ""); sub(/ .<module .*>. /, " ")
      if (!index(found, $0)) found = found $0 "\n"
    }
    END { printf "%s", found }' /var/log/cloud-init.log 2>/dev/null)
  [ -z "$errors" ] || { printf '%s\n' "$errors" | cut -c 1-400 | head -n 3 >$failure && sync; }
fi
[ ! -e $result ] || rm -f $unchecked
)sh";

constexpr std::string_view probe_cloud_init_part = R"sh(if [ -e /run/cloud-init/status.json ]; then
  [ -e /run/cloud-init/result.json ] && ! is_shutdown_due || echo "cloud-init running"
fi
[ ! -f $failure ] || while read -r line; do printf '%s\n' "cloud-init error $line"; done <$failure
)sh";

// An error is Python's repr() of an exception inside a JSON string, so it is escaped twice.
std::string remove_escapes(std::string_view text) {
  std::string plain;
  bool is_escaped = false;
  for (const char c : text) {
    const bool is_blank = c == ' ' || (is_escaped && (c == 'n' || c == 't' || c == 'r'));
    is_escaped = c == '\\';
    if (!is_escaped && !(is_blank && plain.ends_with(' '))) plain += is_blank ? ' ' : c;
  }
  return plain;
}

// Removes the time, the program and the source file that precede a message of cloud-init.
std::string_view console_message(std::string_view line) {
  const std::size_t prefix = line.rfind("]: ");
  return prefix == std::string_view::npos ? line : line.substr(prefix + 3);
}

}  // namespace

// The last stage of a disk's first boot creates the semaphore.
std::string mark_first_boot_snippet() {
  return fmt::format(
      "is_first_boot() {{ [ ! -e /var/lib/cloud/instance/sem/config_scripts_user ]; }}\n"
      "! is_first_boot || touch {}\n",
      unchecked_file);
}

std::string await_cloud_init_snippet() { return make_prelude().append(await_cloud_init_part); }

std::string probe_cloud_init_snippet() { return make_prelude().append(probe_cloud_init_part); }

bool read_cloud_init_line(std::string_view line, CloudInitResult& result) {
  constexpr std::string_view error_prefix = "cloud-init error ";
  if (line == "cloud-init running") {
    result.state = CloudInitResult::State::running;
  } else if (line.starts_with(error_prefix)) {
    if (!result.error.empty()) result.error += " | ";
    result.error += remove_escapes(line.substr(error_prefix.size()));
    // The guest is not trusted, and the cut may split a character.
    result.error = strip_control_characters(result.error.substr(0, cloud_init_error_max));
  }
  return line.starts_with("cloud-init ");
}

CloudInitResult read_cloud_init_console(std::string_view console) {
  CloudInitResult result;
  std::string messages;  // The lines before a module's failure say why it has failed.
  for (const auto part : std::views::split(console, '\n')) {
    const std::string_view line(part);
    const std::string_view message = console_message(line);
    if (message.starts_with("Cloud-init v. ")) {
      if (message.contains(" running 'init")) result = {};  // The guest has booted again.
      result.state = message.contains(" finished at ") ? CloudInitResult::State::finished
                                                       : CloudInitResult::State::running;
    } else if (line.contains("Reached target") && line.contains("Cloud-init target")) {
      result.state = CloudInitResult::State::finished;  // `final_message` can replace its own line.
    } else if (message.starts_with("Running module ") && message.ends_with(" failed")) {
      if (!result.error.empty()) continue;
      result.error = brief(messages.append(message.substr(0, message.find(" ("))) + " failed");
    } else if (message.starts_with("Failed loading yaml blob")) {
      result.error = brief(std::string(message));
    } else if (line.contains("cloud-init[")) {
      messages.append(message).append("\n");
    }
  }
  return result;
}

}  // namespace cierzo
