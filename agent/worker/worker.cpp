#include "agent/worker/worker.hpp"

#include <algorithm>
#include <utility>

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration survey_every = 2s;     // A safety net: events tell at once.
constexpr Duration survey_deadline = 5s;  // After which what runs here is unknown. (rule 18)
constexpr const char* no_reply = "no reply within 5 s";
constexpr Duration coalesce = 10ms;  // Between two reports: several changes make one.
constexpr Duration early_end = 20s;  // After a start: less than a useful VM lives.
// That it ran here by a shared disk: its room is kept for it until it is started again.
constexpr Duration end_kept = 24h;

// What matters to a new leader of a command under way: never texts, inputs or secrets.
Action without_texts(Action action) {
  if (auto* run = std::get_if<RunScript>(&action.work)) {
    run->text.clear();
    run->input = ScriptInput{};
  } else if (auto* attend = std::get_if<SetHealthChecks>(&action.work)) {
    attend->checks.clear();
    attend->metrics.clear();
  } else if (auto* start = std::get_if<StartVm>(&action.work)) {
    start->instance.domain_template.clear();
    start->instance.cloud_init = {};
    start->instance.ssh = {};
  } else if (auto* migrate = std::get_if<MigrateVm>(&action.work)) {
    migrate->instance.domain_template.clear();
    migrate->instance.cloud_init = {};
  }
  return action;
}

// Gives the guard every process that it does not hold yet. False: there is one that it could not
// take, or that is not known: whether that one runs nobody can say. (rule 18)
bool hand_over(const HostPoll& survey, Guard& guard) {
  bool all = true;
  for (const DomainSeen& domain : survey.domains) {
    if (domain.process.pid == 0) {
      all = all && !survey.has_processes;
      continue;
    }
    const DomainMetadata& metadata = domain.metadata;
    const Outcome outcome = guard.manage(
        {metadata.instance, domain.process, metadata.on_isolation == OnIsolation::ignore,
         metadata.disk == Disk::shared || metadata.external_disks});
    all = all && (outcome.ok() || outcome.kind == FailureKind::not_found);
  }
  return all;
}

}  // namespace

Worker::Worker(Executor& executor, Provider& provider, Guard& guard, WorkerConfig config,
               WorkerHooks hooks)
    : executor_(executor),
      provider_(provider),
      guard_(guard),
      config_(std::move(config)),
      hooks_(std::move(hooks)),
      high_water_(config_.high_water),
      copier_(executor, provider.image_store(), copier_hooks()),
      migrator_(executor, provider, config_.passage, migrator_hooks()),
      storage_(executor, provider.storage(), config_.self, config_.name, config_.retention,
               {[this] { changed_soon(); }, [this] { poll_soon(); },
                [this](const InstanceName& name, const std::string& message) {
                  if (hooks_.disk_event) hooks_.disk_event(name, message);
                }}) {
  // What an earlier process had begun may still have an effect until the hypervisor was looked at.
  for (const Command& command : config_.unfinished) {
    unfinished_.emplace(command.id, without_texts(command.action));
    ended_.push_back({command.id, 0});
  }
}

MigratorHooks Worker::migrator_hooks() {
  return {[this](HostId to, const PeerMessage& message) { return hooks_.send(to, message); },
          [this] { changed_soon(); },
          [this](const InstanceName& name) -> std::string {
            const auto local = locals_.find(name);
            if (local != locals_.end() && !local->second.queue.empty()) {
              return "a command for it is under way there";
            }
            return retired_ || !context().host_lease_valid ? "it has no permit now" : "";
          },
          [this](const InstanceName& name) {
            locals_[name].died.reset();  // The next one has the incarnation of the last.
            poll_soon();
          }};
}

Worker::~Worker() {
  for (auto& [name, local] : locals_) {
    if (local.watch) local.watch->stop();
  }
}

