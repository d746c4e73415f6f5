// Fuzzes manifests of the built-in types, with their address, image and template files. An accepted
// manifest must expand to VMs with unique names and addresses, and with valid domain XML. What
// admission accepts must survive the catalog, a command and a report.
//
// A line such as "== /ips" ends the manifest or the previous file, and begins the named file.
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "agent/proto/codec.hpp"
#include "agent/proto/resource_bounds.hpp"
#include "manifests/parse.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/expand.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/model/instance.hpp"
#include "resources/model/resource.hpp"
#include "resources/schema/conflicts.hpp"
#include "resources/schema/export/validation.hpp"
#include "resources/schema/resource_parser.hpp"
#include "resources/schema/type_loader.hpp"
#include "tests/support/source_path.hpp"

namespace {

using namespace cierzo;

constexpr std::size_t domains_max = 3;  // Per resource. The others differ only in numbers.

void check(bool holds, const char* what, const std::string& text) {
  if (holds) return;
  std::fprintf(stderr, "%s: %s\n", what, text.c_str());
  std::abort();
}

const std::map<std::string, Type>& types() {
  static const TypesRead read = load_types({source_path("resources/types")});
  check(read.types.size() >= 3, "built-in types", source_path());
  return read.types;
}

struct Input {
  std::string manifest;
  std::map<std::string, std::string> files;
};

Input split(std::string_view text) {
  Input input;
  std::string* part = &input.manifest;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size() - 1) + 1;
    const std::string_view line = text.substr(0, end);
    if (line.substr(0, 4) == "== /") {
      part = &input.files[std::string(line.substr(3, line.find_last_not_of("\r\n") - 2))];
    } else {
      *part += line;
    }
    text.remove_prefix(end);
  }
  return input;
}

void check_arrival(const PeerMessage& message) {
  std::string error;
  const std::string bytes = encode(message);
  const auto received = decode(bytes, error);
  check(received && encode(*received) == bytes, "a message does not arrive", error);
}

void check_round_trip(const Resource& resource, const Type& type) {
  const DesiredResource desired =
      make_desired(std::make_shared<const Resource>(resource), std::make_shared<const Type>(type));
  if (!find_exceeded_bound(desired).empty()) return;
  std::string error;
  check(decode_record<Resource>(encode_record(resource), error) == resource,
        "the catalog changes its record", error);
  Report report;
  report.host = {1};
  // Admission has looked at the first VMs, so this takes the last ones.
  const std::size_t count = desired.instances.size();
  for (std::size_t which = count - std::min(count, domains_max); which < count; ++which) {
    const Instance& instance = desired.instances[which];
    for (const ActionSpec& work :
         std::vector<ActionSpec>{StartVm{instance, {}}, make_configure(desired, instance, {}),
                                 make_set_health_checks(desired, which, {})}) {
      Command command;
      command.action = {instance.name, report.host, work, {}};
      check_arrival(command);
      report.unfinished.push_back({{}, command.action});
    }
  }
  check_arrival(report);
}

void check_vms(const Resource& resource, const Type& type) {
  for (const std::string& error : find_record_errors(resource, type))
    check(false, "the leader would refuse its record", error);
  check_round_trip(resource, type);
  std::set<std::string> seen;
  std::size_t domains = 0;
  for (const Instance& instance : expand(resource, type)) {
    check(seen.insert(instance.name.value).second, "two VMs with one name", instance.name.value);
    check(seen.insert(instance.address).second, "two VMs with one address", instance.address);
    check(!instance.roles.empty(), "a VM without a role", instance.name.value);
    if (++domains > domains_max) continue;
    DomainInput input;
    input.instance = instance;
    input.disk_path = "/disk";
    input.disk_format = "qcow2";
    input.attachments = {{"br0"}};
    input.virtualization = "kvm";
    check(domain_xml(input).find(instance.name.value) != std::string::npos, "a domain's name",
          instance.name.value);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const Input input = split({reinterpret_cast<const char*>(data), size});
  const FileReader reader = [&](const std::string& path, std::string& error) {
    const auto found = input.files.find(path);
    if (found != input.files.end()) return std::optional<std::string>(found->second);
    error = "no such file";
    return std::optional<std::string>{};
  };
  std::vector<ResourceRead> all;
  for (const auto& declaration : manifests::parse(input.manifest, "-").declarations) {
    const auto type = types().find(declaration.type);
    if (type == types().end()) continue;
    all.push_back(read_resource(declaration, type->second, reader));
    const ResourceRead& read = all.back();
    if (read.resource) check_vms(*read.resource, read.own_type ? *read.own_type : type->second);
  }
  std::vector<ConflictCandidate> claimants;
  for (const ResourceRead& each : all) claimants.push_back({&each.draft, &each.places});
  for (const std::string& text : conflicts(claimants)) check(!text.empty(), "a conflict", text);
  return 0;
}
