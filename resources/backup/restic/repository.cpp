#include "resources/backup/restic/repository.hpp"

#include <fcntl.h>
#include <fmt/chrono.h>
#include <sys/inotify.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <nlohmann/json.hpp>
#include <sstream>

#include "resources/backup/inventory.hpp"
#include "resources/backup/layer.hpp"
#include "resources/common/json.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

// restic retries an unreachable server for a long time, and waits forever for one that hangs. These
// limit the time without any input or output.
constexpr Duration query_limit = 45s, stream_limit = 5min;
constexpr Duration bulk_limit = 15min;
constexpr std::uint64_t progress_bytes_min = 16 << 10;  // An idle restic moves a few bytes, too.
constexpr Duration watch_interval = 100ms;
// A stream may make up for this much time that it has lost, as while restic starts or stalls.
constexpr Duration rate_credit = 1s;
constexpr std::size_t stream_buffer_bytes = 1 << 20, hole_bytes = 64 << 10;
constexpr std::size_t text_bytes_max = 256 << 20;
constexpr std::size_t forget_ids_max = 5000;  // For the limit on the size of arguments.

Time steady_now() { return std::chrono::steady_clock::now().time_since_epoch(); }

// restic 0.14 exits with 1 for every error, so only its text tells them apart. The first row that
// matches counts. A text that none matches costs the advice, and nothing else.
struct Symptom {
  std::vector<std::string_view> texts;
  FailureKind kind;
  const char *problem, *advice;
};

const Symptom* find_symptom(const std::string& errors) {
  static const Symptom table[] = {
      {{"wrong password"},
       FailureKind::other,
       wrong_password_problem,
       "add it again with its password: agentctl backup repo add NAME URL --password-file FILE"},
      {{"no space left", "quota exceeded", "minimum free drive", "minimum free disk"},
       FailureKind::no_capacity,
       "is full",
       "free space there, or keep fewer backups and run: agentctl backup prune RESOURCE"},
      {{"already locked"},
       FailureKind::already_exists,
       "is locked",
       "if nothing else uses it, run: agentctl backup repo unlock NAME"},
      {{"401 Unauthorized"},
       FailureKind::other,
       "denies access",
       "for a REST server, set RESTIC_REST_USERNAME and RESTIC_REST_PASSWORD, and repeat `agentctl "
       "backup repo add`"},
      {{"Access Denied", "Access Key Id", "signature we calculated", "ermission denied",
        "403 Forbidden"},
       FailureKind::other,
       "denies access",
       "check its credentials and permissions"},
      {{"x509: "},
       FailureKind::other,
       "has a certificate that this host does not trust",
       "put its CA into /usr/local/share/ca-certificates on every host, and run: "
       "update-ca-certificates"},
      {{"dial tcp", "sftp session", "connection reset", "connection lost"},
       FailureKind::unreachable,
       "is unreachable",
       "check the server and the network"},
      {{"unable to open config file"},
       FailureKind::not_found,
       "is missing",
       "check its address, and that a directory is mounted on every host"},
      {{"decrypting blob", "ciphertext verification", "invalid data", "not found in",
        "does not exist", "no such file", "no matching ID", "wrong hash", "unexpected EOF",
        "file is too short"},
       FailureKind::damaged,
       "is damaged",
       "use another backup, and examine the repository with: restic check --read-data"}};
  for (const Symptom& symptom : table) {
    const auto is_there = [&](std::string_view text) { return errors.contains(text); };
    if (std::ranges::any_of(symptom.texts, is_there)) return &symptom;
  }
  return nullptr;
}

// With --json, restic 0.18 prints each error as a line of JSON. This replaces them with their text.
std::string decode_json_errors(const std::string& output) {
  std::string text;
  std::istringstream lines(output);
  for (std::string line; std::getline(lines, line);) {
    const nlohmann::json parsed = nlohmann::json::parse(line, nullptr, false);
    const nlohmann::json& error = parsed.contains("error") ? parsed.at("error") : parsed;
    const bool has_text = error.contains("message") && error.at("message").is_string();
    text += (has_text ? error.at("message").get<std::string>() : line) + "\n";
  }
  return text;
}

Restic::Words backup_arguments(const Restic::Words& tags, const Restic::Words& rest) {
  // With a fixed host, restic recognizes an unchanged image whichever host stored it last.
  Restic::Words arguments{"backup", "--json", "--quiet", "--host=cierzo"};
  for (const std::string& tag : tags) arguments.push_back("--tag=" + tag);
  arguments.insert(arguments.end(), rest.begin(), rest.end());
  return arguments;
}