CopierHooks Worker::copier_hooks() {
  return {[this](HostId to, const PeerMessage& message) { return hooks_.send(to, message); },
          [this] { changed_soon(); }, [this] { poll_soon(); },
          [this](const std::string& line) { hooks_.log(line); }};
}

void Worker::start() {
  // Domains are transient: after a boot there is none that the guard could not know of. (rule 13)
  if (config_.fresh_boot) guard_.note_complete(guard_.era());
  for (const Command& command : config_.unfinished) {
    if (std::holds_alternative<MigrateVm>(command.action.work)) {
      migrator_.abandon(command.action.instance);
    }
  }
  survey();
}

election::CommandContext Worker::context() const {
  election::CommandContext context = hooks_.permit();
  context.boot = config_.boot;
  context.state_id = config_.state_id;
  context.high_water = high_water_;
  return context;
}

election::CommandHeader Worker::header(const Command& command) const {
  return {command.id.term, command.id.sequence, command.boot, command.state_id,
          command.permit_spell};
}

void Worker::command(const Command& command) {
  const auto* migrate = std::get_if<MigrateVm>(&command.action.work);
  if (migrate != nullptr && migrate->to == config_.self && command.action.on != config_.self) {
    if (command.id.term == context().heard) migrator_.announced(command);
    return;
  }
  auto verdict = election::judge_at_receipt(header(command), context(), config_.mutations);
  if (retired_ && verdict == election::CommandVerdict::accepted) {
    verdict = election::CommandVerdict::no_permit;
  }
  // A repeated one was answered, or will be by the report: silence is right.
  if (verdict == election::CommandVerdict::repeated) return;
  if (verdict != election::CommandVerdict::accepted) {
    CommandResult refused;
    refused.id = command.id;
    refused.refused = true;
    refused.error = election::to_string(verdict);
    hooks_.log("refused " + to_string(command.action, "this host") + ": " + refused.error);
    return hooks_.answer(refused);
  }
  high_water_ = command.id;
  unfinished_.emplace(command.id, without_texts(command.action));
  locals_[command.action.instance].queue.push_back({command});
  hooks_.begin(command, [this, name = command.action.instance, id = command.id] {
    for (Queued& queued : locals_[name].queue) {
      if (queued.command.id == id) queued.durable = true;
    }
    run_next(name);
  });
  changed_soon();
}

void Worker::run_next(const InstanceName& name) {
  const auto found = locals_.find(name);
  if (found == locals_.end() || found->second.queue.empty()) return;
  Queued& next = found->second.queue.front();
  if (!next.durable || next.begun) return;
  next.begun = true;
  const Command command = next.command;
  if (std::holds_alternative<StopVm>(command.action.work) ||
      std::holds_alternative<MigrateVm>(command.action.work)) {
    found->second.started.reset();  // Its end will be no surprise.
  }
  const auto* run = std::get_if<RunScript>(&command.action.work);
  if (run != nullptr && run->kind == ScriptKind::start && found->second.watch &&
      found->second.watch->role_failing(run->role)) {
    found->second.restarted[run->role] = executor_.now();
  }
  ActionContext job;
  job.executor = &executor_;
  job.provider = &provider_;
  job.guard = &guard_;
  job.networks = config_.networks;
  job.may_begin = [this, command] {
    return election::judge_at_begin(header(command), context(), config_.mutations) ==
           election::CommandVerdict::accepted;
  };
  job.watch = [this, name]() -> std::shared_ptr<GuestMonitor> {
    const auto local = locals_.find(name);
    return local == locals_.end() ? nullptr : local->second.watch;
  };
  job.copy_image = [this](const CopyImage& copy) { return copier_.begin(copy); };
  job.migrate = [this, id = command.id, may_begin = job.may_begin](const MigrateVm& migrate,
                                                                   Migrator::Done done) {
    migrator_.begin(id, migrate, may_begin, std::move(done));
  };
  hooks_.log(to_string(command.action, "this host"));
  perform(command.action, std::move(job), [this, name, command](const ActionResult& result) {
    action_ended(name, command, result);
  });
}

