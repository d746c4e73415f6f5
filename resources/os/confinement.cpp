#include "resources/os/confinement.hpp"

#include <fmt/core.h>
#include <grp.h>
#include <seccomp.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <filesystem>
#include <sstream>

#include <linux/futex.h>
#include "resources/common/shell.hpp"
#include "resources/common/text.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

// Debian reserves these IDs, so no other process of the host has them.
constexpr uid_t parser_user = 65533, server_user = 65528, fork_user = 65529;
constexpr int confinement_failed = 125;

// The new root directory covers /sys, which every host has, and which has no program's files.
constexpr const char* new_root_script = R"sh(root=/sys
mount -n -t tmpfs -o mode=755,size=64k confined $root
show() (
  umask 022
  if [ -d "$1" ]; then mkdir -p "$root$2"; else mkdir -p "$root${2%/*}"; : >"$root$2"; fi
  exec mount -n --bind -o "nosuid,$3" "$1" "$root$2"
)
show /usr /usr ro,nodev
ln -s usr/bin usr/sbin usr/lib usr/lib64 $root
)sh";

// The host's node for KVM is open only to a group. Without one, QEMU emulates the CPU.
constexpr const char* emulator_root_script = R"sh(show /dev/null /dev/null ro
show /dev/urandom /dev/urandom ro
[ ! -c /dev/kvm ] || mknod -m 666 $root/dev/kvm c 10 232 2>/dev/null || :
mkdir $root/scratch
mount -n -t tmpfs -o nosuid,nodev,size=128m scratch $root/scratch
)sh";

// libext2fs starts a thread for each CPU that glibc finds here, and fails if it cannot.
constexpr const char* single_cpu_script = R"sh(cpus=$root/sys/devices/system/cpu
(umask 022; mkdir -p $cpus; echo 0 >$cpus/possible; echo 0 >$cpus/online)
)sh";

bool sees_host(Confinement::Kind kind) {
  return kind == Confinement::Kind::reader || kind == Confinement::Kind::client;
}

// Returns the lines that build the program's root directory.
std::string root_script(const Confinement& confinement, uid_t user) {
  using Access = Confinement::File::Access;
  std::string script = new_root_script;
  for (const Confinement::File& file : confinement.files) {
    const std::string path = shell_quote(std::filesystem::absolute(file.path).string());
    script += fmt::format("show {} {} nodev,{}\n", path,
                          file.seen_as.empty() ? path : shell_quote(file.seen_as),
                          file.access == Access::read ? "ro" : "rw");
    if (file.access == Access::own) script += fmt::format("chown {} {}\n", user, path);
  }
  // A file without a name cannot be mounted. This shell's process becomes the program.
  if (!confinement.source.empty() || !confinement.target.empty())
    script += "read -r self rest </proc/self/stat\nshow /proc/$self/fd /dev/fd ro\n";
  if (confinement.kind == Confinement::Kind::server) script += "show /dev/null /dev/null ro\n";
  if (confinement.kind == Confinement::Kind::emulator) script += emulator_root_script;
  if (confinement.kind == Confinement::Kind::single_thread_parser) script += single_cpu_script;
  return script;
}

// A file server, as for NFS, judges by the user ID alone. If it refuses the program's user one of
// the files, the program keeps the ID 0, and loses everything else. Returns the line that decides.
std::string user_script(const Confinement& confinement) {
  std::string opens;
  for (const Confinement::File& file : confinement.files) {
    if (file.access != Confinement::File::Access::own) opens += " <" + shell_quote(file.path);
  }
  if (!confinement.source.empty()) opens += fmt::format(" <{}", confined_source);
  if (!confinement.target.empty()) opens += fmt::format(" <>{}", confined_target);
  if (opens.empty()) return {};
  return "setpriv $user $rights sh -c " + shell_quote(":" + opens) + " 2>/dev/null || user=\n";
}

// Returns the script that runs as root in the new namespaces, and becomes the program.
std::string confinement_script(const Confinement& confinement) {
  using Kind = Confinement::Kind;
  const Kind kind = confinement.kind;
  const uid_t user = kind == Kind::server ? server_user : parser_user;
  std::string script = fmt::format(
      "trap 'exit {0}' EXIT\n"
      "PATH=$PATH:/usr/sbin\n"
      "user='--reuid={1} --regid={1} --clear-groups'\n"
      "rights='--no-new-privs --bounding-set=-all{2} --inh-caps=-all{2} --ambient-caps=-all{2}'\n",
      confinement_failed, user,
      kind == Kind::server   ? ",+dac_override"
      : kind == Kind::reader ? ",+dac_read_search"
                             : "");
  // Child lowers the priority of its own process, which may have forked by then.
  if (kind != Kind::server)
    script += "{ renice 10 $$; echo 1000 >/proc/self/oom_score_adj; } >/dev/null 2>&1 || :\n";
  script += user_script(confinement);
  if (!sees_host(kind)) script += root_script(confinement, user);
  return script + fmt::format(R"(exec {} setpriv $user $rights {} prlimit --core=0 {} -- "$@")",
                              sees_host(kind) ? "" : R"(env -i PATH="$PATH" LC_ALL=C chroot $root)",
                              kind == Kind::server ? "" : "--pdeathsig=KILL",
                              kind == Kind::single_thread_parser ? "--nproc=0 --as=2147483648"
                              : kind == Kind::server             ? ""
                                                                 : "--nproc=1024");
}

