#include "resources/guest/qemu_agent_protocol.hpp"

#include <algorithm>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <utility>

#include "manifests/ascii.hpp"
#include "manifests/utf8.hpp"
#include "manifests/value.hpp"
#include "resources/common/base64.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/shell.hpp"
#include "resources/common/text.hpp"
#include "resources/guest/exec.hpp"

namespace cierzo {
namespace {

using Json = nlohmann::json;

constexpr int lines_kept = 20;
constexpr std::size_t bytes_kept = 4096, bytes_kept_whole = 65536;

// Linux limits one environment string to 128 KiB, so a longer script is split.
constexpr std::size_t part_size = 112 * 1024;
static_assert(request_max < 2 * (part_size - 4), "the wrapper knows of two parts");

// The shell wrapper around every script in a guest.
//
// The script is passed in the environment, because it may contain secrets and every user can read
// process arguments. It runs by `eval` in a shell of its own, which leaves no file.
//
// Output goes to a log file, whose end is printed afterwards. A daemon that inherited the agent's
// pipe (descriptor 3) would hide the script's end from the agent. If the log cannot be written, the
// wrapper prints why and still runs the script, because a health check depends only on its exit
// status. A script without a log name prints to the pipe.
//
// The `timeout` of coreutils kills the process group and busybox's only its child, so the wrapper
// kills the group itself. It finds processes that left the group (setsid, a double fork) by
// CIERZO_RUN in their environment. In a guest without `timeout`, only the host's deadline applies.
constexpr std::string_view wrapper = R"sh(
name=$CIERZO_LOG limit=$CIERZO_LIMIT token=$CIERZO_TOKEN dir=/run/cierzo/log
separate=$CIERZO_SEPARATE
unset CIERZO_LOG CIERZO_LIMIT CIERZO_TOKEN CIERZO_SEPARATE
echo "$token"
run='script=$CIERZO_SCRIPT_0$CIERZO_SCRIPT_1
unset CIERZO_SCRIPT_0 CIERZO_SCRIPT_1
eval "$script"'
[ -z "$separate" ] || exec /bin/sh -c "$run" cierzo
[ -n "$name" ] || exec /bin/sh -c "$run" cierzo 2>&1 </dev/null
log=$dir/$name
empty_log() {
  [ -d $dir ] || (umask 077; mkdir -p $dir) || return 1
  echo >"$log" && : >"$log"
}
if ! empty_log 2>/dev/null; then
  echo "cannot write $log, so the output is discarded: $(empty_log 2>&1)"
  log=/dev/null
fi
exec 3>&1 >>"$log" 2>&1 </dev/null
export CIERZO_RUN="$token"
if command -v setsid >/dev/null && command -v timeout >/dev/null; then
  setsid timeout -s KILL "$limit" /bin/sh -c "$run" cierzo 3>&- &
else
  /bin/sh -c "$run" cierzo 3>&- &
fi
child=$!
unset CIERZO_RUN
wait $child 2>/dev/null
status=$?
if [ $status = 137 ]; then
  kill -s KILL -- -$child 2>/dev/null
  for left in $(grep -ls "CIERZO_RUN=$token" /proc/[0-9]*/environ); do
    left=${left#/proc/}
    kill -s KILL "${left%/environ}" 2>/dev/null
  done
fi
[ -s "$log" ] && tail -c 8192 "$log" >&3
exit $status
)sh";

std::string agent_request(const char* command, Json arguments) {
  const Json request = {{"execute", command}, {"arguments", std::move(arguments)}};
  return request.dump(-1, ' ', false, Json::error_handler_t::replace);
}

// Returns the "return" object of an answer, or null. The guest may be hostile, so the size and the
// depth are limited. Counting brackets suffices, because the strings of a valid answer are Base64.
Json read_answer(std::string_view text) {
  const auto brackets = std::ranges::count_if(text, [](char c) { return c == '{' || c == '['; });
  if (text.size() > manifests::text_max || brackets > manifests::nesting_max ||
      text.contains('\0')) {
    return nullptr;
  }
  Json answer = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!answer.contains("return")) return nullptr;
  return std::move(answer["return"]);
}

std::optional<std::int64_t> integer_field(const Json& object, const char* name) {
  const auto field = object.find(name);
  if (field == object.end() || !field->is_number_integer()) return std::nullopt;
  const auto value = field->get<std::int64_t>();
  if (field->is_number_unsigned() && value < 0) return std::nullopt;  // Overflow.
  return value;
}

// A missing field is empty. Returns none when the field is not Base64.
std::optional<std::string> base64_field(const Json& object, const char* name) {
  const auto field = object.find(name);
  if (field == object.end()) return "";
  return field->is_string() ? decode_base64(field->get_ref<const std::string&>()) : std::nullopt;
}

}  // namespace

