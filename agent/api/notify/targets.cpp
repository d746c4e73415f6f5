// The requests of `agentctl notify`.
#include "agent/api/handlers/changes.hpp"
#include "agent/api/route_table.hpp"
#include "agent/notify/host_notifier.hpp"
#include "agent/notify/records.hpp"
#include "agent/worker/storage_monitor.hpp"

namespace cierzo::api {
namespace {

ApiResponse unknown_notify_target(const std::string& name) {
  return not_found("there is no notification target " + name, "see: agentctl notify list");
}

}  // namespace

void list_notify_targets(const Call& call, Leader& leader) {
  NotifyTargetsView view;
  for (const notify::Target& target :
       notify::decode_targets(notify_target_records(call.cluster.committed()))) {
    const notify::DeliveryStatus status = value_or(leader.deliveries(), target.name);
    NotifyTargetRow& row = *view.add_targets();
    row.set_name(target.name);
    row.set_kind(target.is_mail() ? "mail" : "webhook");
    row.set_server(notify::public_url(target));
    row.set_from(target.from);
    append(*row.mutable_to(), target.to);
    row.set_after_s(static_cast<std::uint32_t>(target.after / std::chrono::seconds(1)));
    if (status.last_sent != 0) row.set_last_sent(format_wall_time(status.last_sent));
    row.set_failures(status.failures);
    row.set_error(status.error);
  }
  call.reply(view);
}

void add_notify_target(const Call& call, Leader& /*leader*/, const NotifyTargetRequest& request) {
  const std::string& name = request.name();
  if (!is_name(name)) {
    return call.answer(usage(
        "the name must consist of at most 63 letters, digits, dots, hyphens and underscores"));
  }
  if (const auto errors = notify::find_target_errors(notify::target_of(request)); !errors.empty()) {
    return call.answer(refused("notification target " + name + " is invalid", errors,
                               "see: agentctl notify add --help"));
  }
  const election::Catalog& catalog = call.cluster.committed();
  const std::string key = notify::target_key(name), record = request.SerializeAsString();
  const std::string* before = find_value(catalog.entries, key);
  if (before == nullptr && notify_target_records(catalog).size() >= notify::targets_max) {
    return call.answer(refused(
        "there are already " + std::to_string(notify::targets_max) + " notification targets", {},
        "remove one; see: agentctl notify list"));
  }
  if (before != nullptr && *before == record)
    return call.reply(accepted_answer(name, ChangeKind::unchanged));
  write_changes(call, {{key, record}},
                accepted_answer(name, before ? ChangeKind::changed : ChangeKind::added));
}

void remove_notify_target(const Call& call, Leader& /*leader*/) {
  const std::string& name = call.target.name;
  if (!call.cluster.committed().entries.contains(notify::target_key(name)))
    return call.answer(unknown_notify_target(name));
  store_changes(
      call, {{notify::target_key(name), std::nullopt}, {notify::ledger_key(name), std::nullopt}},
      to_json(accepted_answer(name, ChangeKind::removed)));
}

void test_notify_target(const Call& call) {
  const std::string& name = call.target.name;
  const notify::Target* target = call.notifier ? call.notifier->find_target(name) : nullptr;
  if (target == nullptr) return call.answer(unknown_notify_target(name));
  NotifyTestView view;
  view.set_name(name);
  view.set_host(call.host.config().name);
  view.set_server(notify::public_url(*target));
  call.notifier->outlet().deliver(
      *target, {.is_test = true}, notify::Delivery::Skips::none,
      call.guard([call, view](const Outcome& outcome) {
        if (outcome.ok()) return call.reply(view);
        call.answer(refused(view.host() + " cannot send to " + view.server() + ": " + outcome.text,
                            {},
                            "check the server, or change the target: agentctl notify add " +
                                view.name() + " URL ..."));
      }));
}

}  // namespace cierzo::api