void Worker::action_ended(const InstanceName& name, const Command& command,
                          const ActionResult& result) {
  Local& local = locals_[name];
  if (!result.refused) note_outcome(local, command.action, result.outcome);
  CommandResult answer;
  answer.id = command.id;
  answer.refused = result.refused;
  answer.ok = !result.refused && result.outcome.ok();
  answer.error = result.outcome.text;
  if (!answer.ok)
    hooks_.log("failed: " + to_string(command.action, "this host") + ": " + answer.error);
  if (loads_host(command.action.work)) {
    // Only a survey that begins from now on shows what it did; until then it is under way.
    ended_.push_back({command.id, surveys_ + 1});
    poll_soon();
  } else {
    end_command(command.id);
  }
  hooks_.answer(answer);
  if (!local.queue.empty()) local.queue.pop_front();
  run_next(name);
  changed_soon();
}

// What counts the failures of such a script.
Failure& Worker::counted(Local& local, const RunScript& run) {
  switch (run.kind) {
    case ScriptKind::start:
      return local.scripts[run.role];
    case ScriptKind::stop:
      return local.stops[run.role];
    case ScriptKind::drain:
      return local.drains[run.role];
    case ScriptKind::join:
    case ScriptKind::leave:
      break;
  }
  return local.tells[{run.role, run.member}];
}

void Worker::note_outcome(Local& local, const Action& action, const Outcome& outcome) {
  const auto note = [&](Failure& failure) {
    if (outcome.ok()) {
      failure = Failure{};
    } else {
      ++failure.count;
      failure.last = executor_.now();
      failure.error = outcome.text;
    }
  };
  if (const auto* start = std::get_if<StartVm>(&action.work)) {
    // A hypervisor that does not answer is no failure of this instance's, nor of its disk's.
    if (outcome.kind == FailureKind::unreachable) return;
    // Success clears the count only once the domain has lived for a while: see note_end().
    if (!outcome.ok() || local.early_ends == 0) note(local.start);
    if (outcome.ok()) local.started = executor_.now();
    if (outcome.ok()) migrator_.forget(action.instance);
    local.scripts.clear();
    local.stops.clear();
    local.drains.clear();
    local.tells.clear();
    local.configure = local.resume = Failure{};
    if (start->fresh_disk) {
      local.restarts.clear();
      local.resets = 0;
    }
  } else if (const auto* resume = std::get_if<Resume>(&action.work)) {
    const bool says_nothing =
        outcome.kind == FailureKind::not_found || outcome.kind == FailureKind::unreachable;
    if (outcome.ok() || says_nothing) return;
    note(local.resume);
    local.stalled = resume->incarnation;
  } else if (const auto* run = std::get_if<RunScript>(&action.work)) {
    note(counted(local, *run));
    if (run->kind == ScriptKind::start) local.drains.erase(run->role);
  } else if (std::holds_alternative<RemoveDisk>(action.work) && outcome.ok()) {
    migrator_.forget(action.instance);  // It serves where it went.
  } else if (std::holds_alternative<RestoreDisk>(action.work) && outcome.ok()) {
    // What was counted against the replaced disk must not condemn the restored one.
    migrator_.forget(action.instance);
    local.restarts.clear();
    local.resets = local.early_ends = 0;
    local.start = Failure{};
  } else if (std::holds_alternative<Configure>(action.work)) {
    note(local.configure);
  } else if (std::holds_alternative<ResetVm>(action.work) && outcome.ok()) {
    ++local.resets;
  } else if (const auto* forget = std::get_if<ForgetFailures>(&action.work)) {
    local.scripts.erase(forget->role);
    local.restarts.erase(forget->role);
    local.restarted.erase(forget->role);
    std::erase_if(local.tells, [&](const auto& tell) { return tell.first.first == forget->role; });
    // What the VM was reset for may be another role, whose ladder goes on.
    const auto counts = [](const auto& entry) { return entry.second > 0; };
    if (std::none_of(local.restarts.begin(), local.restarts.end(), counts)) local.resets = 0;
    if (local.watch) local.watch->forgive(forget->role);
  }
}