// The memory of the guard and that of SQLite are among these.
bool unmap_shared_memory() {
  const std::string mappings = file_text("/proc/self/maps");
  std::istringstream lines(mappings);
  for (std::string line; std::getline(lines, line);) {
    std::uintptr_t begin = 0, end = 0;
    char dash = 0;
    std::string rights;  // "rw-s"
    std::istringstream(line) >> std::hex >> begin >> dash >> end >> rights;
    if (!rights.ends_with('s') || !rights.contains('w')) continue;
    if (::munmap(reinterpret_cast<void*>(begin), end - begin) != 0) return false;
  }
  return !mappings.empty();
}

// Other calls fail and do not kill, because a library may look for an optional file.
bool allow_only_computation() {
  const scmp_filter_ctx filter = ::seccomp_init(SCMP_ACT_ERRNO(EPERM));
  bool ok = filter != nullptr;
  std::istringstream calls(
      "brk mmap mmap2 mremap mprotect munmap madvise sched_yield "
      "clock_gettime clock_gettime64 clock_nanosleep gettimeofday getrandom getpid "
      "gettid geteuid geteuid32 rt_sigprocmask sigaltstack write exit exit_group");
  for (std::string call; calls >> call;) {
    ok = ok && ::seccomp_rule_add(filter, SCMP_ACT_ALLOW,
                                  ::seccomp_syscall_resolve_name(call.c_str()), 0) == 0;
  }
  // A fork has one thread, so it can wait only for a lock that will never be released.
  for (const int call : {SCMP_SYS(futex), SCMP_SYS(futex_time64)}) {
    for (const int operation : {FUTEX_WAKE, FUTEX_WAIT, FUTEX_WAIT_BITSET}) {
      const scmp_arg_cmp is_it{1, SCMP_CMP_MASKED_EQ, FUTEX_PRIVATE_FLAG - 1,
                               static_cast<scmp_datum_t>(operation)};
      ok = ok && ::seccomp_rule_add_array(filter,
                                          operation == FUTEX_WAKE ? SCMP_ACT_ALLOW : SCMP_ACT_TRAP,
                                          call, 1, &is_it) == 0;
    }
  }
  const scmp_arg_cmp to_itself{0, SCMP_CMP_EQ, static_cast<scmp_datum_t>(::getpid()), 0};
  ok = ok && ::seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, SCMP_SYS(tgkill), 1, &to_itself) == 0;
  ok = ok && ::seccomp_load(filter) == 0;
  ::seccomp_release(filter);
  return ok;
}

}  // namespace

std::vector<std::string> confined_command(const Confinement& confinement,
                                          const std::vector<std::string>& words) {
  const bool is_server = confinement.kind == Confinement::Kind::server;
  std::vector<std::string> command;
  if (!is_server) {
    std::string files = confinement.input.empty() ? "<&9" : "<" + shell_quote(confinement.input);
    if (!confinement.source.empty()) files += " 3<" + shell_quote(confinement.source);
    if (!confinement.target.empty()) files += " 4<>" + shell_quote(confinement.target);
    // This shell stays, because unshare ignores the interrupt that cancels a program.
    command = {"setpriv",
               "--no-new-privs",
               "--pdeathsig=KILL",
               "sh",
               "-c",
               R"(exec 9<&0; setpriv --pdeathsig=KILL "$@" )" + files + " 9<&- & wait $!",
               "sh"};
  }
  if (::geteuid() == 0) {
    // With `slave`, a server keeps no file system busy that the host has unmounted.
    command.insert(command.end(), {"unshare", "--mount", "--propagation=slave"});
    if (!sees_host(confinement.kind)) command.emplace_back("--net");
    if (!is_server) command.insert(command.end(), {"--pid", "--kill-child"});
    command.insert(command.end(), {"sh", "-ec", confinement_script(confinement), "confine"});
  }
  command.insert(command.end(), words.begin(), words.end());
  return command;
}

void require_confined(const std::string& program, int status, const std::string& errors) {
  // The error of unshare has the status 1, which a program can also have.
  if (status == confinement_failed || errors.starts_with("unshare: unshare failed"))
    refuse(program + " cannot be confined on this host, and was not run: " + brief(errors));
}

bool confine_fork() {
  const pid_t parent = ::getppid();
  if (!unmap_shared_memory()) return false;
  if (::geteuid() == 0 &&
      (::setgroups(0, nullptr) != 0 || ::setgid(fork_user) != 0 || ::setuid(fork_user) != 0)) {
    return false;
  }
  // A change of the user resets both settings.
  return ::prctl(PR_SET_DUMPABLE, 0) == 0 && ::prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 &&
         ::getppid() == parent && allow_only_computation();
}

}  // namespace cierzo