// restic reads the time in its time zone, which is UTC.
std::string time_option(const Restic::File& file) {
  return fmt::format("--time={:%Y-%m-%d %H:%M:%S}", fmt::gmtime(std::time_t{file.time}));
}

nlohmann::json find_summary(const std::string& output) {
  std::istringstream lines(output);
  for (std::string line; std::getline(lines, line);) {
    nlohmann::json summary = nlohmann::json::parse(line, nullptr, false);
    if (summary.is_object() && summary.contains("snapshot_id")) return summary;
  }
  refuse("restic did not report a snapshot: " + brief(output));
}

Restic::Stored read_summary(const std::string& output) {
  const nlohmann::json summary = find_summary(output);
  return {summary.at("snapshot_id").get<std::string>(),
          summary.value("data_added", std::uint64_t{0})};
}

// Returns "USER:PASSWORD@" for the URL of a REST server, or nothing. restic 0.14 takes a login only
// in that form. (RFC 3986, section 3.2.1)
std::string encode_login(const RepositoryAccess& access) {
  if (!is_rest_url(access.url) || !access.credentials.contains(rest_user_key)) return {};
  const auto encode = [&](const char* key) {
    const Secret value = value_or(access.credentials, key);
    std::string encoded;
    for (const char byte : value.reveal())
      encoded += fmt::format("%{:02X}", static_cast<unsigned char>(byte));
    return encoded;
  };
  return encode(rest_user_key) + ":" + encode(rest_password_key) + "@";
}

std::string url_with_login(const RepositoryAccess& access) {
  const std::string login = encode_login(access);
  return login.empty() ? access.url
                       : std::string(access.url).insert(access.url.find("://") + 3, login);
}

UniqueFd create_staged_file(const std::string& path) {
  UniqueFd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) refuse_errno(path);
  return file;
}

// Gives the file the size and the time by which restic recognizes it.
void set_size_and_time(const UniqueFd& descriptor, const Restic::File& file) {
  const std::array<timespec, 2> times{{{file.time, 0}, {file.time, 0}}};
  if (::ftruncate(descriptor.get(), static_cast<off_t>(file.bytes)) != 0 ||
      ::futimens(descriptor.get(), times.data()) != 0)
    refuse_errno(file.name);
}

}  // namespace

Restic::Restic(RepositoryAccess access, std::string directory, TaskControl& control)
    : access_(std::move(access)), directory_(std::move(directory)), control_(control) {}

Restic::Words Restic::environment() const {
  Words environment{"RESTIC_REPOSITORY=" + url_with_login(access_),
                    "RESTIC_PASSWORD=" + access_.password.reveal(),
                    "RESTIC_CACHE_DIR=" + directory_ + "/cache", "TMPDIR=" + directory_, "TZ=UTC"};
  for (const auto& [name, value] : access_.credentials)
    environment.push_back(name + "=" + value.reveal());
  for (const std::string name : {"PATH", "HOME", "SSL_CERT_FILE", "https_proxy", "no_proxy"}) {
    if (const char* value = std::getenv(name.c_str())) environment.push_back(name + "=" + value);
  }
  return environment;
}

std::unique_ptr<Child> Restic::start(const Words& arguments, Words wrapper) const {
  control_.check();
  Words words = std::move(wrapper);
  words.emplace_back("restic");
  words.insert(words.end(), arguments.begin(), arguments.end());
  try {
    return std::make_unique<Child>(words, ChildOptions{.environment = environment()});
  } catch (const Refused& refused) {
    if (refused.outcome.kind != FailureKind::not_found) throw;
    refuse("restic is not installed; install the package restic");
  }
}