void Worker::end_command(Stamp id) {
  unfinished_.erase(id);
  hooks_.end(id);
}

void Worker::end_commands_shown_by(unsigned survey) {
  const auto is_shown = [survey](const Ended& ended) { return ended.after_survey <= survey; };
  for (const Ended& ended : ended_) {
    if (is_shown(ended)) end_command(ended.id);
  }
  std::erase_if(ended_, is_shown);
}

void Worker::event(const DomainEvent& event) {
  if (event.what == DomainEvent::What::died) process_died(event.instance, event.incarnation);
  if (event.what == DomainEvent::What::guest_connected ||
      event.what == DomainEvent::What::guest_gone) {
    const auto found = locals_.find(event.instance);
    if (found != locals_.end() && found->second.watch) found->second.watch->look_now();
  }
  poll_soon();
}

// Reported at once, not with the next survey: a survey waits for the daemon, which is busy with the
// very domain that died, or hangs. That one frees the name and the rest.
void Worker::process_died(const InstanceName& name, const Incarnation& incarnation) {
  const auto found = locals_.find(name);
  if (found == locals_.end()) return;
  Local& local = found->second;
  local.died = incarnation;
  if (!local.domain || local.domain->metadata.incarnation != incarnation) return;
  hooks_.log("the hypervisor process of " + name.value + " has ended");
  // What it took is free: the plan that starts it again must not find the host full of it.
  HostPoll& survey = last_survey_;
  survey.memory_used_kib -= std::min(survey.memory_used_kib, local.domain->memory_kib);
  survey.memory_returning_kib += local.domain->memory_kib;
  survey.cpus_used -= std::min(survey.cpus_used, local.domain->vcpus);
  note_end(local);
  local.domain.reset();
  local.since = executor_.now();
  keep_watch(name, local);
  changed_soon();
}

void Worker::poll_soon() {
  survey_wanted_ = true;
  if (!survey_running_) survey();
}

void Worker::survey() {
  survey_wanted_ = false;
  survey_running_ = true;
  const unsigned number = ++surveys_;
  offload<HostPoll>(
      executor_, survey_strand, survey_deadline,
      [&provider = provider_, &guard = guard_, asked = images_asked_] {
        const std::uint64_t era = guard.era();
        HostPoll survey = provider.survey();
        if (survey.outcome.ok() && hand_over(survey, guard)) guard.note_complete(era);
        for (const std::string& path : asked) {
          if (!survey.images.contains(path) && provider.has_image(path)) survey.images[path] = path;
        }
        return survey;
      },
      [this, weak = std::weak_ptr<bool>(alive_), number,
       asked = images_asked_](std::optional<HostPoll> survey) {
        if (!weak.lock()) return;
        if (survey && survey->outcome.ok()) images_looked_for_ = asked;
        take_poll(std::move(survey), number);
      });
}

void Worker::take_poll(std::optional<HostPoll> survey, unsigned number) {
  survey_running_ = false;
  copier_.tidy();
  note_answer(survey ? survey->outcome : Outcome{FailureKind::timeout, no_reply}, number);
  if (hypervisor_answers_) {
    surveyed_ = true;
    for (const std::string& text : survey->mended) hooks_.warn(text);
    for (const std::string& bridge : survey->bridges_missing) {
      if (last_survey_.bridges_missing.contains(bridge)) continue;
      hooks_.warn("there is no bridge " + bridge +
                  ", as agentd.yaml has it (networks): until it is " +
                  "there, no VM starts here whose address is on it");
    }
    last_survey_ = *survey;
    take_domains(*survey);
    migrator_.tidy(*survey);
    if (survey->images_unread) copier_.learn();
    end_commands_shown_by(number);
  } else if (config_.fresh_boot && !surveyed_ && survey && survey->disks_known) {
    disks_surveyed_ = true;
    take_domains(*survey);     // None, and the disks.
    end_commands_shown_by(0);  // Those of the boot before have left nothing else.
  }
  if (survey && survey->disks_known) storage_.update(*survey);
  changed_soon();
  if (survey_wanted_) return this->survey();
  const unsigned turn = ++survey_turns_;
  executor_.after(survey_every, [this, weak = std::weak_ptr<bool>(alive_), turn] {
    if (weak.lock() && turn == survey_turns_ && !survey_running_) this->survey();
  });
}

