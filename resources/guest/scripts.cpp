#include "resources/guest/scripts.hpp"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <iterator>
#include <optional>
#include <sstream>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "resources/autoscale/metric_values.hpp"
#include "resources/common/shell.hpp"
#include "resources/guest/closed_ports.hpp"
#include "resources/guest/held_services.hpp"
#include "resources/guest/machine_id.hpp"
#include "resources/guest/network_script.hpp"

namespace cierzo {
namespace {

// The start of every script that records state. Each fact is a file of one line, "BOOT DIGEST" or
// "KIND BOOT DIGEST". An empty or partial file counts as no fact, so the work is repeated.
constexpr std::string_view prelude = R"sh(umask 022
cd /
[ -d /run/cierzo/roles ] || mkdir -p /run/cierzo/roles || exit 1
read -r cierzo_boot </proc/sys/kernel/random/boot_id || exit 1
)sh";

// Returns the quoted words after `#!`, or "" for a POSIX shell.
std::string interpreter_of(const std::string& text) {
  if (!text.starts_with("#!")) return {};
  std::istringstream in(text.substr(2, text.find_first_of("\r\n") - 2));
  std::string program, argument;
  in >> program >> argument;
  const bool shell = program == "/bin/sh" || program == "/usr/bin/sh" ||
                     (program == "/usr/bin/env" && argument == "sh");
  if (program.empty() || shell) return {};
  return shell_quote(program) + (argument.empty() ? "" : " " + shell_quote(argument));
}

// Runs the text in a process of its own. The result must not be an operand of || or `if`, because
// `set -e` has no effect there.
std::string run_text(const std::string& text, const std::string& file) {
  const std::string interpreter = interpreter_of(text);
  if (interpreter.empty()) return "(eval " + shell_quote(text) + ")\n";
  return "printf %s " + shell_quote(text) + " >" + file + " || exit 1\n" + interpreter + " " +
         file + "\n";
}

// Serializes the scripts of one role, because a restarted agent or a new leader does not know that
// a script is still running. The second run waits, and exits if the first did the same work. The
// lock file names its last holder by pid and CIERZO_RUN (qemu_agent_protocol.cpp), so the lock is
// held only while that very process lives. Debian's busybox has no flock.
//
// The lock file is never removed or partly written. A run that finds the holder dead claims to
// succeed that holder with `ln`, which only one run can do. It then checks that the lock still
// names that holder, and replaces it with `mv`. Claims are removed only after the lock has changed,
// so a run that gets a freed claim notices. A run that was killed with a claim is succeeded like a
// holder.
//
// Clients wait for the first scripts of a former standby, so these create the lock without starting
// a process. Another run may find that file empty and claim it, and the creator then gives up.
constexpr std::string_view lock_part = R"sh(mine=$lock.new.$$
name_in() {
  name=
  { read -r name <"$1"; } 2>/dev/null
}
lives() {
  run=${name#* }
  [ -n "$run" ] && grep -qs "CIERZO_RUN=$run" "/proc/${name%% *}/environ"
}
take_lock() {
  name_in "$lock"
  last=$name claims=
  until lives; do
    claim=$lock.after.${name%% *}.${name#* }
    claims="$claims $claim"
    if ln "$mine" "$claim" 2>/dev/null; then
      name_in "$lock"
      if [ "$name" != "$last" ]; then
        rm -f "$claim"
        return 1
      fi
      mv -f "$mine" "$lock" && rm -f $claims
      return
    fi
    name_in "$claim"
    [ -n "$name" ] || return 1
  done
  return 1
}
created=
if [ -e /run/cierzo/standby ] && (set -C && echo "$$ $CIERZO_RUN" >"$lock") 2>/dev/null; then
  if [ -e "$lock.after.." ] || ! name_in "$lock" || [ "${name%% *}" != $$ ]; then
    echo "another script has started at the same time"
    exit 1
  fi
  created=yes
fi
[ ! -e "$mine" ] || rm -f "$mine"
if [ -z "$created" ] && ! error=$({ echo "$$ $CIERZO_RUN" >"$mine"; } 2>&1); then
  echo "cannot write $lock: $error"
  rm -f "$mine"
  exit 1
fi
waited=no
tries=0
until [ -n "$created" ] || take_lock; do
  if lives; then
    [ $waited = yes ] || echo "waiting for an earlier script of this role to finish"
    waited=yes
    sleep 1
  elif [ $tries -lt 100 ]; then
    tries=$((tries + 1))
  else
    echo "cannot write $lock: $(ln "$mine" "$claim" 2>&1)"
    rm -f "$mine"
    exit 1
  fi
done
if [ $waited = yes ] && [ -f "$fact" ] && read -r kind when digest <"$fact" &&
  [ "$kind $when $digest" = "$doing $cierzo_boot $inputs" ]; then
  echo "the earlier script has already done the work"
  exit 0
fi
)sh";

std::string first_line(std::string_view kind, std::string_view role, std::string_view digest,
                       const std::string& more = {}) {
  std::string line = "# cierzo ";
  line.append(kind);
  for (const std::string_view word : {role, digest, std::string_view(more)}) {
    if (!word.empty()) line.append(" ").append(word);
  }
  return line + "\n";
}

// Formats a member for its record: "f-node-2 node 10.0.0.12 2".
std::string format_member(const Member& member) {
  return member.name.value + " " + member.role.value + " " + member.address + " " +
         std::to_string(member.index);
}

// The shell code before and after the text of one kind of script.
struct Around {
  std::string_view before, after;
};

// Moves a start script, with its parent `timeout`, into a systemd scope of its own. Otherwise its
// daemons would die whenever the guest agent restarts, for example in a package upgrade. If no
// scope can be created, the script still runs. No role's name has a dot, so a dot ends that name.
constexpr std::string_view scope_part = R"sh(if [ -d /run/systemd/system ]; then
  read -r up rest </proc/uptime
  scope=cierzo-${fact##*/}.$$-${up%.*}.scope
  tries=0
  is_in_scope() {
    while read -r line; do [ "${line##*/}" != "$scope" ] || return 0; done </proc/$$/cgroup
    return 1
  }
  busctl --quiet --timeout=5 call org.freedesktop.systemd1 /org/freedesktop/systemd1 \
    org.freedesktop.systemd1.Manager StartTransientUnit 'ssa(sv)a(sa(sv))' "$scope" fail \
    2 PIDs au 2 $PPID $$ CollectMode s inactive-or-failed 0 >/dev/null 2>&1 &&
    until is_in_scope || [ $tries = 20 ]; do
      tries=$((tries + 1))
      sleep 0.1
    done
fi
)sh";

// Ends the service of a `start` with another text: first with the `stop` that came with that text,
// then by signaling the processes that are left in its control groups. Those get 60 s to save their
// data. The first part of $inputs is the digest of the text.
constexpr std::string_view replace_part = R"sh(service=${lock%.lock}.service
group=/run/cierzo/cgroup/cierzo-${fact##*/}
find_leftovers() {
  pids=$(cat "$group/cgroup.procs" \
    /sys/fs/cgroup/system.slice/"${group##*/}".*.scope/cgroup.procs \
    /sys/fs/cgroup/systemd/system.slice/"${group##*/}".*.scope/cgroup.procs 2>/dev/null)
  [ -n "$pids" ]
}
if [ -f "$service" ] && read -r when digest tries <"$service" && [ "$when" = "$cierzo_boot" ] &&
  [ "$digest" != "${inputs%%.*}" ]; then
  echo "stopping the service of the previous start script"
  : >"$fact"
  previous_stop=$(cat "$service.stop")
  echo : >"$service.stop"  # A stop that hangs until the timeout is not tried again.
  (eval "${previous_stop:-$stop_text}")
  tries=${tries:-0}  # The count outlasts a timeout of this script.
  while find_leftovers; do
    [ $tries != 0 ] || kill $pids 2>/dev/null
    [ $tries -lt 120 ] || kill -KILL $pids 2>/dev/null
    tries=$((tries + 1))
    echo "$when $digest $tries" >"$service"
    sleep 0.5
  done
fi
umask 077
printf %s "$stop_text" >"$service.stop" && echo "$cierzo_boot ${inputs%%.*}" >"$service" || exit 1
umask 022
[ -d /run/systemd/system ] || {
  [ -e "${group%/*}/cgroup.procs" ] ||
    { mkdir -p "${group%/*}" && mount -t cgroup2 none "${group%/*}"; }
  [ -e "${group%/*}/cgroup.procs" ] && mkdir -p "$group" && echo $$ >"$group/cgroup.procs"
} 2>/dev/null
)sh";

// A start clears the stopped or drained state, even if it fails. A failed start with other inputs
// may have done a part of its work, so the former inputs no longer count as applied. Its outputs
// count only after success. Only root can read them, because they may be secrets.
constexpr Around around_start{
    R"sh(if [ -f "$fact" ] && read -r kind when digest <"$fact"; then
  if [ "$kind" != start ]; then
    : >"$fact"
  elif [ "$digest" != "$inputs" ]; then
    echo "start $when unfinished" >"$fact"
  fi
fi
[ -d /run/cierzo/outputs ] || mkdir -p -m 700 /run/cierzo/outputs || exit 1
(umask 077; : >"$outputs_file.new") || exit 1
export CIERZO_OUTPUTS="$outputs_file.new"
)sh",
    R"sh(lines=0
while IFS= read -r line; do
  key=${line%%=*}
  lines=$((lines + 1))
  case $key in
    "$line" | '' | [!a-zA-Z]* | *[!a-zA-Z0-9_]*)
      echo "invalid output line, expected KEY=VALUE: $line"
      exit 1
      ;;
  esac
  if [ ${#line} -gt 1024 ] || [ $lines -gt 32 ]; then
    echo "outputs exceed the limit of 32 lines of 1024 characters at $key"
    exit 1
  fi
done <"$outputs_file.new"
mv -f "$outputs_file.new" "$outputs_file" || exit 1
printf '%s\n' "start $cierzo_boot $inputs" >"$fact"
)sh"};

constexpr Around around_stop{"", R"sh(printf '%s\n' "stop $cierzo_boot $inputs" >"$fact"
)sh"};

// A drain clears the started state: health checks end, and the role needs a new start to serve
// again.
constexpr Around around_drain{R"sh(read -r since rest </proc/uptime
since=${since%%.*}
if [ -f "$fact" ] && read -r kind when asked <"$fact" && [ "$when" = "$cierzo_boot" ]; then
  case $kind in drain*) since=$asked ;; esac
fi
printf '%s\n' "drain $cierzo_boot $since" >"$fact" || exit 1
)sh",
                              R"sh(printf '%s\n' "drained $cierzo_boot $since" >"$fact"
)sh"};

