#include "resources/schema/autoscale_settings.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "resources/autoscale/metric_values.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/export/field_names.hpp"
#include "resources/schema/type_fields.hpp"

namespace cierzo {
namespace {

using manifests::Entry;
using manifests::Hash;
using manifests::Value;

constexpr double default_cpu_target = 70;  // Percent.
constexpr std::size_t time_windows_max = 32;

// The keys that select a kind of policy, in the order of PolicyKind.
const std::vector<std::string> policy_selectors = {"metric", "queue", "program"};

bool is_selector(const Entry& entry) { return std::ranges::count(policy_selectors, entry.key) > 0; }

// Adds the type's defaults, unless the manifest chooses another metric, queue or program.
Hash with_defaults(Hash given, const Hash& defaults) {
  std::erase_if(given, [](const Entry& entry) { return entry.value.is_null(); });
  const auto own = std::ranges::find_if(given, is_selector);
  if (own != given.end() && std::ranges::count(defaults, *own) == 0) return given;
  for (const Entry& entry : defaults) {
    if (!manifests::find(given, entry.key)) given.push_back(entry);
  }
  return given;
}

class AutoscaleReader : FieldReport {
 public:
  AutoscaleReader(const Entry& field, const RoleName& role, const ResourceContext& context,
                  const FileReader& read_file)
      : FieldReport(context.report(role.value + ".autoscale")),
        field_(field),
        role_(*context.type.role(role)),
        context_(context),
        read_file_(read_file) {}

  std::optional<AutoscalePolicy> read() {
    const Hash* given = field_.value.get<Hash>();
    if (!given) {
      reject(field_.value, "must be a mapping such as {min: 1, max: 8}");
      return std::nullopt;
    }
    entries_ = with_defaults(*given, role_.autoscale);
    check_keys(entries_, autoscale_fields);
    read_limits();
    read_kind();
    read_delay();
    if (const Value* windows = find("time_windows")) read_time_windows(*windows);
    if (is_valid()) check_wakes_up();
    return is_valid() ? std::optional(policy_) : std::nullopt;
  }

 private:
  [[nodiscard]] const Value* find(std::string_view key) const {
    return manifests::find(entries_, key);
  }
  // A role without addresses has an error of its own.
  [[nodiscard]] bool is_valid() const {
    return reported() == reported_before_ && !context_.resource.role(role_.name).slots.empty();
  }

  // These functions return `otherwise` if the value is missing or invalid.
  int whole(const Value* value, const std::string& key, int otherwise) {
    if (!value) return otherwise;
    const auto number = parse_small_number(canonical_text(*value).value_or(""));
    if (!number) reject(*value, key, "must be a number of instances");
    return number.value_or(otherwise);
  }
  // A number can also be the name of an attribute, so that a type's default can follow it.
  double amount(const std::string& key, double otherwise) {
    const Value* value = find(key);
    if (!value) return otherwise;
    std::string text = canonical_text(*value).value_or("");
    const auto& attributes = context_.resource.attributes;
    if (const auto named = attributes.find(text); named != attributes.end()) text = named->second;
    if (key == "target" && policy_.metric.name == cpu_metric && text.ends_with('%'))
      text.pop_back();
    const auto number = manifests::parse_double(text);
    const bool may_be_zero = key != "target";
    if (number && *number >= (may_be_zero ? 0 : 0.001) && *number <= metric_gauge_max) {
      return *number;
    }
    reject(*value, key, may_be_zero ? "must be a number from 0" : "must be a number above 0");
    return otherwise;
  }

  void read_limits() {
    const int slots = static_cast<int>(context_.resource.role(role_.name).slots.size());
    const Value *min = find("min"), *max = find("max");
    policy_.min = whole(min, "min", std::max(1, role_.min_instances));
    policy_.max = whole(max, "max", slots);
    policy_.warm = whole(find("warm"), "warm", 0);
    if (!is_valid()) return;
    if (role_.most == 1) return error(field_.at, "the role has only one instance");
    const std::string of_addresses =
        fmt::format("must be at most {}, the number of addresses", slots);
    if (policy_.max > slots) return reject(*max, "max", of_addresses);
    if (policy_.max == 0) return reject(*max, "max", "must be at least 1");
    if (policy_.min > policy_.max) {
      if (!min && !max) {
        return error(field_.at, fmt::format("the role needs at least {} addresses", policy_.min));
      }
      if (!min) return reject(*max, "max", fmt::format("must be at least {}", policy_.min));
      return reject(
          *min, "min",
          max ? fmt::format("must be at most {}, the value of max", policy_.max) : of_addresses);
    }
    if (policy_.min < role_.min_instances) {
      return reject(*min, "min", fmt::format("the type needs at least {}", role_.min_instances));
    }
    if (policy_.warm > policy_.max - policy_.min) {
      reject(*find("warm"), "warm",
             fmt::format("must be at most {}, which is max minus min", policy_.max - policy_.min));
    }
    const std::optional<int> count = context_.resource.role(role_.name).count;
    if (count && (count < policy_.min || count > policy_.max)) {
      error(field_.at,
            fmt::format("count is {}, but must be from min to max ({} to {}); it only sets the "
                        "initial size and can be removed",
                        *count, policy_.min, policy_.max));
    }
  }

