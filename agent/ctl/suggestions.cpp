#include "agent/ctl/suggestions.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "manifests/nearest.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::size_t suggestions_max = 3;

// The verbs of other tools. They count only within the typed group, so that the object stays the
// same. `destroy` only powers a VM off in virsh.
const std::multimap<std::string, std::string> verb_synonyms = {
    {"shutdown", "stop"}, {"poweroff", "stop"}, {"halt", "stop"},     {"destroy", "stop"},
    {"kill", "stop"},     {"kill", "cancel"},   {"stop", "cancel"},   {"reboot", "restart"},
    {"boot", "start"},    {"ls", "list"},       {"ps", "list"},       {"vm", "list"},
    {"vms", "list"},      {"status", "list"},   {"show", "describe"}, {"show", "list"},
    {"info", "describe"}, {"new", "create"},    {"add", "create"},    {"add", "import"},
    {"create", "add"},    {"copy", "clone"},    {"move", "migrate"},  {"resize", "set"},
    {"ssh", "exec"},      {"rm", "delete"},     {"rm", "remove"},     {"remove", "delete"},
    {"delete", "remove"}, {"delete", "revoke"}};

// Words that leave no doubt about the subcommand that is meant.
const std::map<std::string, std::string> misplaced_commands = {
    {"drain", "host drain"},
    {"confirm-lost", "host confirm-lost"},
    {"nodes", "host list"},
    {"cluster status", "status"},
    {"disk resize", "set"},
    {"snapshot restore", "snapshot rollback"},
    {"snapshot revert", "snapshot rollback"},
    {"backup run", "backup create"}};

// These verbs neither interrupt a VM nor remove anything. Any other one counts as destructive.
const std::set<std::string> harmless_verbs = {
    "add",    "audit",    "build",     "cards",  "clone",  "console", "convert",
    "create", "describe", "doctor",    "events", "export", "extract", "get",
    "help",   "init",     "inventory", "invite", "join",   "list",    "logs",
    "plan",   "show",     "simulate",  "start",  "status", "test",    "top",
    "ui",     "undrain",  "validate",  "verify", "version"};

// Returns the subcommand that `word` is another name of, or an empty string.
std::string find_equivalent(const Subcommand& group, const std::string& word) {
  const std::string prefix = group.info.name.empty() ? "" : std::string(group.info.name) + " ";
  if (misplaced_commands.contains(prefix + word)) return misplaced_commands.at(prefix + word);
  for (const auto& [typed, verb] : verb_synonyms) {
    if (typed == word && group.find_subcommand(verb)) return prefix + verb;
  }
  for (const Subcommand& noun : group.subcommands) {
    if (word == noun.name() + "s" && noun.find_subcommand("list"))
      return prefix + noun.name() + " list";
  }
  return {};
}

}  // namespace

std::vector<std::string> suggest_subcommands(const Subcommand& group, const std::string& word) {
  if (word.empty()) return {};
  if (const std::string same = find_equivalent(group, word); !same.empty()) return {same};
  std::vector<std::string> harmless;
  std::vector<const Subcommand*> destructive;
  for (const Subcommand& member : group.subcommands) {
    const std::string name = member.name();
    if (!name.starts_with(word) && !manifests::nearest(word, {name})) continue;
    if (!member.run || harmless_verbs.contains(name)) {
      harmless.emplace_back(member.info.name);
    } else {
      destructive.push_back(&member);
    }
  }
  for (const Subcommand* leaf : group.leaves()) {
    if (leaf->name() == word && harmless_verbs.contains(word))
      harmless.emplace_back(leaf->info.name);
  }
  // A destructive subcommand must be the only reading of the word, and one keystroke away from it.
  if (harmless.empty() && destructive.size() == 1) {
    const std::string name = destructive[0]->name();
    if (name[0] == word[0] && manifests::edit_distance(word, name) == 1)
      return {std::string(destructive[0]->info.name)};
  }
  harmless.resize(std::min(harmless.size(), suggestions_max));
  return harmless;
}

std::vector<std::string> suggest_options(const Subcommand& subcommand, const std::string& word) {
  std::vector<std::string> similar;
  for (const Option& option : subcommand.options) {
    if (option.is_positional()) continue;
    // A part of a flag's name says too little: --wait does not mean --no-wait.
    const bool has_word =
        !option.value_name.empty() && (option.name + "-").contains(word.substr(1) + "-");
    if (has_word || manifests::edit_distance(word, option.name) == 1)
      similar.push_back(option.name);
  }
  return similar;
}

}  // namespace cierzo::ctl
