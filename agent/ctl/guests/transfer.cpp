#include "agent/ctl/guests/transfer.hpp"

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <sstream>

#include "resources/common/text.hpp"
#include "resources/guest/exec.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::ctl {
namespace {

namespace fs = std::filesystem;

constexpr std::chrono::seconds transfer_step_limit(300);

// Arguments: the staging directory or "", "last" or "more", the name of the copy, the
// destination, "keep" or "overwrite", and the name in the archive. It prints the staging directory,
// or at last the path of the copy and the number of changed files that it has kept. A directory of
// the same name is the copy itself, so that a repeated command does not nest it.
constexpr const char* upload_script = R"sh(set -e
stage=${1:-$(mktemp -d)} name=$3 to=$4
from=$stage/files/$6 kept=0
umask 022
trap 'rm -rf "$stage"' EXIT
cat >>"$stage/archive"
if [ "$2" = more ]; then trap - EXIT; echo "$stage"; exit; fi
mkdir "$stage/files"
tar -xzof "$stage/archive" -C "$stage/files"
find "$stage/files" -type d -exec chmod u+w {} +
case $to in /*) ;; *) cd; to=$PWD/$to ;; esac
case $to in */) mkdir -p "$to" ;; esac
if [ -d "$to" ] && { [ "${to##*/}" != "$name" ] || [ ! -d "$from" ]; }; then
  to=${to%/}/$name
fi
if [ "$5" = keep ]; then
  kept=$(find "$from" ! -type d | while IFS= read -r file; do
    old=$to${file#"$from"}
    [ -e "$old" ] || [ -L "$old" ] || continue
    cmp -s "$file" "$old" || echo
    rm -f "$file"
  done | wc -l)
fi
if [ -d "$from" ]; then
  mkdir -p "$to" && cp -Rf "$from/." "$to"
elif [ -e "$from" ]; then
  cp -f "$from" "$to"
fi
echo "$to"
echo "$kept"
)sh";

constexpr std::size_t tar_errors_max = 20;  // Further ones are only counted.

// Packs the path in $1, and prints the archive's size and name. If tar has failed but has left a
// valid archive, as it does after an unreadable file, its messages follow. GNU tar exits with 1 if
// a file has changed meanwhile, which is usual while a class is working.
constexpr const char* pack_script = R"sh(set -e
from=$1
case $from in /*) ;; *) cd; from=$PWD/$from ;; esac
[ -e "$from" ] || { echo "$from does not exist" >&2; exit 1; }
from=$(readlink -f "$from")
archive=$(mktemp)
status=0
errors=$(tar -cf "$archive" -C "${from%/*}/" "./${from##*/}" 2>&1) || status=$?
if [ $status = 1 ] && tar --version 2>/dev/null | grep -q GNU; then status=0; fi
if [ $status != 0 ] && ! { members=$(tar -tf "$archive" 2>/dev/null) && [ -n "$members" ]; }; then
  rm -f "$archive"
  printf '%s\n' "$errors" >&2
  exit 1
fi
echo $(wc -c <"$archive") "$archive"
[ $status = 0 ] || printf '%s\n' "${errors:-tar failed with status $status}"
)sh";

// Arguments: the archive, the size of a piece, its number, and "last" or "more".
constexpr const char* piece_script = R"sh(dd if="$1" bs="$2" skip="$3" count=1 || exit
[ "$4" = more ] || rm -f "$1"
)sh";

class StagingDirectory {
 public:
  StagingDirectory() {
    std::string name = (fs::temp_directory_path() / "agentctl-cp.XXXXXX").string();
    if (!::mkdtemp(name.data())) throw Refusal{exit_failed, name + ": " + std::strerror(errno)};
    path = name;
  }
  StagingDirectory(const StagingDirectory&) = delete;
  StagingDirectory& operator=(const StagingDirectory&) = delete;
  ~StagingDirectory() {
    std::error_code ignored;
    fs::remove_all(path, ignored);
  }

  fs::path path;
};

Refusal too_large(const std::string& what) {
  return {exit_failed, what + " is larger than 256 MiB",
          "copy large files over the network, or put them into the image"};
}

void run_tar(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), {"tar", "--force-local"});
  const ProgramResult result = run_program(arguments, transfer_step_limit);
  if (result.ok) return;
  throw Refusal{exit_failed, "tar failed: " + brief(strip_control_characters(result.output))};
}

// Runs the scripts of one copy in a guest.
struct GuestShell {
  GuestShell(const Context& of, const GuestTarget& in, const std::string& remote)
      : context(of),
        target(in),
        path(remote == "~" ? "" : remote.substr(remote.starts_with("~/") ? 2 : 0)) {}

  // Returns the script's output.
  std::string run(const char* script, std::vector<std::string> arguments,
                  const std::string& input = {}) const {
    arguments.insert(arguments.begin(), {"sh", "-c", script, "cp"});
    // The guest agent sets no HOME, so root's relative paths need `su` too.
    if (!path.starts_with('/'))
      arguments = as_user(target.seat.empty() ? "root" : target.seat, arguments);
    const api::ExecView view = run_in_guest(context, target, arguments, input, transfer_step_limit);
    if (view.exit_code() == 0) return view.output();
    const std::string error = brief(strip_control_characters(view.errors()));
    throw Refusal{exit_failed, view.timed_out() ? "the copy timed out in the guest"
                               : error.empty()  ? "the copy failed in the guest"
                                                : error};
  }

  const Context& context;
  const GuestTarget& target;
  const std::string path;
};

std::string first_line_of(const std::string& text) {
  return strip_control_characters(text.substr(0, text.find('\n')));
}