// A join is recorded before it runs, so that `leave` also undoes a partial join.
constexpr Around around_join{R"sh(keep() {
  printf '%s\n' "$cierzo_boot $1 $member" >"$dir/.new" && mv -f "$dir/.new" "$dir/$name"
}
dir=/var/lib/cierzo/members/$role
mkdir -p "$dir" && keep - || exit 1
)sh",
                             R"sh(keep "$inputs"
)sh"};

// A leave invalidates the join first, because a partial leave may have reassigned the member's
// work.
constexpr Around around_leave{R"sh(dir=/var/lib/cierzo/members/$role
if [ -f "$dir/$name" ]; then
  printf '%s\n' "$cierzo_boot - $member" >"$dir/.new" &&
    mv -f "$dir/.new" "$dir/$name" || exit 1
fi
)sh",
                              R"sh(rm -f "$dir/$name"
)sh"};

const Around& around(ScriptKind kind) {
  switch (kind) {
    case ScriptKind::start:
      return around_start;
    case ScriptKind::stop:
      return around_stop;
    case ScriptKind::drain:
      return around_drain;
    case ScriptKind::join:
      return around_join;
    case ScriptKind::leave:
      return around_leave;
  }
  std::abort();
}

constexpr std::string_view hosts_part = R"sh(
# Replaces a file atomically, except in a standby, which runs no role yet and must be quick.
put() {
  [ -n "$taking_over" ] && [ ! -L "$1" ] && printf %s "$2" >"$1" && return
  [ ! -e "$1.cierzo" ] && [ ! -L "$1.cierzo" ] || rm -f "$1.cierzo" || return 1
  printf %s "$2" >"$1.cierzo" && mv -f "$1.cierzo" "$1"
}
put /etc/hosts "$hosts" || exit 1
)sh";