std::string readable(std::string_view bytes) {
  const auto is_control = [](char c) { return manifests::is_control(c) && c != '\n' && c != '\t'; };
  std::string text = manifests::replace_invalid_utf8(bytes);
  std::replace_if(text.begin(), text.end(), is_control, '?');
  return strip_control_characters(text);
}

std::string last_lines(std::string_view output, bool whole) {
  const std::size_t kept = whole ? bytes_kept_whole : bytes_kept;
  while (!output.empty() && output.back() == '\n') output.remove_suffix(1);
  if (output.size() > kept) {
    output.remove_prefix(output.size() - kept);
    // Drop the continuation bytes of a character that was cut.
    while (!output.empty() && (static_cast<unsigned char>(output.front()) & 0xc0) == 0x80) {
      output.remove_prefix(1);
    }
  }
  return readable(whole ? output : tail_of(output, lines_kept));
}

std::optional<std::string> command_error(const GuestCommand& command) {
  const bool is_plain = command.log.empty() || manifests::is_alnum_or(command.log, "_-.");
  if (command.log.size() > 100 || command.log.starts_with('.') || !is_plain) {
    return "'" + readable(command.log) + "' is not a valid name for a log file in the guest";
  }
  const auto good = [](const std::string& text) {
    return manifests::is_utf8(text) && !text.contains('\0');
  };
  bool text = good(command.script);
  for (const auto& [name, value] : command.environment) {
    text = text && good(name) && good(value);
    if (name.empty() || name.contains('=')) {
      return "'" + readable(name) + "' is not a valid name for an environment variable";
    }
    if (value.size() > part_size)
      return "the environment variable " + name + " is longer than 112 KiB";
  }
  if (!text) return "the script or its environment contains a NUL byte or is not UTF-8";
  // Encode only if the limit is within reach: JSON turns a byte into at most six, and a sixth of
  // the limit covers the wrapper.
  std::size_t bytes = command.script.size() + command.input.size() * 4 / 3;
  for (const auto& [name, value] : command.environment) bytes += name.size() + value.size() + 8;
  if (6 * bytes > request_max / 6 * 5 && exec_request(command, {}).size() > request_max) {
    return "the script and its environment exceed the limit of 192 KiB";
  }
  return std::nullopt;
}

