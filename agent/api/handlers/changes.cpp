#include "agent/api/handlers/changes.hpp"

#include <algorithm>
#include <utility>

#include "agent/cluster/revisions.hpp"
#include "agent/net/transport.hpp"

namespace cierzo::api {

ApplyAnswer accepted_answer() {
  ApplyAnswer answer;
  answer.set_outcome(ApplyOutcome::accepted);
  return answer;
}

ChangeRow change_row(const std::string& name, ChangeKind::Value change) {
  ChangeRow row;
  row.set_name(name);
  row.set_change(change);
  return row;
}

ApplyAnswer accepted_answer(const std::string& name, ChangeKind::Value change) {
  ApplyAnswer answer = accepted_answer();
  *answer.add_changes() = change_row(name, change);
  return answer;
}

WriteDone answer_when_stored(std::string body, const Answer& answer) {
  return [body = std::move(body), answer](WriteOutcome outcome, const std::string& why) {
    switch (outcome) {
      case WriteOutcome::committed:
        return answer({200, body});
      case WriteOutcome::unknown:
        return answer(outcome_unknown(why));
      case WriteOutcome::refused:
        return answer(no_leader(why));
      case WriteOutcome::busy:
        return answer(refused("too many changes are pending", {}, "try again"));
      case WriteOutcome::rejected:
        return answer(refused(why, {}, "check which hosts are online: agentctl host list"));
    }
  };
}

Call with_disk_event(const Call& call, const std::string& subject, const std::string& message) {
  Call logged = call;
  logged.answer = [call, subject, message](const ApiResponse& response) {
    if (response.status == 200)
      call.events.add("disk", subject, message + " (requested by " + call.request.user + ")");
    call.answer(response);
  };
  return logged;
}

Call with_planned_view(const Call& call, std::function<std::string()> make_json) {
  Call described = call;
  const auto make = std::make_shared<std::function<std::string()>>(std::move(make_json));
  described.answer = call.guard([call, make](const ApiResponse& plain) {
    if (plain.status != 200) return call.answer(plain);
    const auto json = std::make_shared<std::string>();
    try_aside(
        call, Lane::change, [json, make] { *json = (*make)(); },
        [json, plain, answer = call.answer](bool has_view) {
          answer(has_view ? ApiResponse{200, std::move(*json)} : plain);
        });
  });
  return described;
}

void write_changes(const Call& call, std::vector<election::CatalogChange> changes,
                   const ApplyAnswer& accepted) {
  write_changes(call, std::move(changes), to_json(accepted));
}

void write_changes(const Call& call, std::vector<election::CatalogChange> changes,
                   std::string body) {
  if (changes.empty()) return call.answer({200, std::move(body)});
  // A whole catalog must fit into one message, or no new leader could ever recover it.
  // (rule 5: taking office)
  std::size_t bytes = call.cluster.catalog_bytes();
  for (const election::CatalogChange& change : changes) {
    bytes += change.key.size() + change.value.value_or("").size();
    // drop_history() counts the revisions that are deleted.
    const std::string* replaced = find_value(call.cluster.committed().entries, change.key);
    if (replaced && !change.key.starts_with(history_prefix))
      bytes -= std::min(bytes, change.key.size() + replaced->size());
  }
  if (bytes > catalog_bytes_max) bytes -= drop_history(call.cluster.committed(), changes);
  if (bytes > catalog_bytes_max) {
    return call.answer(refused("the catalog would exceed its size limit of " +
                                   std::to_string(catalog_bytes_max / (1024 * 1024)) + " MiB",
                               {},
                               "delete unused resources for good: agentctl delete --purge NAME"));
  }
  store_changes(call, std::move(changes), std::move(body));
}

void store_changes(const Call& call, std::vector<election::CatalogChange> changes,
                   std::string body) {
  call.catalog.write(std::move(changes), answer_when_stored(std::move(body), call.answer));
}

}  // namespace cierzo::api