constexpr std::string_view names_part = R"sh(
if [ -n "$resolv" ]; then put /etc/resolv.conf "$resolv" || exit 1; fi
put /etc/hostname "$hostname
" || exit 1
printf '%s\n' "$hostname" >/proc/sys/kernel/hostname || exit 1
)sh";

// Sets $taking_over during the first configuration of a standby.
constexpr std::string_view takeover_part = R"sh(is_of_this_boot() {
  [ -f "$1" ] && read -r when rest <"$1" && [ "$when" = "$cierzo_boot" ]
}
taking_over=
! is_of_this_boot /run/cierzo/standby || is_of_this_boot /run/cierzo/network || taking_over=yes
)sh";

// /run/cierzo/preparing is not empty from the first `prepare_standby` until the cleanup has ended,
// and has the CIERZO_RUN of the command that is running. Each command writes it before it looks for
// a takeover, and a takeover does the reverse, so at least one of them sees the other.
constexpr std::string_view preparation_functions = R"sh(was_preparing=
end_preparation() {
  [ -s /run/cierzo/preparing ] && read -r run </run/cierzo/preparing || return 0
  was_preparing=yes
  for round in 1 2 3; do
    left=$(grep -ls "CIERZO_RUN=$run" /proc/[0-9]*/environ)
    [ -n "$left" ] || break
    for file in $left; do
      file=${file#/proc/}
      kill -s KILL "${file%/environ}" 2>/dev/null
    done
  done
}
begin_preparation() {
  [ -n "$taking_over" ] || exit 0
  end_preparation
  echo "${CIERZO_RUN:-ended}" >/run/cierzo/preparing || exit 1
  ! is_of_this_boot /run/cierzo/taken-over || exit 0
}
)sh";

