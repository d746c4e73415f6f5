#include "agent/worker/jobs/scrub_task.hpp"

#include "agent/worker/jobs/task.hpp"
#include "resources/common/text.hpp"
#include "resources/providers/scrub.hpp"

namespace cierzo {

void perform_scrub(RunningTask& running, ScrubDriver& driver) {
  const jobs::Task& task = running.task;
  const jobs::Scrub& scrub = task.scrub();
  ScrubOrder order{{scrub.instance()},
                   task.id().substr(0, task.id().find('.')),
                   {},
                   scrub.keep(),
                   scrub.disputed()};
  for (const jobs::Scrub::Copy& copy : scrub.copies())
    order.copies.push_back({copy.name(), copy.generation()});
  if (order.copies.size() < 2 || (scrub.instance() + order.job).find('/') != std::string::npos)
    refuse("the description of the scrub is invalid");
  const ScrubControl control{running.control, running.yields};
  if (scrub.step() == jobs::Scrub::HASH) return driver.hash(order, task.part_index(), control);
  if (scrub.step() == jobs::Scrub::CONFIRM) return driver.mark_verified(order, task.part_index());
  if (scrub.step() == jobs::Scrub::RESTORE) {
    const RestoredPages pages =
        driver.restore(order, {scrub.audits().begin(), scrub.audits().end()},
                       scrub.saved() == jobs::Scrub::RESTORE_ALL, control);
    if (pages.failed > 0)
      refuse(counted(pages.failed, "page") + " could not be restored; check the hosts' storage");
    std::string text = "restored " + counted(pages.restored, "page") + " of 4 KiB on all copies";
    if (pages.rewritten > 0)
      text += ", and left " + std::to_string(pages.rewritten) + " that the guest has changed since";
    if (pages.restored > 0)
      running.result.mutable_scrub()->add_repaired_hosts(order.copies.front().host);
    return running.result.mutable_scrub()->set_result(text);
  }
  const ScrubFindings findings = driver.compare(order, control);
  for (const std::string& line : findings.details) running.print(line);
  jobs::ScrubResult& result = *running.result.mutable_scrub();
  result.set_repaired_blocks(findings.repaired_blocks);
  for (const std::string& host : findings.repaired_hosts) result.add_repaired_hosts(host);
  result.set_unresolved_blocks(findings.unresolved_blocks);
  result.set_result(describe_scrub(order, findings));
}

}  // namespace cierzo
