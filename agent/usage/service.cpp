#include "agent/usage/service.hpp"

#include <cmath>
#include <utility>

#include "agent/proto/api.pb.h"
#include "agent/usage/metrics.hpp"
#include "agent/usage/views.hpp"
#include "resources/common/lookup.hpp"

namespace cierzo {

std::string UsageService::metrics() const { return usage_metrics(sampler_, deps_.executor.now()); }

bool UsageService::ask(std::set<HostId> hosts, const UsageQuestion& question,
                       std::function<void(Answers)> done) {
  if (pending_.size() >= usage_questions_max) return false;
  std::erase_if(hosts, [&](HostId host) { return !peers_.send(host, question); });
  deps_.executor.after(hosts.empty() ? Duration() : usage_answer_limit,
                       [this, id = question.id] { finish(id); });
  pending_[question.id] = {std::move(hosts), std::move(done)};
  return true;
}

void UsageService::received(HostId from, const UsageAnswer& answer) {
  Pending* pending = find_value(pending_, answer.id);
  if (pending == nullptr || pending->awaited.erase(from) == 0) return;
  pending->answers[from] = answer.view;
  if (pending->awaited.empty()) finish(answer.id);
}

void UsageService::finish(const std::string& id) {
  if (const auto ended = pending_.extract(id))
    ended.mapped().done(std::move(ended.mapped().answers));
}

void UsageService::received(HostId from, const UsageQuestion& question) {
  const auto answer = [this, from, id = question.id](const std::optional<std::string>& view) {
    if (view) peers_.send(from, UsageAnswer{id, *view});
  };
  if (question.series.empty()) {
    sampler_.update_vms();
    return answer(usage_view(sampler_, deps_.executor.now()).SerializeAsString());
  }
  if (std::cmp_greater(files_.use_count(), usage_questions_max)) return;
  offload<std::string>(
      deps_.executor, {Pool::usage, "usage history"}, usage_answer_limit,
      [files = files_, question, own_now = deps_.wall_seconds()] {
        UsageHistory history(question.now, question.seconds);
        // The parts of a VM's history must line up even if the clocks of its hosts differ.
        const auto ahead = static_cast<double>(history.end() - own_now);
        files->read(question.series, std::llround(ahead / usage_interval_s) * usage_interval_s,
                    history);
        return usage_history_view(history).SerializeAsString();
      },
      answer);
}

}  // namespace cierzo
