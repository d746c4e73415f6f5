#include "resources/reconciler/steps/guest_boot.hpp"

#include "resources/common/script_output.hpp"
#include "resources/common/text.hpp"
#include "resources/guest/boot_secrets.hpp"
#include "resources/guest/cloud_init_result.hpp"
#include "resources/model/restart_policy.hpp"

namespace cierzo::reconciler {
namespace {

std::string quote_guest(const Instance& instance, const std::string& output) {
  return quote_output(redact_user_data(output, instance.cloud_init.user_data.reveal()));
}

std::string advise_on_boot(const Subject& s) {
  const bool has_agent = s.instance.access == GuestAccess::qemu_agent;
  if (boot_stage(s.instance, *s.vm) == GuestBoot::Stage::cloud_init) {
    return has_agent && !s.vm->is_up()
               ? ". It installs the guest agent, so check that the guest reaches a package mirror"
               : ". Check that no command of user_data runs forever";
  }
  const std::string check = ". Check that the image boots with this firmware, and that it ";
  if (s.instance.network == NetworkBy::cloud_init) return check + "has cloud-init";
  return check + (s.instance.network == NetworkBy::agent
                      ? "has the QEMU guest agent; a cloud image needs `guest_setup: cloud-init`"
                      : "sets the address of the manifest. To set it up, use the web console or: "
                        "agentctl console " +
                            s.name.value);
}

}  // namespace

GuestBoot::Stage boot_stage(const Instance& instance, const Observed& vm) {
  using enum GuestBoot::Stage;
  if (instance.link_down) return up;  // The instance has a remark of its own.
  // An image that configures itself may have a cloud-init that waits for a cloud.
  if (vm.boot.stage == cloud_init && instance.network != NetworkBy::cloud_init) return up;
  // An installer waits for its user.
  return vm.boot.stage == silent && instance.image == blank_image ? unobserved : vm.boot.stage;
}

bool is_boot_awaited(const Instance& instance, const Observed& vm) {
  return GuestBoot{boot_stage(instance, vm)}.is_awaited();
}

Decision await_cloud_init(Context& ctx, const Subject& s) {
  return s.vm->network_digest.empty() ? report_boot(ctx, s) : Decision::pass();
}

Decision report_boot(Context& ctx, const Subject& s) {
  if (!is_boot_awaited(s.instance, *s.vm)) return Decision::pass();
  const bool is_silent = s.vm->boot.stage == GuestBoot::Stage::silent;
  const Duration waited = ctx.cluster.now - s.vm->since;
  if (waited >= s.instance.timeouts.boot) {
    return ctx.block(s.name, ReasonCode::guest_unresponsive,
                     (is_silent ? "the guest has not come up within its boot_timeout of "
                                : "cloud-init has not finished within the boot_timeout of ") +
                         format_duration(s.instance.timeouts.boot) + advise_on_boot(s));
  }
  ctx.requeue(s.vm->since + s.instance.timeouts.boot);
  return ctx.wait(s.name, ReasonCode::guest_booting,
                  (is_silent ? "waiting for the guest to boot (" : "waiting for cloud-init (") +
                      format_duration(waited) + " so far)" +
                      (waited < usual_boot_time ? "" : advise_on_boot(s)));
}

std::string describe_console(const Instance& instance, const Observed& vm) {
  if (!vm.boot.console.empty())
    return "its console ends with: " + quote_guest(instance, vm.boot.console);
  if (vm.boot.stage != GuestBoot::Stage::silent) return {};
  return "its serial console is empty; to see its screen, set `display: vnc`";
}

std::string describe_cloud_init_failure(const Instance& instance, const Observed& vm) {
  if (vm.boot.cloud_init_error.empty() || instance.network != NetworkBy::cloud_init) return {};
  const std::string text =
      "cloud-init has failed: " + quote_guest(instance, vm.boot.cloud_init_error) + ". ";
  const std::string& name = instance.name.value;
  if (!vm.takes_commands()) {
    return text +
           (instance.access == GuestAccess::qemu_agent && !vm.is_up()
                ? "The guest needs a package mirror for its guest agent, or `channel: none`. "
                : "") +
           "See: agentctl logs " + name;
  }
  const std::string exec = "agentctl exec " + name + " -- ";
  return text + "To repeat the setup with a corrected user_data, apply it, run `" + exec +
         "cloud-init clean`, and restart the VM. To accept the guest as it is, run: " + exec +
         "rm " + std::string(cloud_init_failure_file);
}

std::string describe_unobserved_guest(const Instance& instance) {
  const std::string& name = instance.name.value;
  return std::string("Cierzo cannot see whether its guest has ") +
         (instance.network == NetworkBy::cloud_init ? "finished cloud-init" : "come up") +
         ". Look at: agentctl console " + name;
}

}  // namespace cierzo::reconciler