namespace {

// Returns the complete environment: the command's variables and the wrapper's parameters.
std::map<std::string, std::string> environment_of(const GuestCommand& command,
                                                  std::string_view token) {
  using std::chrono::seconds;
  const auto limit = std::chrono::ceil<seconds>(command.timeout).count();
  std::map<std::string, std::string> variables = command.environment;
  variables.emplace("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
  variables.emplace("HOME", "/root");
  variables["CIERZO_LOG"] = command.log;
  variables["CIERZO_LIMIT"] = std::to_string(std::max<long>(limit, 1));
  variables["CIERZO_TOKEN"] = token;
  if (command.separate_streams) variables["CIERZO_SEPARATE"] = "yes";
  int part = 0;
  for (std::string_view rest = command.script; !rest.empty(); ++part) {
    auto length = std::min(part_size, rest.size());
    // Split between characters, because each part must be a valid JSON string.
    while (length < rest.size() && (static_cast<unsigned char>(rest[length]) & 0xc0) == 0x80) {
      --length;
    }
    variables["CIERZO_SCRIPT_" + std::to_string(part)] = rest.substr(0, length);
    rest.remove_prefix(length);
  }
  return variables;
}

}  // namespace

std::string exec_request(const GuestCommand& command, std::string_view token) {
  Json variables = Json::array();
  for (const auto& [name, value] : environment_of(command, token)) {
    variables.push_back(name + "=" + value);
  }
  Json arguments = {{"path", "/bin/sh"},
                    {"arg", Json::array({"-c", wrapper})},
                    {"env", std::move(variables)},
                    {"capture-output", true}};
  if (!command.input.empty()) arguments["input-data"] = encode_base64(command.input);
  return agent_request("guest-exec", std::move(arguments));
}

// The braces make the shell read all of the input before it runs any. No value appears in process
// arguments, which every user of the guest can read.
std::string shell_input(const GuestCommand& command, std::string_view token) {
  std::string text = "{\n";
  for (const auto& [name, value] : environment_of(command, token)) {
    text += "export " + name + "=" + shell_quote(value) + "\n";
  }
  const std::string run = "/bin/sh -c " + shell_quote(wrapper);
  if (command.input.empty()) return text + "exec " + run + " </dev/null\n}\n";
  return text + "base64 -d <<'end of input' | " + run + "\n" + encode_base64(command.input) +
         "\nend of input\n}\n";
}

std::string status_request(std::int64_t pid) {
  return agent_request("guest-exec-status", {{"pid", pid}});
}

std::string set_time_request(std::int64_t nanoseconds) {
  return agent_request("guest-set-time", {{"time", nanoseconds}});
}

std::string file_open_request(const std::string& path) {
  return agent_request("guest-file-open", {{"path", path}});
}

std::string file_read_request(std::int64_t handle) {
  return agent_request("guest-file-read", {{"handle", handle}, {"count", 4096}});
}

std::string file_close_request(std::int64_t handle) {
  return agent_request("guest-file-close", {{"handle", handle}});
}

std::optional<std::int64_t> read_file_handle(std::string_view text) {
  return integer_field({{"handle", read_answer(text)}}, "handle");
}

std::optional<double> read_used_memory(std::string_view text) {
  const std::string file = base64_field(read_answer(text), "buf-b64").value_or("");
  const auto kib_after = [&](const std::string& key) -> long long {
    const std::size_t at = file.find(key);
    return at == file.npos ? -1 : std::strtoll(file.c_str() + at + key.size(), nullptr, 10);
  };
  const long long total = kib_after("MemTotal:"), available = kib_after("MemAvailable:");
  if (available < 0 || total <= available) return std::nullopt;
  return static_cast<double>(total - available) * 1024;
}

std::optional<std::int64_t> read_exec(std::string_view text) {
  return integer_field(read_answer(text), "pid");
}

std::optional<ClaimedAddresses> read_interface_addresses(std::string_view answer) {
  constexpr std::size_t claimed_max = 8, devices_max = 1024;
  const Json parsed = Json::parse(answer, nullptr, false);
  const auto list = parsed.find("return");
  if (list == parsed.end() || !list->is_array()) return std::nullopt;
  const auto text_of = [](const Json& object, const char* key) {
    const auto found = object.find(key);
    return found != object.end() && found->is_string() ? found->get<std::string>() : "";
  };
  ClaimedAddresses all;
  for (const Json& device : *list) {
    const auto mac = parse_mac(text_of(device, "hardware-address"));
    const auto addresses = device.find("ip-addresses");
    if (!mac || addresses == device.end() || all.size() >= devices_max) continue;
    std::vector<std::string>& own = all[print_mac(*mac)];
    for (const Json& entry : *addresses) {
      const auto address = parse_address(text_of(entry, "ip-address"));
      if (address && why_address_is_unusable(*address).empty() && own.size() < claimed_max)
        own.push_back(address->text());
    }
  }
  return all;
}

std::optional<ExecStatus> read_status(std::string_view text) {
  const Json answer = read_answer(text);
  if (!answer.contains("exited")) return std::nullopt;
  ExecStatus status;
  status.exited = answer["exited"] == true;
  if (!status.exited) return status;
  // The guest is untrusted, so impossible statuses are rejected. Truncated to an int, 4294967296
  // would mean success.
  const auto signal = integer_field(answer, "signal");
  const auto code = integer_field(answer, "exitcode");
  if (signal && *signal > 0 && *signal < 128) {
    status.exit_code = 128 + static_cast<int>(*signal);
  } else if (!signal && code && *code >= 0 && *code < 256) {
    status.exit_code = static_cast<int>(*code);
  } else {
    return std::nullopt;
  }
  auto output = base64_field(answer, "out-data"), errors = base64_field(answer, "err-data");
  if (!output || !errors) return std::nullopt;
  status.output = std::move(*output);
  status.errors = std::move(*errors);
  return status;
}

std::optional<std::string> output_of(const ExecStatus& status, std::string_view token) {
  const std::string_view output = status.output;
  if (output.size() <= token.size() || output.substr(0, token.size()) != token ||
      output[token.size()] != '\n') {
    return std::nullopt;
  }
  return std::string(output.substr(token.size() + 1));
}

GuestProgress progress_of(const ExecStatus& status, const GuestHandle& handle) {
  GuestProgress progress;
  if (!status.exited) return progress;
  const auto output = output_of(status, handle.token);
  if (!output) {
    progress.outcome = {FailureKind::not_found, "the guest rebooted while the command was running"};
    return progress;
  }
  progress.finished = true;
  progress.exit_code = status.exit_code;
  if (handle.separate_streams) {
    progress.output = *output;
    progress.errors = status.errors;
  } else {
    // A secret that has been cut cannot be found. The inner cut only bounds a hostile guest.
    progress.last_lines =
        last_lines(redact_lines(last_lines(*output, true), handle.secrets), handle.whole);
  }
  return progress;
}

}  // namespace cierzo
