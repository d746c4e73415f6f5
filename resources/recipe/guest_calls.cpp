#include "resources/recipe/guest_calls.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <sstream>

#include "resources/schema/type_fields.hpp"

namespace cierzo {
namespace {

constexpr std::size_t input_chunk_bytes = 64 * 1024;  // `exec` accepts 100 KiB.

// Arguments: the path, the number of the chunk, and its size.
constexpr std::string_view write_chunk_script = R"sh(mkdir -p "${1%/*}/"
umask 077
dd of="$1.cierzo-part" bs="$3" seek="$2"
)sh";

// Arguments: the path and the mode.
constexpr std::string_view finish_file_script = R"sh([ -e "$1.cierzo-part" ] || exit 0
if [ -d "$1" ]; then
  echo "$1 is a directory; to copy a file into it, end the path with a slash" >&2
  exit 1
fi
chmod "$2" "$1.cierzo-part"
mv -f "$1.cierzo-part" "$1"
)sh";

// Arguments: the step and the interpreter. The script gets a systemd scope of its own, or it would
// die when it upgrades the guest agent.
constexpr std::string_view start_step_script = R"sh(step=$PWD/$1
shift
mkdir "$step.started" 2>/dev/null || exit 0
cat >"$step.run" <<'RUN'
step=${0%.run}
"$@" "$step.script"
echo $? >"$step.ended"
mv "$step.ended" "$step.status"
RUN
set -- sh "$step.run" "$@"
if [ -d /run/systemd/system ] && systemd-run --quiet --scope true 2>/dev/null; then
  set -- systemd-run --quiet --scope "$@"
fi
export HOME=/root DEBIAN_FRONTEND=noninteractive
cd /
: >"$step.log"
"$@" >>"$step.log" 2>&1 </dev/null &
echo $! >"$step.pid"
)sh";

// Arguments: the step and the first byte. The state is read first, so that no output follows the
// end.
constexpr std::string_view poll_step_script = R"sh(state=running
[ ! -s "$1.pid" ] || kill -0 "$(cat "$1.pid")" 2>/dev/null || state=killed
[ ! -e "$1.status" ] || state=$(cat "$1.status")
echo "$state"
tail -c "+$2" "$1.log" | head -c 131072
)sh";

// Follows systemd's "Safely Building Images" and the defaults of virt-sysprep.
constexpr std::string_view generalize_script = R"sh(root=$1
if [ -z "$root" ]; then
  if command -v cloud-init >/dev/null; then cloud-init clean --logs; fi
  if [ -d /run/systemd/system ]; then
    # Both would write again at shutdown.
    systemctl stop systemd-random-seed.service || :
    journalctl --relinquish-var || :
  fi
  umount /etc/machine-id 2>/dev/null || :
fi
cd "$root/"
# An empty file makes systemd generate an ID at boot.
[ ! -e etc/machine-id ] || : >etc/machine-id
[ -L var/lib/dbus/machine-id ] || rm -f var/lib/dbus/machine-id
rm -rf etc/ssh/ssh_host_* etc/dropbear/dropbear_*_host_key var/lib/cierzo var/log/journal/* \
  var/lib/systemd/random-seed var/lib/systemd/credential.secret var/lib/urandom/random-seed \
  var/lib/dhcp/*.leases var/lib/dhclient/* var/lib/NetworkManager/*.lease \
  var/lib/NetworkManager/secret_key etc/udev/rules.d/70-persistent-net.rules \
  etc/netplan/50-cloud-init.yaml etc/network/interfaces.d/50-cloud-init \
  etc/NetworkManager/system-connections/cloud-init-*
echo localhost >etc/hostname
[ ! -f etc/hosts ] || sed -i '/localhost/b; /[[:space:]]build-[A-Za-z0-9-]*-vm-1/d' etc/hosts
# Debian and Ubuntu generate host keys only when the package is installed, or through cloud-init.
if [ -e lib/systemd/system/ssh.service ]; then
  mkdir -p etc/systemd/system/ssh.service.d
  printf '%s\n' '[Service]' 'ExecStartPre=' 'ExecStartPre=/usr/bin/ssh-keygen -A' \
    'ExecStartPre=/usr/sbin/sshd -t' >etc/systemd/system/ssh.service.d/host-keys.conf
fi
sync
)sh";

// The interpreter is called by name, because /run forbids executables. Like the kernel, this passes
// the rest of the line as one argument.
std::vector<std::string> interpreter_words(const std::string& script) {
  std::string program, argument;
  if (script.starts_with("#!")) {
    std::istringstream line(script.substr(2, script.find_first_of("\r\n") - 2));
    std::getline(line >> program >> std::ws, argument);
  }
  if (program.empty()) return {"sh", "-e"};
  if (argument.empty()) return {program};
  return {program, argument.substr(0, argument.find_last_not_of(" \t") + 1)};
}

}  // namespace

GuestCall GuestCalls::call(std::string_view script, std::vector<std::string> arguments) const {
  const std::string text = fmt::format("cd \"$0\" 2>/dev/null || exit {}\numask 022\n{}",
                                       guest_restarted_status, script);
  arguments.insert(arguments.begin(), {"sh", "-e", "-c", text, directory_});
  return {std::move(arguments)};
}

GuestCall GuestCalls::begin() const { return {{"mkdir", "-p", "-m", "700", directory_}}; }

std::vector<GuestCall> GuestCalls::write(const RecipeFile& file) const {
  const std::string mode = fmt::format("{:o}", file.mode);
  if (file.kind == RecipeFile::Kind::directory)
    return {call(R"(mkdir -p -m "$2" "$1")", {file.path, mode})};
  if (file.kind == RecipeFile::Kind::symlink)
    return {call(R"(ln -sfn -- "$2" "$1")", {file.path, file.content})};
  std::vector<GuestCall> calls;
  for (std::size_t at = 0; at == 0 || at < file.content.size(); at += input_chunk_bytes) {
    calls.push_back(call(write_chunk_script, {file.path, std::to_string(calls.size()),
                                              std::to_string(input_chunk_bytes)}));
    calls.back().input = file.content.substr(at, input_chunk_bytes);
  }
  calls.push_back(call(finish_file_script, {file.path, mode}));
  return calls;
}

std::vector<GuestCall> GuestCalls::start(std::size_t step, const std::string& script) const {
  std::vector<GuestCall> calls =
      write({RecipeFile::Kind::file, fmt::format("{}/{}.script", directory_, step), 0600, script});
  std::vector<std::string> arguments = interpreter_words(script);
  arguments.insert(arguments.begin(), std::to_string(step));
  calls.push_back(call(start_step_script, std::move(arguments)));
  return calls;
}

GuestCall GuestCalls::poll(std::size_t step, std::uint64_t offset) const {
  return call(poll_step_script, {std::to_string(step), std::to_string(offset + 1)});
}

GuestCall GuestCalls::generalize(const std::string& root) const {
  return call(generalize_script, {root});
}

ScriptPoll read_script_poll(std::string_view printed) {
  const std::size_t end = std::min(printed.find('\n'), printed.size());
  const std::string state(printed.substr(0, end));
  const std::optional<int> status = parse_small_number(state);
  return {status || state == "killed", status,
          std::string(printed.substr(std::min(end + 1, printed.size())))};
}

}  // namespace cierzo