constexpr std::string_view end_preparation_part = R"sh(if [ -n "$taking_over" ]; then
  echo "$cierzo_boot" >/run/cierzo/taken-over
  end_preparation
fi
)sh";

// The daemons of a script that has ended by itself may stay.
constexpr Around around_preparation{
    R"sh(! is_of_this_boot "$fact" || [ "$rest" != "$inputs" ] || exit 0
mkdir -p "${fact%/*}" && : >"$fact" || exit 1
)sh",
    R"sh(status=$?
echo ended >/run/cierzo/preparing
[ $status = 0 ] || exit $status
echo "$cierzo_boot $inputs" >"$fact"
)sh"};

// `start` writes resource.json faster if there is none, and finds nothing left to flush.
constexpr std::string_view preparation_done_part = R"sh(rm -f /run/cierzo/resource.json
sync
: >/run/cierzo/preparing
)sh";

// Only root reads the file, because attributes may be secrets.
std::string write_json_snippet(const ScriptInput& input) {
  return "(umask 077; file=/run/cierzo/resource.json new=\n[ ! -e $file ] || new=.new\nprintf %s " +
         shell_quote(input.json.reveal()) +
         " >$file$new && { [ -z \"$new\" ] || mv -f $file$new $file; }) || exit 1\n";
}

std::string begin_preparation_snippet() {
  return std::string(prelude).append(takeover_part).append(preparation_functions) +
         "begin_preparation\n";
}

// cloud-init exits with 2 after mere warnings.
constexpr std::string_view standby_boot_part = R"sh(! is_of_this_boot /run/cierzo/standby || exit 0
[ ! -d /run/systemd/system ] || systemctl is-system-running --wait >/dev/null 2>&1
if [ -e /run/cloud-init/status.json ]; then
  cloud-init status --wait >/dev/null
  if [ $? = 1 ]; then
    echo "cloud-init has failed. A standby has no network, so put the packages into the image"
    exit 1
  fi
fi
)sh";

// The takeover then finds its programs in the guest's page cache.
constexpr std::string_view standby_done_part = R"sh(mkdir -p -m 700 /run/cierzo/outputs
for program in busctl ip mount od sleep; do $program --help; done >/dev/null 2>&1
sync
echo "$cierzo_boot" >/run/cierzo/standby
)sh";

constexpr std::string_view done_part = R"sh(
printf '%s\n' "$cierzo_boot $digest" >/run/cierzo/network
)sh";

}  // namespace