void Worker::note_answer(const Outcome& outcome, unsigned survey) {
  hypervisor_answers_ = outcome.ok();
  hypervisor_error_ = outcome.text;
  // The first one finds a connection that is not open yet, also where all is well.
  if (told_ == outcome.text || (survey == 1 && !outcome.ok())) return;
  told_ = outcome.text;
  if (outcome.ok()) return hooks_.log("the hypervisor answers");
  hooks_.warn("the hypervisor does not answer: " + outcome.text +
              "; until it does, nothing is known of this host's VMs and none is started here. " +
              "Look with: systemctl status libvirtd");
}

void Worker::take_domains(const HostPoll& survey) {
  const Time now = executor_.now();
  std::map<InstanceName, const DomainSeen*> domains;
  for (const DomainSeen& domain : survey.domains) {
    const DomainMetadata& metadata = domain.metadata;
    const auto known = locals_.find(metadata.instance);
    // A survey that began before its process died does not bring it back.
    if (known != locals_.end() && known->second.died == metadata.incarnation) continue;
    domains[metadata.instance] = &domain;
  }
  const std::set<InstanceName> unarrived(survey.unarrived.begin(), survey.unarrived.end());
  for (const auto& [name, domain] : domains) locals_[name];
  for (const auto& [name, use] : survey.overlays) locals_[name];
  for (const InstanceName& name : unarrived) locals_[name];

  for (auto& [name, local] : locals_) {
    const auto found = domains.find(name);
    const bool here = found != domains.end();
    if (local.domain && !here) note_end(local);
    if (here != local.domain.has_value()) local.since = now;
    local.domain = here ? std::optional<DomainSeen>(*found->second) : std::nullopt;
    const auto overlay = survey.overlays.find(name);
    local.overlay =
        overlay == survey.overlays.end() ? std::nullopt : std::optional(overlay->second);
    if (here) {
      const DomainMetadata& metadata = found->second->metadata;
      local.shared = metadata.disk == Disk::shared ? metadata.incarnation : Incarnation{};
    } else if (now - local.since > end_kept) {
      local.shared = {};
    }
    local.unarrived = unarrived.contains(name);
    note_disk(name, local);
    note_run(name, local);
    keep_watch(name, local);
  }
  std::erase_if(locals_, [&](const auto& entry) {
    const bool over = entry.second.queue.empty() && is_over(entry.first, entry.second, now);
    if (over) migrator_.forget(entry.first);
    return over;
  });
}

// Whoever deletes the file of a disk in use ends nothing: it is gone with the process that has it
// open. One survey alone may have seen a domain that was just being removed.
void Worker::note_disk(const InstanceName& name, Local& local) {
  const bool has_own = local.domain && local.domain->metadata.disk == Disk::local &&
                       local.domain->arrival == Arrival::no;
  local.diskless = has_own && !local.overlay && !local.unarrived ? local.diskless + 1 : 0;
  if (local.diskless != 2) return;
  hooks_.warn(
      "the disk of " + name.value + " was deleted while it runs, and what it holds is lost " +
      "when it ends: save it from inside, as with agentctl exec " + name.value + " -- COMMAND");
}