void Restic::fail(const std::string& output) const {
  std::string errors = decode_json_errors(output);
  // restic quotes a URL that it cannot parse.
  const std::string login = encode_login(access_);
  for (std::size_t at = 0; !login.empty() && (at = errors.find(login)) != errors.npos;)
    errors.erase(at, login.size());
  // The line with the cause, without restic's advice and its reports of further attempts.
  const Symptom* symptom = find_symptom(errors);
  std::string cause = brief(errors);
  std::istringstream lines(errors);
  for (std::string line; symptom && std::getline(lines, line);) {
    if (find_symptom(line) == symptom) cause = line.substr(0, 300);
  }
  if (cause.starts_with("Fatal: ")) cause.erase(0, 7);
  const std::string subject = "repository " + access_.name + " (" + access_.url + ") ";
  if (symptom == nullptr)
    refuse(subject + "failed: " + (cause.empty() ? "restic was killed" : cause));
  std::string advice = symptom->advice;
  if (const std::size_t at = advice.find(" NAME"); at != advice.npos)
    advice.replace(at + 1, 4, access_.name);
  refuse(symptom->kind, subject + symptom->problem + ": " + cause + "; " + advice);
}

// Throws if the task is canceled or restic makes no progress. It would also retry a full
// repository for minutes.
void Restic::watch_program(const Child& restic, Time since, Duration limit) const {
  control_.check();
  const std::string errors = restic.errors();
  const Symptom* symptom = find_symptom(errors);
  if (symptom && symptom->kind == FailureKind::no_capacity) fail(errors);
  if (steady_now() - since < limit) return;
  if (symptom) fail(errors);
  refuse(FailureKind::unreachable,
         "repository " + access_.name + " (" + access_.url + ") is unreachable: no response for " +
             format_duration(limit) + "; check the server and the network");
}

// Passes restic's output on until it ends, and throws unless it has succeeded.
void Restic::finish(Child& restic, Duration limit, const Consumer& consume) const {
  restic.close_input();
  std::vector<char> buffer(stream_buffer_bytes);
  Time last = steady_now();
  std::uint64_t moved = 0;
  while (const auto count = restic.read(buffer)) {
    // Some commands print nothing while they work.
    if (const std::uint64_t total = *count == 0 ? restic.io_bytes() : 0;
        total >= moved + progress_bytes_min) {
      moved = total;
      last = steady_now();
    }
    watch_program(restic, *count > 0 ? last = steady_now() : last, limit);
    consume({buffer.data(), *count});
  }
  std::optional<int> status;
  while (!(status = restic.wait(watch_interval))) watch_program(restic, last, limit);
  if (*status != 0) fail(restic.errors());
}

std::string Restic::run(const Words& arguments, Duration limit, std::string* errors) const {
  std::string output;
  const std::unique_ptr<Child> restic = start(arguments);
  finish(*restic, limit, [&](std::span<const char> bytes) {
    if (output.size() > text_bytes_max)
      refuse("repository " + access_.name + " has too many snapshots to list; use a new one");
    output.append(bytes.data(), bytes.size());
  });
  if (errors != nullptr) *errors = restic->errors();
  return output;
}

void Restic::remove_stale_locks() const { run({"unlock"}, query_limit); }

void Restic::retry_after_unlock(const std::function<void()>& work) const {
  const Outcome first = guarded(work);
  if (first.ok()) return;
  if (first.kind != FailureKind::already_exists) throw Refused{first};
  remove_stale_locks();
  work();
}

bool Restic::open_or_create() {
  const Outcome opened = guarded([&] { run({"cat", "config", "--no-lock"}, query_limit); });
  if (opened.ok()) return false;
  if (opened.kind != FailureKind::not_found) throw Refused{opened};
  run({"init"}, query_limit);  // `restic init` never replaces a repository.
  return true;
}

// Returns the HTTP status of a request to the REST server. `option` tells curl the method.
std::string Restic::request_status(const std::string& path, const std::string& option) const {
  control_.check();
  const std::string url = url_with_login(access_).substr(std::string_view("rest:").size()) + path;
  const ProgramResult result =
      run_program({"curl", "--disable", "--silent", "--show-error", "--globoff", "--max-time", "10",
                   "--output", "/dev/null", "--write-out", "%{http_code}", "--config", "-"},
                  query_limit, "url = " + json_string(url) + "\n" + option + "\n",
                  {.environment = environment()});
  if (result.ok) return result.output;
  refuse(FailureKind::unreachable,
         fmt::format("repository {} ({}) is unreachable: {}; check the server and the network",
                     access_.name, access_.url, result.output.substr(0, result.output.find('\n'))));
}