std::string configure_script(const Configure& configure,
                             const std::vector<GuestInterface>& interfaces,
                             const GuestDisks& disks) {
  std::string resolv;
  for (const GuestInterface& interface : interfaces) {
    for (const std::string& server : interface.dns) {
      const std::string line = "nameserver " + server + "\n";
      if (!resolv.contains(line)) resolv += line;
    }
  }
  std::string text = first_line("configure", "", configure.digest);
  text += prelude;
  text.append(takeover_part).append(preparation_functions).append(end_preparation_part);
  text += "hostname=" + shell_quote(configure.hostname) + "\n";
  text += "hosts=" + shell_quote(configure.hosts_file) + "\n";
  text += "resolv=" + shell_quote(resolv) + "\n";
  text += "digest=" + shell_quote(configure.digest) + "\n";
  if (configure.network == NetworkBy::cloud_init)
    text += await_cloud_init_snippet() + check_addresses_snippet(interfaces);
  if (configure.network == NetworkBy::agent)
    text += renew_machine_id_and_reboot_snippet(configure.hostname, interfaces);
  if (!disks.volumes.empty()) {
    // The script of an earlier agent may still be copying files to a volume.
    text.append("lock=/run/cierzo/volumes.setup fact=\n").append(lock_part);
  }
  text += hotplug_snippet(disks.hotplug);
  text.append(mount_volumes_snippet(disks)).append(open_ports_snippet);
  text += wake_dhcp_snippet(interfaces, configure.network);
  switch (configure.network) {
    case NetworkBy::agent:
      text += set_addresses_snippet(interfaces);
      text.append(hosts_part).append(names_part);
      break;
    case NetworkBy::cloud_init:
      text += hosts_part;
      break;
    case NetworkBy::image:
      break;
  }
  return text.append(await_roles_snippet(configure.roles_with_start)).append(done_part);
}

std::string standby_script(const GuestDisks& disks) {
  std::string text = first_line("standby", "", "");
  text.append(prelude).append("lock=/run/cierzo/standby.setup fact=\n").append(lock_part);
  text.append(takeover_part).append(standby_boot_part);
  text += prepare_mount_points_snippet(disks);
  return text.append(hold_services_snippet()).append(open_ports_snippet).append(standby_done_part);
}

std::string standby_role_script(const StandbyScript& script, const std::string& digest) {
  const std::string& role = script.role.value;
  std::string text = first_line("prepare-standby", role, digest) + begin_preparation_snippet();
  text += "inputs=" + shell_quote(digest) + " fact=" + shell_quote("/run/cierzo/prepared/" + role);
  text.append("\n").append(around_preparation.before).append(scope_part);
  text += write_json_snippet(script.input);
  text += run_text(script.text, shell_quote("/run/cierzo/" + role + ".prepare-standby"));
  return text.append(around_preparation.after);
}

std::string standby_cleanup_script(const GuestDisks& disks) {
  std::string text = first_line("standby-cleanup", "", "") + begin_preparation_snippet();
  text += vacate_mount_points_snippet(disks);
  return text.append(hold_services_snippet()).append(preparation_done_part);
}

std::string role_script(const RunScript& run, const Volumes& volumes) {
  const std::string kind(to_string(run.kind));
  const bool has_member = run.kind == ScriptKind::join || run.kind == ScriptKind::leave;
  std::string text = first_line(kind, run.role.value, run.input.digest,
                                has_member ? format_member(run.member) : "");
  text += prelude;
  text += "doing=" + kind + " inputs=" + shell_quote(run.input.digest) + "\n";
  text += "fact=" + shell_quote("/run/cierzo/roles/" + run.role.value) + "\n";
  text += "lock=" + shell_quote("/run/cierzo/" + run.role.value + ".lock") + "\n";
  text += "outputs_file=" + shell_quote("/run/cierzo/outputs/" + run.role.value) + "\n";
  if (run.kind == ScriptKind::start) text += require_volumes_snippet(volumes);
  text += lock_part;
  text += write_json_snippet(run.input);
  if (has_member) {
    const std::string record = run.member.name.value + "." + run.member.role.value;
    text += "role=" + shell_quote(run.role.value) + " name=" + shell_quote(record) +
            " member=" + shell_quote(format_member(run.member)) + "\n";
  }
  if (run.replaces_service) {
    const std::string file = shell_quote("/run/cierzo/" + run.role.value + ".stop");
    text += "stop_text=" + shell_quote(run.stop_text.empty() ? "" : run_text(run.stop_text, file));
    text.append("\n").append(replace_part);
  }
  if (run.kind == ScriptKind::start) text.append(scope_part).append(allow_held_services_snippet());
  text += around(run.kind).before;
  text += run_text(run.text, shell_quote("/run/cierzo/" + run.role.value + "." + kind));
  text += "status=$?\n";
  if (run.kind == ScriptKind::start) {  // Health checks begin only when the role has a fact.
    text += "[ $status != " + std::to_string(refused_setting_status) +
            " ] || echo \"start $cierzo_boot unfinished\" >\"$fact\"\n";
  }
  text += "[ $status = 0 ] || exit $status\n";
  if (run.kind == ScriptKind::start) text += release_services_snippet();
  text += around(run.kind).after;
  return text;
}

