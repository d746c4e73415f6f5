#include "agent/worker/boot_monitor.hpp"

#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

constexpr Duration console_read_interval = std::chrono::seconds(2);
constexpr Duration console_read_deadline = std::chrono::seconds(8);

}  // namespace

BootWatch::Address BootMonitor::judge_address(const LocalInstance& local) const {
  using enum BootWatch::Address;
  if (!network_.can_probe(local)) return cannot_be_probed;
  const auto answer = network_.health().last_answer(local.vm->metadata.instance);
  if (!answer || answer->at < local.hang.boot_began()) return not_probed_yet;
  return answer->is_own ? answers : silent;
}

void BootMonitor::update(LocalInstance& local) {
  if (!local.vm) local.boot_watch.reset();
  local.boot = {};
  if (!local.vm || !local.guest_monitor) return;
  const VmSpec& spec = local.vm->metadata.spec;
  const BootWatch::Signs signs{
      .boot_began = local.hang.boot_began(),
      .readiness = local.guest_monitor->readiness(),
      .address = judge_address(local),
      .has_channel = spec.access != GuestAccess::none,
      .uses_cloud_init = value_or(spec.settings, "guest_setup") == "cloud-init"};
  // The console of a VM that was found running may show that its cloud-init has failed.
  const bool is_new = !local.boot_watch;
  if (is_new) local.boot_watch.emplace();
  local.boot = local.boot_watch->observe(signs, executor_.now());
  if (local.boot.is_awaited() || (is_new && signs.uses_cloud_init)) read_console(*local.vm);
}

void BootMonitor::read_console(const PolledVm& vm) {
  const InstanceName& name = vm.metadata.instance;
  if (console_ == nullptr || !reading_.insert(name).second) return;
  offload<ConsoleText>(
      executor_, {Pool::console, "console " + name.value}, console_read_deadline,
      [console = console_, name] { return console->read_log(name, std::nullopt); },
      lifetime_.bind([this, name, process = vm.process](const std::optional<ConsoleText>& log) {
        executor_.after(console_read_interval,
                        lifetime_.bind([this, name] { reading_.erase(name); }));
        LocalInstance* local = find_(name);
        if (local == nullptr || !local->vm || local->vm->process != process) return;
        if (!local->boot_watch || !log || !log->outcome.ok()) return;
        local->boot_watch->take_console(log->text);
        const GuestBoot before = local->boot;
        update(*local);
        if (local->boot != before) trigger_.report_soon();
      }));
}

}  // namespace cierzo