  void read_kind() {
    const Entry* chosen = nullptr;
    for (const Entry& entry : entries_) {
      if (!is_selector(entry)) continue;
      if (chosen) return error(entry.at, entry.key, "cannot be combined with " + chosen->key);
      chosen = &entry;
    }
    const std::string selector = chosen ? chosen->key : "metric";
    policy_.kind = static_cast<PolicyKind>(std::ranges::find(policy_selectors, selector) -
                                           policy_selectors.begin());
    const auto only_if = [&](bool applies, const std::string& key, const std::string& needed) {
      const Entry* entry = manifests::find_entry(entries_, key);
      if (entry && !applies) error(entry->at, key, "applies only to " + needed);
    };
    only_if(selector == "metric", "headroom", "a policy with `metric`");
    only_if(selector != "program", "target", "a policy with `metric` or `queue`");
    for (const char* key : {"running", "high_water", "low_water"}) {
      only_if(selector == "queue", key, "a policy with `queue`");
    }
    if (policy_.kind == PolicyKind::target) return read_target(chosen);
    if (policy_.kind == PolicyKind::queue) return read_queue(*chosen);
    policy_.program = scalar_text(chosen->value).value_or("");
    if (!is_program_name(policy_.program)) {
      reject(chosen->value, "program",
             "must be the name of a file in /etc/cierzo/autoscale.d on the hosts, without a path");
    }
  }

  // Without a metric, the policy tracks the CPU use of the role's own VMs.
  void read_target(const Entry* metric) {
    policy_.metric = metric ? read_metric(*metric) : MetricRef{role_.name, cpu_metric};
    const bool is_cpu = policy_.metric.name == cpu_metric;
    if (!is_cpu && !find("target") && is_valid()) {
      error(metric->at, "target",
            "required: how much of " + to_string(policy_.metric) + " one instance can handle");
    }
    policy_.target = amount("target", default_cpu_target);
    // A VM cannot show more than 100 %, so the target has to leave the headroom.
    if (is_cpu) policy_.headroom = 0;
    if (is_cpu && policy_.metric.role == role_.name && policy_.target >= 100) {
      reject(*find("target"), "target", "must be below 100 (percent of the VM's vCPUs)");
    }
    // A fraction such as 0.7 would keep even idle VMs at `max`.
    if (is_cpu && policy_.target < 1)
      reject(*find("target"), "target", "must be a percentage from 1, such as 70");
    const Value* headroom = find("headroom");
    if (!headroom) return;
    const std::string text = scalar_text(*headroom).value_or("");
    policy_.headroom.reset();
    if (text == "auto") return;
    const auto percent =
        text.ends_with('%') ? parse_small_number(text.substr(0, text.size() - 1)) : std::nullopt;
    if (!percent) return reject(*headroom, "headroom", "must be auto or a percentage such as 25%");
    policy_.headroom = *percent / 100.0;
  }

  void read_queue(const Entry& queue) {
    policy_.metric = read_metric(queue);
    if (const Entry* running = manifests::find_entry(entries_, "running")) {
      policy_.running = read_metric(*running);
    }
    policy_.target = amount("target", 1);
    policy_.high_water = amount("high_water", 0);
    policy_.low_water = amount("low_water", 0);
    if (is_valid() && policy_.low_water > policy_.high_water) {
      reject(*find("low_water"), "low_water",
             fmt::format("must be at most {:g}, the value of high_water", policy_.high_water));
    }
  }

