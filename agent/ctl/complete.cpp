// What the shell asks when somebody presses TAB behind agentctl: `agentctl complete WORD...`, one
// candidate a line. The scripts for bash and zsh (agent/package) only pass words on.
#include <algorithm>
#include <set>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/command_table.hpp"

namespace cierzo::ctl {
namespace {

constexpr const char* files = ":files";
constexpr Duration completion_timeout = std::chrono::milliseconds(500);  // Nobody waits for a TAB.

const OptionHelp* find_option(const SubcommandHelp& verb, const std::string& name) {
  for (const OptionHelp& option : verb.options) {
    if (std::find(option.names.begin(), option.names.end(), name) != option.names.end()) {
      return &option;
    }
  }
  return nullptr;
}

std::vector<std::string> values_of(const OptionHelp& option, const NamesOf& names_of) {
  if (!option.accepted.empty()) return option.accepted;
  if (option.kind == Kind::file) return {files};
  if (option.kind == Kind::text) return {};
  return names_of(option.kind);
}

// The option without a name at this place; the last one may take all that follow.
const OptionHelp* placed(const SubcommandHelp& verb, std::size_t place) {
  const OptionHelp* last = nullptr;
  for (const OptionHelp& option : verb.options) {
    if (!option.names.empty()) continue;
    last = &option;
    if (place-- == 0) return last;
  }
  return last != nullptr && last->repeated ? last : nullptr;
}

// Where the words before the last one have led.
struct Place {
  const SubcommandHelp* verb = nullptr;
  const OptionHelp* value_of = nullptr;  // The next word is its value.
  std::size_t placed = 0;
};

Place walk(const SubcommandHelp& table, const std::vector<std::string>& words) {
  Place at{&table, nullptr, 0};
  for (std::size_t i = 0; i + 1 < words.size(); ++i) {
    const std::string& word = words[i];
    if (at.value_of != nullptr && word == "=") continue;  // bash takes "--output=json" apart.
    if (at.value_of != nullptr) {
      at.value_of = nullptr;
    } else if (word.starts_with("-") && word.size() > 1) {
      const OptionHelp* option = find_option(*at.verb, word);
      if (option == nullptr) option = find_option(table, word);
      if (option != nullptr && !option->value.empty()) at.value_of = option;
    } else {
      const auto& verbs = at.verb->verbs;
      const auto verb = std::find_if(verbs.begin(), verbs.end(),
                                     [&](const SubcommandHelp& one) { return one.name == word; });
      if (verb != verbs.end()) at = {&*verb, nullptr, 0};
      if (verb == verbs.end()) ++at.placed;
    }
  }
  return at;
}

}  // namespace

std::vector<std::string> complete(const SubcommandHelp& table,
                                  const std::vector<std::string>& words, const NamesOf& names_of) {
  const std::string last = words.empty() || words.back() == "=" ? std::string() : words.back();
  const Place at = walk(table, words);
  std::vector<std::string> candidates;
  if (at.value_of != nullptr) {
    candidates = values_of(*at.value_of, names_of);
  } else if (last.starts_with("-")) {
    for (const SubcommandHelp* verb : {at.verb, &table}) {
      for (const OptionHelp& option : verb->options) {
        for (const std::string& name : option.names) {
          if (name.starts_with("--")) candidates.push_back(name);
        }
      }
    }
  } else if (!at.verb->verbs.empty()) {
    for (const SubcommandHelp& verb : at.verb->verbs) candidates.push_back(verb.name);
  } else if (const OptionHelp* option = placed(*at.verb, at.placed)) {
    candidates = values_of(*option, names_of);
  }
  std::set<std::string> fitting;
  for (const std::string& one : candidates) {
    if (one == files || one.starts_with(last)) fitting.insert(one);
  }
  return {fitting.begin(), fitting.end()};
}

int complete_words(const Options& options, Terminal& terminal) {
  const NamesOf ask = [&options](Kind kind) {
    const std::string target = kind == Kind::host ? "/v1/hosts" : "/v1/status";
    const auto answer = ask_view<api::StatusView>(options, "GET", target, {}, completion_timeout);
    std::vector<std::string> names;
    const auto* view = std::get_if<api::StatusView>(&answer);
    if (view == nullptr) return names;
    if (kind == Kind::host) {
      for (const api::HostRow& host : view->hosts) names.push_back(host.name);
    }
    for (const api::ResourceRow& resource : view->resources) {
      if (kind == Kind::resource) names.push_back(resource.name);
      for (const api::InstanceRow& instance : resource.instances) {
        if (kind == Kind::instance) names.push_back(instance.name);
      }
    }
    return names;
  };
  for (const std::string& word : complete(command_table(), options.words, ask)) {
    terminal.out << word << "\n";
  }
  return exit_done;
}

}  // namespace cierzo::ctl