// A file is named by the SHA-256 of its content, so no snapshot has the name that is deleted here.
// An append-only server refuses that before it looks for the file.
bool Restic::is_append_only() const {
  if (!is_rest_url(access_.url)) return false;
  // A server that refuses everything proves nothing.
  std::string status = request_status("/config", "head");
  if (status == "200") {
    status = request_status("/snapshots/" + std::string(64, '0'), "request = DELETE");
    if (status == "403" || status == "200" || status == "404") return status == "403";
  }
  refuse(fmt::format("repository {} ({}) answers with HTTP status {}; check its address and login",
                     access_.name, access_.url, status));
}

std::vector<StoredSnapshot> Restic::snapshots(std::string& damage) {
  std::string errors;
  const std::string output = run({"snapshots", "--json", "--no-lock"}, 4 * query_limit, &errors);
  // restic succeeds all the same. Later versions use the second wording.
  const std::size_t at = std::min(errors.find("could not load snapshot"), errors.find("Ignoring "));
  if (at != errors.npos) {
    damage =
        "repository " + access_.name + " (" + access_.url + ") is damaged, and a backup may " +
        "be missing: " + errors.substr(at, std::min<std::size_t>(errors.find('\n', at) - at, 300)) +
        "; if that persists, move the snapshot's file out of the directory snapshots";
  }
  std::vector<StoredSnapshot> found;
  for (const nlohmann::json& listed : nlohmann::json::parse(output)) {
    found.push_back({listed.at("id").get<std::string>(), listed.value("tags", Words{}),
                     listed.value("paths", Words{})});
  }
  return found;
}

std::uint64_t Restic::current_rate() const {
  if (!access_.transfer) return unlimited_rate;
  return std::min(access_.transfer->rate.load(), access_.rate == 0 ? unlimited_rate : access_.rate);
}

void Restic::pace(Pacer& pacer, std::span<const char> bytes,
                  const std::function<void()>& watch) const {
  if (!access_.transfer || bytes.empty() || is_all_zeros(bytes)) return;
  const Time due = pacer.admit(bytes.size(), current_rate(), steady_now(), rate_credit);
  for (; due > steady_now(); watch()) control_.pause(std::min(due - steady_now(), watch_interval));
  access_.transfer->moved += bytes.size();
}

// Runs a restic that reads files itself, and returns its output. Its limit cannot be changed later,
// and counts as used.
std::string Restic::upload(Words arguments, Words wrapper,
                           const std::function<void()>& watch) const {
  const std::uint64_t rate = current_rate();
  arguments.push_back("--limit-upload=" + std::to_string(rate / 1024));
  std::string output;
  Time counted = steady_now();
  finish(*start(arguments, std::move(wrapper)), bulk_limit, [&](std::span<const char> text) {
    watch();
    for (; access_.transfer && counted < steady_now(); counted += 100ms)
      access_.transfer->moved += rate / 10;
    output.append(text.data(), text.size());
  });
  return output;
}

// Passes the file on at the current rate, and reports the progress.
void Restic::read_source(const Source& source, const std::function<void()>& watch,
                         const Consumer& consume) const {
  std::uint64_t done = 0;
  Pacer pacer;
  source.produce([&](std::span<const char> bytes) {
    pace(pacer, bytes, watch);
    watch();
    consume(bytes);
    control_.set_done(done += bytes.size());
  });
  source.watch();
  if (done != source.file.bytes) refuse("the disk could not be read to its end");
}

// restic saves a snapshot whenever its input ends, so the input is closed only after the last byte.
Restic::Stored Restic::copy_stream(const Source& source, const Words& arguments) const {
  const std::unique_ptr<Child> restic = start(arguments);
  std::uint64_t done = 0;
  Time moved = steady_now(), watched{};
  const auto check = [&] {
    if (steady_now() - watched < watch_interval) return;
    watched = steady_now();
    source.watch();
    // The pipe holds the first bytes before restic has opened the repository.
    watch_program(*restic, moved, done <= 2 * stream_buffer_bytes ? 4 * query_limit : stream_limit);
  };
  read_source(source, check, [&](std::span<const char> rest) {
    for (; !rest.empty(); check()) {
      const auto written = restic->write(rest);
      if (!written) {
        (void)restic->wait(query_limit);
        fail(restic->errors());
      }
      if (*written > 0) moved = steady_now();
      done += *written;
      rest = rest.subspan(*written);
    }
  });
  std::string output;
  finish(*restic, stream_limit, [&](std::span<const char> text) {
    source.watch();
    output.append(text.data(), text.size());
  });
  return read_summary(output);
}