  // Accepts ROLE.NAME, or NAME for a metric of the autoscaled role.
  MetricRef read_metric(const Entry& entry) {
    std::string text = scalar_text(entry.value).value_or("");
    if (!text.contains('.')) text = role_.name.value + "." + text;
    std::vector<std::string> known;
    for (const auto& [name, spec] : context_.resource.roles) {
      known.push_back(name.value + "." + cpu_metric);
      const auto& metrics = context_.type.role(name)->metrics;
      if (!metrics) continue;
      known.push_back(name.value + ".load");
      for (const std::string& metric : metrics->names) {
        if (metric != "load") known.push_back(name.value + "." + rate_name(metric));
      }
    }
    if (std::ranges::count(known, text) == 0) {
      const std::string error_text = "unknown metric " + manifests::shown(entry.value);
      child(entry.key).unknown(entry.value.at, text, known, error_text).accepted = known;
    }
    const std::size_t point = text.find('.');
    return {RoleName{text.substr(0, point)}, text.substr(point + 1)};
  }

  void read_delay() {
    policy_.scale_in_delay = default_scale_in_delay(policy_.kind);
    const Value* value = find("scale_in_delay");
    if (!value) return;
    const auto delay = parse_delay(scalar_text(*value).value_or(""));
    if (!delay) return reject(*value, "scale_in_delay", expected_delay);
    policy_.scale_in_delay = *delay;
  }

  void read_time_windows(const Value& list) {
    for (const Value& value : manifests::as_list(list)) {
      const Hash* hash = value.get<Hash>();
      const Value* min = hash ? manifests::find(*hash, "min") : nullptr;
      const Value* when = hash ? manifests::find(*hash, "when") : nullptr;
      const Value* zone = hash ? manifests::find(*hash, "time_zone") : nullptr;
      if (hash) child("time_windows").check_keys(*hash, {"min", "when", "time_zone"});
      if (!min || !when || !zone) {
        error(value.at, "time_windows",
              "each needs min, when and time_zone, as in {min: 4, when: mon-fri 08:30-18:00, "
              "time_zone: Europe/Madrid}");
        continue;
      }
      const auto times = parse_time_window(scalar_text(*when).value_or(""));
      if (!times) {
        reject(*when, "time_windows.when", "must be days and times such as 'mon-fri 08:30-18:00'");
      }
      TimeWindow window = times.value_or(TimeWindow{});
      window.min = whole(min, "time_windows.min", 0);
      if (window.min > policy_.max) {
        reject(*min, "time_windows.min",
               fmt::format("must be at most {}, the value of max", policy_.max));
      }
      window.time_zone = scalar_text(*zone).value_or("");
      if (!is_time_zone(window.time_zone, read_file_))
        reject(*zone, "time_windows.time_zone", expected_time_zone);
      policy_.time_windows.push_back(std::move(window));
    }
    if (policy_.time_windows.size() > time_windows_max) {
      error(list.at, "time_windows", fmt::format("at most {} are allowed", time_windows_max));
    }
  }

  // A role without instances reports nothing, so its own metric cannot bring it back.
  void check_wakes_up() {
    if (policy_.min > 0 || policy_.metric.role != role_.name) return;
    if (policy_.kind == PolicyKind::target && !policy_.time_windows.empty()) return;
    error(find("min")->at, "min",
          "cannot be 0, because no instance would be left to report " + to_string(policy_.metric) +
              "; use a metric of another role");
  }

  const Entry& field_;
  const RoleType& role_;
  const ResourceContext& context_;
  const FileReader& read_file_;
  Hash entries_;
  AutoscalePolicy policy_;
  const std::size_t reported_before_ = reported();
};

// Returns why the role's policy cannot manage the VM, or an empty string.
std::string autoscale_obstacle(const Resource& resource, const RoleName& role, const Instance& vm) {
  if (vm.stateful) {
    return "a stateful role cannot be autoscaled, because a scale-in would take its data offline; "
           "if the disks have no data to keep, set stateful: false";
  }
  const bool has_own_disk = storage_traits(vm.disk).managed && vm.external_disks.empty();
  if (resource.role(role).autoscale->warm == 0 || has_own_disk) return {};
  return "a warm pool needs VMs that have only a local disk";
}

}  // namespace

std::optional<AutoscalePolicy> read_autoscale(const Entry& field, const RoleName& role,
                                              const ResourceContext& context,
                                              const FileReader& read_file) {
  return AutoscaleReader(field, role, context, read_file).read();
}

void check_autoscaled_vms(const ResourceContext& context) {
  for (const auto& [role, spec] : context.resource.roles) {
    if (spec.autoscale)
      check_role_has_dedicated_vms(context, role, ".autoscale", autoscale_obstacle);
  }
}

}  // namespace cierzo