namespace {

std::string monitoring_script(const std::string& kind, const RoleCheck& check) {
  std::string text = first_line(kind, check.role.value, "");
  if (check.cpu) {
    // The first line of /proc/stat has user, nice, system, idle, iowait, irq and softirq time. A
    // line for each CPU follows. Only the guest knows their number in a cloud.
    text +=
        "({ read -r _ u n s _ _ i q _; cpus=0\n"
        "  while read -r name _ && [ \"${name#cpu}\" != \"$name\" ]; do cpus=$((cpus + 1)); done\n"
        "} </proc/stat && echo " +
        std::string(cpu_counter) + "=$(((u + n + s + i + q) / cpus)))\n";
  }
  if (interpreter_of(check.text).empty()) return text + "cd /\n" + check.text + "\n";
  text += prelude;
  return text + run_text(check.text, shell_quote("/run/cierzo/" + check.role.value + "." + kind));
}

}  // namespace

GuestCommand make_role_command(std::string script, const ScriptInput& input, std::string log,
                               Duration timeout) {
  GuestCommand command{std::move(script), reveal(input.environment), std::move(log), timeout};
  for (const std::string& name : input.secret_variables)
    command.secrets.push_back(value_or(input.environment, name));
  return command;
}

std::string check_script(const RoleCheck& check) { return monitoring_script("check", check); }

std::string metrics_script(const RoleCheck& metrics) {
  return monitoring_script("metrics", metrics);
}

std::string backup_script(const RoleName& role, const std::string& kind, const std::string& text) {
  RoleCheck script;
  script.role = role;
  script.text = text;
  std::string whole = monitoring_script(kind, script);
  // A canceled backup does not wait for `pre_backup`, so `post_backup` does.
  const std::string file = shell_quote("/run/cierzo/" + role.value + ".pre-backup.pid");
  return whole.insert(first_line(kind, role.value, "").size(),
                      kind == "pre-backup"
                          ? "mkdir -p /run/cierzo && echo $$ >" + file + "\n"
                          : "[ ! -s " + file + " ] || while kill -0 \"$(cat " + file +
                                ")\" 2>/dev/null; do sleep 1; done\nrm -f " + file + "\n");
}

std::string probe_script() {
  // The boot ID comes last, because long output is cut at the front and is void without the ID.
  return first_line("probe", "", "") + probe_cloud_init_snippet() +
         R"sh(read -r boot </proc/sys/kernel/random/boot_id || exit 1
read -r up rest </proc/uptime
for record in /var/lib/cierzo/members/*/*; do
  [ -f "$record" ] && read -r when digest who <"$record" || continue
  [ "$when" = "$boot" ] || digest=-
  on=${record%/*}
  echo "member ${on##*/} $digest $who"
done
for fact in /run/cierzo/roles/*; do
  [ -f "$fact" ] && read -r kind when digest <"$fact" || continue
  [ "$when" = "$boot" ] || continue
  echo "$kind ${fact##*/} $digest"
  [ "$kind" = start ] && [ -s "/run/cierzo/outputs/${fact##*/}" ] || continue
  while IFS= read -r line; do
    printf '%s\n' "output ${fact##*/} $line"
  done <"/run/cierzo/outputs/${fact##*/}"
done
if [ -f /run/cierzo/network ] && read -r when digest </run/cierzo/network; then
  [ "$when" = "$boot" ] && echo "network $digest"
fi
[ -f /run/cierzo/standby ] && read -r when </run/cierzo/standby && [ "$when" = "$boot" ] &&
  echo "standby yes"