// Joins the remaining lines, which are messages of the guest's tar.
std::string read_tar_errors(std::istream& lines) {
  std::string text;
  std::size_t count = 0;
  for (std::string line; std::getline(lines >> std::ws, line);) {
    if (++count > tar_errors_max) continue;
    text += (text.empty() ? "" : " | ") + brief(strip_control_characters(line));
  }
  if (count > tar_errors_max) text += " | and " + std::to_string(count - tar_errors_max) + " more";
  return text;
}

// `budget` has the bytes that are still allowed. A sparse file can be far larger than its archive.
void copy_plain_files(const fs::path& from, const fs::path& to, std::uintmax_t& budget,
                      Downloaded& result) {
  const fs::file_status status = fs::symlink_status(from);
  if (fs::is_directory(status)) {
    fs::permissions(from, fs::perms::owner_all);
    fs::create_directory(to);
    for (const auto& entry : fs::directory_iterator(from)) {
      copy_plain_files(entry.path(), to / entry.path().filename(), budget, result);
    }
  } else if (fs::is_regular_file(status)) {
    if (fs::file_size(from) > budget) throw too_large("the content");
    budget -= fs::file_size(from);
    fs::permissions(from, (status.permissions() & fs::perms(0755)) | fs::perms(0600));
    fs::copy_file(from, to, fs::copy_options::overwrite_existing);
    fs::last_write_time(to, fs::last_write_time(from));
  } else {
    ++result.skipped;
  }
}

}  // namespace

PackedFiles pack_files(const fs::path& source) {
  std::error_code error;
  const fs::path real = fs::canonical(source, error);
  if (error) throw Refusal{exit_failed, source.string() + ": " + error.message()};
  if (!real.has_filename()) throw too_large(source.string());
  const StagingDirectory stage;
  const fs::path archive = stage.path / "archive";
  const std::string member = real.filename().string();
  const std::string name =
      (source.has_filename() ? source : source.parent_path()).filename().string();
  run_tar({"-czf", archive.string(), "-C", real.parent_path().string(), "./" + member});
  if (fs::file_size(archive) > transfer_bytes_max) throw too_large(source.string());
  return {name == ".." ? member : name, member, file_text(archive)};
}

Uploaded upload(const Context& context, const GuestTarget& target, const PackedFiles& files,
                const std::string& path, bool overwrite) {
  const GuestShell shell(context, target, path);
  const bool keeps = !overwrite && !target.seat.empty() && !shell.path.starts_with('/');
  std::string printed;
  for (std::size_t at = 0; at < files.archive.size(); at += exec_input_max) {
    const bool is_last = at + exec_input_max >= files.archive.size();
    printed = shell.run(upload_script,
                        {first_line_of(printed), is_last ? "last" : "more", files.name, shell.path,
                         keeps ? "keep" : "overwrite", files.member},
                        files.archive.substr(at, exec_input_max));
  }
  Uploaded result{first_line_of(printed)};
  std::istringstream(printed.substr(printed.find('\n') + 1)) >> result.kept;
  return result;
}

Downloaded download(const Context& context, const GuestTarget& target, const std::string& path,
                    const fs::path& destination) {
  const GuestShell shell(context, target, path);
  std::uintmax_t size = 0;
  std::string remote;
  std::istringstream packed(shell.run(pack_script, {shell.path}));
  packed >> size >> remote;
  if (size > transfer_bytes_max) {
    shell.run("rm -f \"$1\"", {remote});
    throw too_large(path);
  }
  const StagingDirectory stage;
  const fs::path archive = stage.path / "archive";
  std::ofstream out(archive, std::ios::binary);
  for (std::uintmax_t at = 0; at < size && out; at += exec_output_max) {
    out << shell.run(piece_script,
                     {remote, std::to_string(exec_output_max), std::to_string(at / exec_output_max),
                      at + exec_output_max >= size ? "last" : "more"});
  }
  out.close();
  if (!out) throw Refusal{exit_failed, archive.string() + ": " + std::strerror(errno)};
  if (fs::file_size(archive) != size) throw Refusal{exit_failed, "the archive arrived incomplete"};
  fs::path name = target.seat.empty() ? "root" : target.seat;  // For the home directory.
  for (const fs::path& part : fs::path(shell.path).lexically_normal().relative_path()) {
    if (!part.empty() && part != "." && part != "..") name = part;
  }
  Downloaded result = unpack_untrusted(archive, name, destination);
  result.problem = read_tar_errors(packed);
  return result;
}

// GNU tar writes nothing outside an empty directory ("Security" in its manual). A filter that
// changes nothing keeps it from detecting a compressed archive, which could expand to any size.
Downloaded unpack_untrusted(const fs::path& archive, const fs::path& name,
                            const fs::path& destination) {
  const StagingDirectory stage;
  run_tar({"-xf", archive.string(), "--use-compress-program=sh -c cat", "--no-same-owner",
           "--no-same-permissions", "-C", stage.path.string()});
  const std::vector<fs::path> top(fs::directory_iterator(stage.path), fs::directory_iterator{});
  if (top.size() != 1) throw Refusal{exit_failed, "the guest did not send one file or directory"};
  const bool is_itself =
      destination.filename() == name && fs::is_directory(fs::symlink_status(top.front()));
  if (!destination.has_filename()) fs::create_directories(destination);
  Downloaded result{fs::is_directory(destination) && !is_itself ? destination / name : destination};
  std::uintmax_t budget = transfer_bytes_max;
  copy_plain_files(top.front(), result.path, budget, result);
  return result;
}

}  // namespace cierzo::ctl
