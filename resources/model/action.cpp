#include "resources/model/action.hpp"

#include <cstdlib>

namespace cierzo {
namespace {

template <class... Ts>
struct Overloaded : Ts... {
  using Ts::operator()...;
};
template <class... Ts>
Overloaded(Ts...) -> Overloaded<Ts...>;

// Verb, instance and preposition. Inputs of scripts are never part of it: they hold secrets.
std::string sentence(const Action& action) {
  const std::string& name = action.instance.value;
  return std::visit(
      Overloaded{
          [&](const StartVm& w) {
            return "start " + name + (w.fresh_disk ? " with a fresh disk on " : " on ");
          },
          [&](const StopVm& w) {
            const std::string verb = w.grace == Duration::zero() ? "destroy " : "stop ";
            if (!w.remove_disk) return verb + name + " on ";
            const bool erases = w.disposal == Disposal::erase;
            return verb + name + (erases ? " with its disk on " : " and retain its disk on ");
          },
          [&](const RemoveDisk& w) {
            const bool erases = w.disposal == Disposal::erase;
            return (erases ? "remove the disk of " : "retain the disk of ") + name + " on ";
          },
          [&](const RestoreDisk& w) { return "restore disk " + w.id + " of " + name + " on "; },
          [&](const ResetVm&) { return "reset " + name + " on "; },
          [&](const Resume&) { return "resume " + name + " on "; },
          [&](const Configure&) { return "configure " + name + " on "; },
          [&](const RunScript& w) {
            const bool about = !w.member.name.value.empty();
            return "run " + std::string(to_string(w.kind)) + " of " +
                   (about ? w.member.role.value + " for " + w.member.name.value : w.role.value) +
                   " in " + name + " on ";
          },
          [&](const SetHealthChecks&) { return "check " + name + " on "; },
          [&](const ForgetFailures& w) {
            return "forget failures of " + w.role.value + " in " + name + " on ";
          },
          [&](const CopyImage& w) { return "copy " + w.image + " to "; },
          [&](const MigrateVm& w) { return "migrate " + name + " to " + w.to_name + " from "; },
      },
      action.work);
}

}  // namespace

std::string_view to_string(ScriptKind kind) {
  switch (kind) {
    case ScriptKind::start:
      return "start";
    case ScriptKind::stop:
      return "stop";
    case ScriptKind::drain:
      return "drain";
    case ScriptKind::join:
      return "join";
    case ScriptKind::leave:
      return "leave";
  }
  std::abort();
}

bool loads_host(const ActionSpec& work) {
  return !std::holds_alternative<Configure>(work) && !std::holds_alternative<RunScript>(work) &&
         !std::holds_alternative<SetHealthChecks>(work) &&
         !std::holds_alternative<ForgetFailures>(work) && !std::holds_alternative<CopyImage>(work);
}

ActionKey action_key(const InstanceName& instance, HostId on, const ActionSpec& work) {
  ActionKey key{instance, on, work.index(), {}};
  if (const auto* script = std::get_if<RunScript>(&work)) {
    // Other inputs are another action: a corrected manifest does not wait for the faulty one.
    key.detail = std::string(to_string(script->kind)) + " " + script->role.value + " " +
                 script->member.name.value + " " + script->input.digest;
  } else if (const auto* start = std::get_if<StartVm>(&work)) {
    key.detail = start->instance.spec_digest;
  } else if (const auto* image = std::get_if<CopyImage>(&work)) {
    key.detail = image->image;
  } else if (const auto* restore = std::get_if<RestoreDisk>(&work)) {
    key.detail = restore->id;
  }
  return key;
}

std::string to_string(const Action& action, const std::string& host) {
  std::string text = sentence(action) + host;
  if (const auto* copy = std::get_if<CopyImage>(&action.work)) text += " from " + copy->from_name;
  if (!action.reason.empty()) text += ": " + action.reason;
  return text;
}

namespace {

struct Word {
  std::string operator()(const StartVm&) const { return "start"; }
  std::string operator()(const StopVm&) const { return "stop"; }
  std::string operator()(const RemoveDisk&) const { return "remove-disk"; }
  std::string operator()(const RestoreDisk&) const { return "restore-disk"; }
  std::string operator()(const ResetVm&) const { return "reset"; }
  std::string operator()(const Resume&) const { return "resume"; }
  std::string operator()(const Configure&) const { return "configure"; }
  std::string operator()(const RunScript& run) const {
    const bool about = !run.member.name.value.empty();
    return std::string(to_string(run.kind)) + (about ? "" : "-role");
  }
  std::string operator()(const SetHealthChecks&) const { return "attend"; }
  std::string operator()(const ForgetFailures&) const { return "forget-failures"; }
  std::string operator()(const CopyImage&) const { return "copy-image"; }
  std::string operator()(const MigrateVm&) const { return "migrate"; }
};

}  // namespace

std::string verb_of(const ActionSpec& work) { return std::visit(Word{}, work); }

}  // namespace cierzo