echo "up ${up%%.*}"
echo "boot $boot"
)sh";
}

namespace {

// Parses a non-negative decimal int.
std::optional<int> whole_number(const std::string& text) {
  const auto value = manifests::parse_number<int>(text);
  return value >= 0 ? value : std::nullopt;
}

// Validates a word from the untrusted guest. It goes into the host's report, which must stay valid.
bool is_plain(const std::string& word) {
  constexpr std::size_t word_max = 128;
  return word.empty() || (word.size() <= word_max && manifests::is_alnum_or(word, "-_.:"));
}

constexpr std::size_t probed_roles_max = 64, members_max = 1024, outputs_max = 32,
                      output_line_max = 1100;

void read_fact(const std::vector<std::string>& words, ProbeResult& result) {
  if (!std::all_of(words.begin(), words.end(), is_plain)) return;
  const std::string& kind = words[0];
  if (words.size() == 2) {
    if (kind == "boot") result.boot = words[1];
    if (kind == "standby") result.was_standby = true;
    if (kind == "network") result.network_digest = words[1];
    const auto up = kind == "up" ? whole_number(words[1]) : std::nullopt;
    if (up) result.up = std::chrono::seconds(*up);
  } else if (words.size() == 3) {
    const RoleName role{words[1]};
    if (kind == "start") result.configured[role] = words[2];
    if (kind == "stop") result.stopped[role] = words[2];
    const auto asked = whole_number(words[2]);
    if (asked && (kind == "drain" || kind == "drained")) {
      result.drained[role] = {kind == "drained", std::chrono::seconds(*asked)};
    }
  } else if (words.size() == 7 && kind == "member") {
    const auto index = whole_number(words[6]);
    if (!index || result.joined.size() >= members_max) return;
    result.joined.push_back({RoleName{words[1]},
                             {InstanceName{words[3]}, RoleName{words[4]}, words[5], *index},
                             words[2] == "-" ? "" : words[2],
                             {}});
  }
}

// Parses "output ROLE KEY=VALUE", where the value is the rest of the line. Outputs beyond the
// limits of a start script are ignored.
void read_output(const std::string& line, ProbeResult& result) {
  const std::size_t role = line.find(' ') + 1;
  const std::size_t key = line.find(' ', role) + 1;
  const std::size_t equals = line.find('=', key);
  if (key <= role || equals == line.npos || equals == key || line.size() > output_line_max) return;
  const std::string name = line.substr(role, key - 1 - role);
  if (!is_plain(name)) return;
  Outputs& outputs = result.outputs[RoleName{name}];
  if (outputs.size() < outputs_max) {
    outputs[line.substr(key, equals - key)] = line.substr(equals + 1);
  }
}

}  // namespace

std::optional<int> read_load(std::string_view printed) {
  constexpr std::string_view key = "load=";
  std::optional<int> load;
  std::istringstream lines{std::string(printed)};
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with(key)) continue;
    load.reset();
    // Rounding up keeps any load from counting as idle.
    for (const auto& [name, value] : parse_metrics(line)) load = static_cast<int>(std::ceil(value));
  }
  return load;
}

std::string read_tagged_line(std::string_view printed, std::string_view tag) {
  std::string text;
  std::istringstream lines{std::string(printed)};
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with(tag)) text = line.substr(tag.size());
  }
  return text;
}

ProbeResult read_probe(std::string_view printed) {
  ProbeResult result;
  std::istringstream lines{std::string(printed)};
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("output ")) {
      read_output(line, result);
      continue;
    }
    if (read_cloud_init_line(line, result.cloud_init)) continue;
    std::istringstream in(line);
    const std::vector<std::string> words{std::istream_iterator<std::string>(in), {}};
    if (!words.empty()) read_fact(words, result);
  }
  if (result.boot.empty()) return {};  // The text is truncated or not a probe's.
  // A guest can invent roles, and each one takes a few dozen fields of its host's report.
  const auto limit = [](auto& by_role) {
    while (by_role.size() > probed_roles_max) by_role.erase(std::prev(by_role.end()));
  };
  limit(result.configured);
  limit(result.outputs);
  limit(result.stopped);
  limit(result.drained);
  return result;
}

}  // namespace cierzo
