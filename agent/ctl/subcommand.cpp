#include "agent/ctl/subcommand.hpp"

#include <algorithm>
#include <map>
#include <tuple>

namespace cierzo::ctl {
namespace {

// A function-local variable is constructed before the first Registration uses it.
std::vector<std::function<Subcommand()>>& registry() {
  static std::vector<std::function<Subcommand()>> factories;
  return factories;
}

// Returns the members of a group in help order. The top level has the empty prefix.
std::vector<Subcommand> members_of(const std::string& prefix, const std::vector<Subcommand>& all) {
  std::map<std::tuple<Category, int, std::string_view>, const Subcommand*> ordered;
  for (const Subcommand& one : all) {
    if (one.info.name == prefix + one.name())
      ordered[{one.info.category, one.info.position, one.info.name}] = &one;
  }
  std::vector<Subcommand> members;
  for (const auto& [order, member] : ordered) {
    members.push_back(*member);
    members.back().subcommands = members_of(std::string(member->info.name) + " ", all);
  }
  return members;
}

}  // namespace

Option::Option(std::string_view synopsis, Target variable, std::string text)
    : name(synopsis.substr(0, synopsis.find(' '))),
      value_name(synopsis.substr(std::min(name.size() + 1, synopsis.size()))),
      target(variable),
      help(std::move(text)) {
  const std::string& value = placeholder();
  if (value == "FILE" || value == "DIR" || value == "PATH") completion = Completion::file;
  if (value == "INSTANCE") completion = Completion::instance;
  if (value == "HOST") completion = Completion::host;
}

bool Option::is_repeated() const {
  return std::holds_alternative<std::vector<std::string>*>(target);
}

std::string Subcommand::name() const {
  return std::string(info.name.substr(info.name.rfind(' ') + 1));
}

const Subcommand* Subcommand::find_subcommand(std::string_view word) const {
  for (const Subcommand& member : subcommands) {
    if (member.name() == word) return &member;
  }
  return nullptr;
}

const Option* Subcommand::find_option(std::string_view word) const {
  for (const Option& option : options) {
    if (option.name == word) return &option;
  }
  return nullptr;
}

Registration::Registration(SubcommandInfo info, int (*run)(Context&)) {
  add([=] { return Subcommand{.info = info, .run = run}; });
}

void Registration::add(std::function<Subcommand()> factory) {
  registry().push_back(std::move(factory));
}

std::vector<const Subcommand*> Subcommand::leaves() const {
  std::vector<const Subcommand*> found;
  for (const Subcommand& member : subcommands) {
    if (member.subcommands.empty()) found.push_back(&member);
    std::ranges::copy(member.leaves(), std::back_inserter(found));
  }
  std::ranges::stable_sort(found, {}, [](const Subcommand* leaf) {
    return std::pair(leaf->info.category, leaf->info.position);
  });
  return found;
}

std::vector<Subcommand> registered_subcommands() {
  std::vector<Subcommand> all;
  for (const auto& factory : registry()) all.push_back(factory());
  return members_of("", all);
}

Option resource_argument(std::string& name, std::string help) {
  return Option("NAME", &name, std::move(help)).complete(Completion::resource);
}

Option instance_argument(std::string& name) {
  return Option("INSTANCE", &name, "Instance name").require();
}

Option dry_run_option(bool& dry_run) {
  return {"--dry-run", &dry_run, "Show the effects and change nothing"};
}

Option yes_option(bool& yes) { return {"--yes", &yes, "Do not ask for confirmation"}; }

}  // namespace cierzo::ctl