// libvirt does not notice that a process is stopped: for it the domain runs. (rule 16)
void Worker::note_run(const InstanceName& name, Local& local) {
  if (!local.domain) return;
  const bool stopped = guard_.stopped_under(name) != 0;
  // A stopped process sends nothing, and is not resumed while a command for it is under way.
  const Leave* leave = stopped ? migrator_.leave(name) : nullptr;
  if (leave != nullptr && leave->state == Leave::State::under_way) migrator_.abandon(name);
  const RunState run = stopped ? RunState::paused : local.domain->run;
  const Time now = executor_.now();
  if (local.run == RunState::running && now - local.since > early_end) local.resume = Failure{};
  if (std::exchange(local.run, run) != run) local.since = now;
  // Its hypervisor has paused it, and will at its next write again: it is let go on ever more
  // rarely, until it has run for a while.
  const Incarnation& copy = local.domain->metadata.incarnation;
  if (!local.domain->disk_fails || std::exchange(local.stalled, copy) == copy) return;
  local.resume = {local.resume.count + 1, now,
                  "a write to its disk failed: is there room left on its host?"};
}

void Worker::guard_changed() {
  for (auto& [name, local] : locals_) {
    note_run(name, local);
    keep_watch(name, local);
  }
  changed_soon();
}

// A domain that ends by itself again and again, each time soon after its start, is a start that
// fails: the plan backs off. The first time is free, so that what happens to a VM once is mended at
// once.
void Worker::note_end(Local& local) {
  if (!local.started) return;
  const Duration lived = executor_.now() - *local.started;
  local.started.reset();
  local.early_ends = lived < early_end ? local.early_ends + 1 : 0;
  if (local.early_ends == 0) local.start = Failure{};  // It has lived: what was before is over.
  if (local.early_ends < 2) return;
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(lived).count();
  local.start = {local.early_ends - 1, executor_.now(),
                 "its domain ended " + std::to_string(seconds) + " s after its start, " +
                     std::to_string(local.early_ends) + " times in a row"};
}

void Worker::keep_watch(const InstanceName& name, Local& local) {
  const bool runs = local.domain && local.run == RunState::running;
  const bool other = local.watch && runs && local.watched != local.domain->metadata.incarnation;
  if (local.watch && (!runs || other)) {
    local.watch->stop();
    local.watch.reset();
  }
  if (!runs || local.watch) return;
  local.watched = local.domain->metadata.incarnation;
  local.watch =
      std::make_shared<GuestMonitor>(executor_, provider_, name, [this] { changed_soon(); });
  local.watch->start();
}

void Worker::changed_soon() {
  if (changed_pending_) return;
  changed_pending_ = true;
  // At once where nothing was told lately: a single change must not wait for company.
  const Duration pause = changed_at_ + coalesce - executor_.now();
  executor_.after(std::max(pause, Duration::zero()), [this, weak = std::weak_ptr<bool>(alive_)] {
    if (!weak.lock()) return;
    changed_pending_ = false;
    changed_at_ = executor_.now();
    for (auto& [name, local] : locals_) note_health(local);
    hooks_.changed();
  });
}

// The rungs of the ladder that were climbed count until every role has been well for a while.
void Worker::note_health(Local& local) {
  if (!local.watch) return;
  if (local.watch->all_settled()) {
    local.resets = 0;
    local.restarts.clear();
    return;
  }
  Observed seen;
  local.watch->describe(seen);
  for (const auto& [role, observed] : seen.roles) {
    int& restarts = local.restarts[role];
    restarts = std::max(restarts, observed.restarts);
  }
}

void Worker::ask_images(std::vector<std::string> paths) {
  std::sort(paths.begin(), paths.end());
  if (paths == images_asked_) return;
  images_asked_ = std::move(paths);
  poll_soon();
}

std::shared_ptr<GuestMonitor> Worker::guest(const InstanceName& name, std::string& why) const {
  const auto found = locals_.find(name);
  if (found == locals_.end() || !found->second.domain) {
    why = "has no machine on this host";
  } else if (found->second.run == RunState::paused) {
    why = "is paused, so nobody answers in it";
  } else if (!found->second.watch) {
    why = "does not run";
  } else {
    return found->second.watch;
  }
  return nullptr;
}

}  // namespace cierzo
