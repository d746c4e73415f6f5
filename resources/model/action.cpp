#include "resources/model/action.hpp"

#include <cstdlib>

namespace cierzo {
namespace {

// Everything that generic code knows about a kind of action. Each alternative of ActionSpec needs a
// specialization with all of these members, or this file does not compile:
//
//   loads_host  see loads_host()
//   progress()  see progress_of()
//   name()      see action_name()
//   label()     the sentence of to_string(); it never has a script's inputs, which hold secrets
//   key()       see ActionKey::detail
template <class Kind>
struct ActionTraits;

// The base of the kinds whose repeats on one instance and host all share one backoff.
struct WithoutKey {
  static std::string key(const auto&) { return {}; }
};

template <>
struct ActionTraits<StartVm> {
  static constexpr bool loads_host = true;
  static std::string progress(const StartVm&, const std::string& host) {
    return "starting on " + host;
  }
  static std::string name(const StartVm&) { return "start"; }
  static std::string label(const StartVm& start, const std::string& vm, const std::string& host) {
    return "start " + vm + (start.new_disk ? " with a new disk on " : " on ") + host;
  }
  static std::string key(const StartVm& start) {  // Corrected settings are tried at once.
    return spec_difference({.image = "none"}, start.instance.spec);
  }
};

template <>
struct ActionTraits<StopVm> : WithoutKey {
  static constexpr bool loads_host = true;
  static std::string progress(const StopVm&, const std::string& host) {
    return "stopping the VM on " + host;
  }
  static std::string name(const StopVm&) { return "stop"; }
  static std::string label(const StopVm& stop, const std::string& vm, const std::string& host) {
    const std::string what = (stop.grace == Duration::zero() ? "destroy " : "stop ") + vm;
    if (!stop.remove_disk) return what + " on " + host;
    const bool erases = stop.disposal == Disposal::erase;
    return what + (erases ? " and delete its disk on " : " and retain its disk on ") + host;
  }
};

template <>
struct ActionTraits<RemoveDisk> : WithoutKey {
  static constexpr bool loads_host = true;
  static std::string progress(const RemoveDisk&, const std::string& host) {
    return "removing its disk on " + host;
  }
  static std::string name(const RemoveDisk&) { return "remove-disk"; }
  static std::string label(const RemoveDisk& remove, const std::string& vm,
                           const std::string& host) {
    const bool erases = remove.disposal == Disposal::erase;
    return (erases ? "delete the " : "retain the ") +
           std::string(remove.pooled ? "RBD disk of " : "disk of ") + vm + " on " + host;
  }
};

template <>
struct ActionTraits<RestoreDisk> {
  static constexpr bool loads_host = true;
  static std::string progress(const RestoreDisk&, const std::string& host) {
    return "restoring its disk on " + host;
  }
  static std::string name(const RestoreDisk&) { return "restore-disk"; }
  static std::string label(const RestoreDisk& restore, const std::string& vm,
                           const std::string& host) {
    return "restore disk " + restore.id + " of " + vm + " on " + host;
  }
  static std::string key(const RestoreDisk& restore) { return restore.id; }
};

template <>
struct ActionTraits<ResetVm> : WithoutKey {
  static constexpr bool loads_host = true;
  static std::string progress(const ResetVm&, const std::string&) { return "resetting the VM"; }
  static std::string name(const ResetVm&) { return "reset"; }
  static std::string label(const ResetVm&, const std::string& vm, const std::string& host) {
    return "reset " + vm + " on " + host;
  }
};

template <>
struct ActionTraits<PauseVm> : WithoutKey {
  static constexpr bool loads_host = true;
  static std::string progress(const PauseVm&, const std::string&) { return "pausing the VM"; }
  static std::string name(const PauseVm&) { return "pause"; }
  static std::string label(const PauseVm&, const std::string& vm, const std::string& host) {
    return "pause " + vm + " on " + host;
  }
};

template <>
struct ActionTraits<SetGateway> : WithoutKey {
  static constexpr bool loads_host = false;
  static std::string progress(const SetGateway&, const std::string& host) {
    return "setting up the cloud gateway on " + host;
  }
  static std::string name(const SetGateway&) { return "set-gateway"; }
  static std::string label(const SetGateway& set, const std::string&, const std::string& host) {
    return (set.open ? "set up the cloud gateway on " : "close the cloud gateway on ") + host;
  }
};

template <>
struct ActionTraits<Resume> : WithoutKey {
  static constexpr bool loads_host = true;
  static std::string progress(const Resume&, const std::string& host) {
    return "resuming on " + host;
  }
  static std::string name(const Resume&) { return "resume"; }
  static std::string label(const Resume&, const std::string& vm, const std::string& host) {
    return "resume " + vm + " on " + host;
  }
};

template <>
struct ActionTraits<Configure> : WithoutKey {
  static constexpr bool loads_host = false;
  static std::string progress(const Configure&, const std::string&) {
    return "setting up the guest's network";
  }
  static std::string name(const Configure&) { return "configure"; }
  static std::string label(const Configure&, const std::string& vm, const std::string& host) {
    return "configure " + vm + " on " + host;
  }
};

template <>
struct ActionTraits<SetHealthChecks> : WithoutKey {
  static constexpr bool loads_host = false;
  static std::string progress(const SetHealthChecks&, const std::string&) {
    return "setting up health checks";
  }
  static std::string name(const SetHealthChecks&) { return "set-health-checks"; }
  static std::string label(const SetHealthChecks&, const std::string& vm, const std::string& host) {
    return "set health checks of " + vm + " on " + host;
  }
};

template <>
struct ActionTraits<RunScript> {
  static constexpr bool loads_host = false;
  static std::string progress(const RunScript& run, const std::string&) {
    const std::string& member = run.member.name.value;
    return "running the " + std::string(to_string(run.kind)) + " script " +
           (member.empty() ? "of " + run.role.value : "for " + member);
  }
  static std::string name(const RunScript& run) {
    return std::string(to_string(run.kind)) + (run.member.name.value.empty() ? "-role" : "");
  }
  static std::string label(const RunScript& run, const std::string& vm, const std::string& host) {
    const std::string& member = run.member.name.value;
    return "run " + std::string(to_string(run.kind)) + " script of " +
           (member.empty() ? run.role.value : run.member.role.value + " for " + member) + " in " +
           vm + " on " + host;
  }
  // The key includes the inputs, so a corrected manifest does not wait for the faulty one's
  // backoff.
  static std::string key(const RunScript& run) {
    return std::string(to_string(run.kind)) + " " + run.role.value + " " + run.member.name.value +
           " " + run.input.digest;
  }
};

template <>
struct ActionTraits<ForgetFailures> : WithoutKey {
  static constexpr bool loads_host = false;
  static std::string progress(const ForgetFailures&, const std::string&) {
    return "clearing its failure counts";
  }
  static std::string name(const ForgetFailures&) { return "clear-failures"; }
  static std::string label(const ForgetFailures& forget, const std::string& vm,
                           const std::string& host) {
    return "clear failure counts of " + forget.role.value + " in " + vm + " on " + host;
  }
};

template <>
struct ActionTraits<CopyImage> {
  static constexpr bool loads_host = false;
  static std::string progress(const CopyImage&, const std::string& host) {
    return "copying its image to " + host;
  }
  static std::string name(const CopyImage&) { return "copy-image"; }
  static std::string label(const CopyImage& copy, const std::string&, const std::string& host) {
    return "copy " + copy.image + " to " + host + " from " + copy.from_name;
  }
  static std::string key(const CopyImage& copy) { return copy.image; }
};

template <>
struct ActionTraits<MigrateVm> : WithoutKey {
  static constexpr bool loads_host = true;
  static std::string progress(const MigrateVm& migrate, const std::string&) {
    return "migrating to " + migrate.to_name;
  }
  static std::string name(const MigrateVm&) { return "migrate"; }
  static std::string label(const MigrateVm& migrate, const std::string& vm,
                           const std::string& host) {
    return "migrate " + vm + " to " + migrate.to_name + " from " + host;
  }
};

template <>
struct ActionTraits<Replicate> {
  struct Words {
    const char *name, *verb, *progress;
  };
  static Words words(const Replicate& replicate) {
    switch (replicate.step) {
      case Replicate::Step::copy:
        return {"sync-replica", "sync the replica of", "starting to sync its replica from"};
      case Replicate::Step::attach:
        return {"attach-replica", "attach the replica of", "attaching its replica to the VM on"};
      case Replicate::Step::detach:
        return {"detach-replica", "detach the replica of", "detaching its replica from the VM on"};
      case Replicate::Step::serve:
        return {"create-replica", "create a replica of", "creating its replica on"};
      case Replicate::Step::confirm:
        return {"confirm-replica", "confirm the replica of", "confirming its replica on"};
      case Replicate::Step::stop:
        return {"close-replica", "close the replica of", "closing its replica on"};
      case Replicate::Step::erase:
        return {"remove-replica", "remove an old replica of", "removing an old replica on"};
      case Replicate::Step::retain:
        return {"retain-replica", "retain a replica of", "retaining a replica on"};
      case Replicate::Step::promote:
        return {"promote-replica", "promote the replica of", "promoting its replica on"};
      case Replicate::Step::inspect:
        return {"inspect-replica", "inspect the replica of", "inspecting its replica on"};
    }
    std::abort();
  }
  static constexpr bool loads_host = true;
  static std::string progress(const Replicate& replicate, const std::string& host) {
    return words(replicate).progress + (" " + host);
  }
  static std::string name(const Replicate& replicate) { return words(replicate).name; }
  static std::string label(const Replicate& replicate, const std::string& vm,
                           const std::string& host) {
    const bool sends = replicate.step == Replicate::Step::copy;
    return words(replicate).verb + (" " + vm) + (sends ? " from " : " on ") + host;
  }
  // The key omits the generation, so that a new attempt inherits the backoff of the last one.
  static std::string key(const Replicate& replicate) { return name(replicate); }
};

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
  return std::visit([]<class Kind>(const Kind&) { return ActionTraits<Kind>::loads_host; }, work);
}

std::string progress_of(const ActionSpec& work, const std::string& host) {
  return std::visit(
      [&]<class Kind>(const Kind& one) { return ActionTraits<Kind>::progress(one, host); }, work);
}

std::string action_name(const ActionSpec& work) {
  return std::visit([]<class Kind>(const Kind& one) { return ActionTraits<Kind>::name(one); },
                    work);
}

ActionKey action_key(const InstanceName& instance, HostId on, const ActionSpec& work) {
  const auto key = []<class Kind>(const Kind& one) { return ActionTraits<Kind>::key(one); };
  return {instance, on, work.index(), std::visit(key, work)};
}

std::string to_string(const Action& action, const std::string& host) {
  const auto label = [&]<class Kind>(const Kind& one) {
    return ActionTraits<Kind>::label(one, action.instance.value, host);
  };
  return std::visit(label, action.work) + (action.reason.empty() ? "" : ": " + action.reason);
}

}  // namespace cierzo
