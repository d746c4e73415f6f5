// Fuzzes untrusted guest output: the guest agent's responses and the output of scripts. The results
// must be readable text of bounded length, and valid exit statuses, and must arrive in a report.
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>

#include "agent/proto/codec.hpp"
#include "manifests/utf8.hpp"
#include "resources/common/base64.hpp"
#include "resources/guest/qemu_agent_protocol.hpp"
#include "resources/guest/scripts.hpp"

namespace {

using namespace cierzo;

void check(bool holds, const char* what) {
  if (holds) return;
  std::fprintf(stderr, "%s\n", what);
  std::abort();
}

void check_report(const ProbeResult& probed, std::string_view printed) {
  Report report;
  Observed& guest = report.instances.emplace_back();
  guest.name = {"vm"};
  guest.host = report.host = {1};
  guest.guest_error = printed;
  guest.network_digest = probed.network_digest;
  guest.joined = probed.joined;
  for (const auto& [role, digest] : probed.configured) guest.roles[role].configured_digest = digest;
  for (const auto& [role, digest] : probed.stopped) guest.roles[role].stopped_digest = digest;
  for (const auto& [role, outputs] : probed.outputs) guest.roles[role].outputs = outputs;
  guest.roles[{"role"}].load = read_load(printed);
  guest.roles[{"role"}].metrics = parse_metrics(printed);
  std::string error;
  const auto received = decode(encode(report), error);
  check(received.has_value(), error.c_str());
  check(std::get<Report>(*received).instances.at(0).joined == guest.joined, "the reported members");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  (void)read_exec(input);
  (void)read_file_handle(input);
  (void)read_used_memory(input);
  if (const auto status = read_status(input)) {
    check(status->exit_code >= 0 && status->exit_code <= 255, "an exit status");
    (void)output_of(*status, "token");
    (void)read_probe(status->output);
    check(manifests::is_utf8(last_lines(status->output)), "the last lines");
  }
  (void)decode_base64(input);
  const ProbeResult known = read_probe(input);
  check_report(known, input);
  check(known.joined.size() <= 1024, "a list of members");
  for (const Joined& joined : known.joined) {
    // They become words and file names of scripts, and parts of a report.
    for (const std::string* word : {&joined.on.value, &joined.member.name.value,
                                    &joined.member.role.value, &joined.member.address}) {
      const bool plain = word->find_first_of(" /\n\t'") == std::string::npos;
      check(plain && !word->empty() && word->size() <= 128, "a member's word");
    }
    check(joined.member.index >= 0, "a member's position");
  }
  for (const auto& [role, outputs] : known.outputs) {
    check(outputs.size() <= 32, "outputs of a role");
    for (const auto& [key, value] : outputs) check(key.size() + value.size() < 1200, "an output");
  }
  const std::string lines = last_lines(input);
  check(manifests::is_utf8(lines) && lines.size() <= 4096, "the last lines");
  check(manifests::is_utf8(readable(input)), "readable text");
  return 0;
}