Restic::Stored Restic::store_stream(const Source& source, const Words& tags) {
  const Words arguments = backup_arguments(
      tags, {"--stdin", "--stdin-filename=" + source.file.name, time_option(source.file)});
  Stored stored;
  retry_after_unlock([&] { stored = copy_stream(source, arguments); });
  return stored;
}

UniqueFd Restic::stage(const Source& source, const std::string& directory) const {
  const std::string path = directory + "/" + source.file.name;
  UniqueFd file = create_staged_file(path);
  Time watched{};
  const auto check = [&] {
    if (steady_now() - watched < watch_interval) return;
    watched = steady_now();
    control_.check();
    source.watch();
    require_free_space(directory);
  };
  read_source(source, check, [&](std::span<const char> rest) {
    while (!rest.empty()) {
      const ssize_t count = ::write(file.get(), rest.data(), rest.size());
      if (count < 0) refuse_errno(path);
      rest = rest.subspan(static_cast<std::size_t>(count));
    }
  });
  set_size_and_time(file, source.file);
  return file;
}

// Each kept file gets an empty *placeholder* of its size and time, so that restic takes the content
// from the parent. If restic cannot do that, it stores the placeholder's zeros.
// (pitfall K5: lost repository data)
Restic::Stored Restic::store_file_on_top_of_snapshot(const std::string& parent,
                                                     const std::vector<File>& kept,
                                                     const Source& source, const Words& tags,
                                                     const std::string& directory) {
  const UniqueFd staged = stage(source, directory);
  // The summary is the proof. The notification only saves the hours of reading zeros.
  const UniqueFd accesses(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
  for (const File& file : kept) {
    const std::string path = directory + "/" + file.name;
    set_size_and_time(create_staged_file(path), file);
    ::inotify_add_watch(accesses.get(), path.c_str(), IN_ACCESS);
  }
  const std::string lost = "repository " + access_.name + " has lost data of snapshot " + parent;
  const Words arguments = backup_arguments(
      tags, {"--parent=" + parent, "--ignore-inode", time_option(source.file), "."});
  std::string output;
  retry_after_unlock([&] {
    output = upload(arguments, {"env", "--chdir=" + directory}, [&] {
      source.watch();
      std::array<char, 1024> events{};
      if (::read(accesses.get(), events.data(), events.size()) > 0)
        refuse(FailureKind::damaged, lost);
    });
  });
  // After a failed write to this host's disk, restic may have read other data. This writes nothing.
  if (::sync_file_range(staged.get(), 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE) != 0)
    refuse_errno(directory + "/" + source.file.name);
  const nlohmann::json summary = find_summary(output);
  if (summary.value("files_new", 0) != 1 || summary.value("files_changed", -1) != 0 ||
      summary.value("files_unmodified", std::size_t{0}) != kept.size())
    refuse(FailureKind::damaged, lost);
  return read_summary(output);
}

Restic::Stored Restic::store_files(const Words& paths, const Words& tags) {
  // restic would skip such a file, and save the snapshot without it.
  for (const std::string& path : paths) {
    if (!UniqueFd(::open(path.c_str(), O_RDONLY | O_CLOEXEC))) refuse_errno(path);
  }
  // libvirt changes the owner of an image at each start, and with it the ctime.
  Words rest{"--ignore-ctime"};
  rest.insert(rest.end(), paths.begin(), paths.end());
  Stored stored;
  const auto store = [&] {
    retry_after_unlock(
        [&] { stored = read_summary(upload(backup_arguments(tags, rest), {}, [] {})); });
  };
  const Outcome first = guarded(store);
  if (first.ok()) return stored;
  // restic also says this of an unchanged file whose data the repository has lost. With --force, it
  // ignores the earlier snapshot. (pitfall K5: lost repository data)
  if (!first.text.contains("source file could not be read")) throw Refused{first};
  rest.insert(rest.begin(), "--force");
  store();
  return stored;
}

// `check` is ended once it has listed the packs. Its next stage reads the trees of all snapshots,
// and fails for as long as an old one lacks data. Only one stream shows the order of its messages.
bool Restic::has_lost_packs() const {
  std::string output;
  std::size_t end = output.npos;
  const Outcome outcome = guarded([&] {
    finish(*start({"check", "--no-lock", "--with-cache"}, {"sh", "-c", R"(exec "$@" 2>&1)", "sh"}),
           4 * query_limit, [&](std::span<const char> text) {
             output.append(text.data(), text.size());
             end = output.find("check snapshots");
             if (end != output.npos) refuse("the packs are checked");
           });
  });
  control_.check();
  if (std::min(output.find(": does not exist"), output.find(": unexpected file size")) < end)
    return true;
  if (end != output.npos || outcome.ok()) return false;
  if (outcome.kind == FailureKind::unreachable) throw Refused{outcome};
  fail(output);
}

// restic uploads nothing that its index lists, even for a full backup.
// (pitfall K5: lost repository data)
void Restic::with_pack_check(const std::function<void()>& store) {
  std::future<bool> has_lost = std::async(std::launch::async, [this] { return has_lost_packs(); });
  store();
  if (!has_lost.get()) return;
  // The hosts could add a new index, but not remove the wrong one.
  if (is_append_only()) {
    refuse(FailureKind::damaged,
           fmt::format("repository {} ({}) has lost data, so earlier backups may be damaged; run "
                       "`restic rebuild-index` on its server, and make the backup again",
                       access_.name, access_.url));
  }
  control_.begin_step("repairing the index of repository " + access_.name);
  const Outcome repair =
      guarded([&] { retry_after_unlock([&] { run({"rebuild-index"}, bulk_limit); }); });
  control_.check();
  refuse(FailureKind::damaged,
         fmt::format("repository {} ({}) has lost data, so earlier backups may be damaged; {}",
                     access_.name, access_.url,
                     repair.ok() ? "its index is now repaired, so make the backup again"
                                 : "run `restic rebuild-index` while nothing else uses it, and "
                                   "make the backup again"));
}

// The repository's writer has chosen both names, and an option of restic can run a command.
std::string Restic::read(const std::string& snapshot, const std::string& path) {
  return run({"dump", "--no-lock", "--", snapshot, path}, stream_limit);
}

void Restic::read(const std::string& snapshot, const std::string& path, const Consumer& consume) {
  Pacer pacer;
  finish(*start({"dump", "--no-lock", "--", snapshot, path}), stream_limit,
         [&](std::span<const char> bytes) {
           pace(pacer, bytes, [] {});
           consume(bytes);
         });
}

std::uint64_t Restic::fetch(const std::string& snapshot, const std::string& path,
                            const std::string& to) {
  const UniqueFd file(::open(to.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) refuse_errno(to);
  const std::string directory = std::filesystem::path(to).parent_path();
  std::uint64_t size = 0;
  const auto append = [&](std::span<const char> bytes) {
    require_free_space(directory);
    while (!bytes.empty()) {
      const auto part = bytes.first(std::min(bytes.size(), hole_bytes - size % hole_bytes));
      const ssize_t count = is_all_zeros(part) ? std::ssize(part)
                                               : ::pwrite(file.get(), part.data(), part.size(),
                                                          static_cast<off_t>(size));
      if (count < 0) refuse_errno(to);
      size += static_cast<std::size_t>(count);
      bytes = bytes.subspan(static_cast<std::size_t>(count));
    }
    control_.set_done(size);
  };
  read(snapshot, path, append);
  if (::ftruncate(file.get(), static_cast<off_t>(size)) != 0) refuse_errno(to);
  return size;
}

std::unique_ptr<Child> Restic::mount(const std::string& tag, const std::string& directory) {
  return start({"mount", "--no-lock", "--quiet", "--owner-root", "--tag=" + tag, "--", directory},
               {"unshare", "--mount", "setpriv", "--pdeathsig=KILL"});
}

void Restic::check_mount(const Child& restic) const {
  if (const std::string errors = restic.errors(); find_symptom(errors)) fail(errors);
}

void Restic::forget(const Words& snapshots) {
  for (std::size_t at = 0; at < snapshots.size(); at += forget_ids_max) {
    const auto part =
        std::span(snapshots).subspan(at, std::min(forget_ids_max, snapshots.size() - at));
    Words arguments{"forget", "--quiet", "--"};
    arguments.insert(arguments.end(), part.begin(), part.end());
    retry_after_unlock([&] { run(arguments, bulk_limit); });
  }
}

void Restic::remove(const Words& snapshots) {
  forget(snapshots);
  retry_after_unlock([&] { run({"prune", "--quiet"}, bulk_limit); });
}

void Restic::remove_locks() { run({"unlock", "--remove-all"}, query_limit); }

}  // namespace cierzo
