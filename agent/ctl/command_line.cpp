// This is the only file of agentctl that includes CLI11, which is slow to compile.
#include "agent/ctl/command_line.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <map>
#include <ostream>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/complete.hpp"
#include "manifests/nearest.hpp"

namespace cierzo::ctl {
namespace {

constexpr const char* program_summary =
    "agentctl: control a Cierzo cluster through the agent of this host";
constexpr const char* program_footer = R"(Examples:
  agentctl cluster init
  agentctl apply web.yaml
  agentctl status
  agentctl status myweb --output json
  agentctl events --follow
  agentctl stop myweb && agentctl delete --yes myweb

Exit codes: 0 done, 1 usage, 2 refused or failed, 3 agent unreachable,
4 no leader now (try again).
FILE is a manifest (.pp, .yaml), a folder of them, or - for standard input;
several are one apply, which is stored as a whole or not at all.)";

struct GlobalOptions {
  std::string socket = default_socket;
  std::string output = "table";
  std::vector<std::string> types;
};

Subcommand make_table(const std::shared_ptr<GlobalOptions>& globals) {
  Subcommand table{{0, "agentctl", program_summary, program_footer}};
  table.variables = globals;
  table.options = {
      Option("--socket PATH", &globals->socket, "the agent's control socket")
          .read_environment("CIERZO_SOCKET")
          .show_default(globals->socket),
      Option("--output FORMAT", &globals->output, "table, json or yaml")
          .accept({"table", "json", "yaml", "dot"})
          .show_default(globals->output),
      Option("--types DIR", &globals->types, "folder of further types; for apply, plan, validate")
          .accept_directory(),
      Option("--version", {}, "print the version of agentctl")};
  table.subcommands = registered_subcommands();
  return table;
}

Output output_named(const std::string& name) {
  if (name == "json") return Output::json;
  if (name == "yaml") return Output::yaml;
  return name == "dot" ? Output::dot : Output::table;
}

// Creates the CLI11 option that writes to the target of an Option.
struct TargetBinder {
  CLI::App& app;
  const Option& option;

  CLI::Option* operator()(std::monostate) const {
    return app.set_version_flag(option.name, "agentctl " CIERZO_VERSION, option.help);
  }
  CLI::Option* operator()(bool* flag) const {
    return app.add_flag(option.name, *flag, option.help);
  }
  CLI::Option* operator()(std::chrono::seconds* time) const {
    const auto store = [time](int count) { *time = std::chrono::seconds(count); };
    return app.add_option_function<int>(option.name, store, option.help);
  }
  template <class Value>
  CLI::Option* operator()(Value* value) const {
    return app.add_option(option.name, *value, option.help);
  }
};

// Converts "10m" to "600", and rejects a time that does not fit into `Number`.
template <class Number>
CLI::Validator time_converter(const std::string& suffixes) {
  const std::map<char, Number> seconds = {{'s', 1}, {'m', 60}, {'h', 3600}, {'d', 86400}};
  std::map<std::string, Number> units;
  for (const char suffix : suffixes) units[std::string(1, suffix)] = seconds.at(suffix);
  return CLI::AsNumberWithUnit(units).description("");
}

void bind_option(CLI::App& app, const Option& option) {
  CLI::Option* bound = std::visit(TargetBinder{app, option}, option.target);
  if (!option.placeholder().empty()) bound->type_name(option.value_name);
  if (option.required) bound->required();
  if (option.missing) {
    app.callback([&option] {
      if (option.missing()) throw CLI::RequiredError(option.name);
    });
  }
  // A named option takes one value each time it is given.
  if (option.is_repeated() && !option.is_positional()) bound->allow_extra_args(false);
  if (!option.time_units.empty()) {
    const bool wide = std::holds_alternative<std::uint64_t*>(option.target);
    bound->transform(wide ? time_converter<std::uint64_t>(option.time_units)
                          : time_converter<int>(option.time_units));
  }
  // An empty description keeps a check out of the help text.
  const auto check = [bound](const CLI::Validator& test) { bound->check(test.description("")); };
  if (!option.choices.empty()) check(CLI::IsMember(option.choices));
  if (option.range) check(CLI::Range(option.range->first, option.range->second));
  if (option.positive) check(CLI::PositiveNumber);
  if (option.directory) check(CLI::ExistingDirectory);
  if (!option.default_text.empty()) bound->default_str(option.default_text);
  if (!option.environment.empty()) bound->envname(option.environment);
  if (!option.needs.empty()) bound->needs(option.needs);
  for (const std::string& other : option.excludes) bound->excludes(other);
}

// `subcommand` must outlive `app`.
void bind_subcommand(CLI::App& app, const Subcommand& subcommand) {
  app.fallthrough();  // The global options are also accepted after a subcommand.
  if (!subcommand.subcommands.empty()) app.require_subcommand(1);
  for (const Option& option : subcommand.options) bind_option(app, option);
  for (const Subcommand& member : subcommand.subcommands) {
    CLI::App* child = app.add_subcommand(member.name(), std::string(member.info.help));
    child->footer("Also: --socket, --output, --types; see agentctl --help.\nExample:\n  " +
                  std::string(member.info.example));
    bind_subcommand(*child, member);
  }
}

struct Parser {
  Parser() {
    app.footer(program_footer);
    bind_subcommand(app, table);
  }

  const std::shared_ptr<GlobalOptions> globals = std::make_shared<GlobalOptions>();
  const Subcommand table = make_table(globals);
  CLI::App app{program_summary, "agentctl"};
};

void report_unknown_subcommand(Terminal& terminal, const Subcommand& table,
                               const std::string& word) {
  // The first of several equally near names is suggested: "help", then in alphabetical order.
  std::vector<std::string> known = {"help"};
  for (const Subcommand& member : table.subcommands) known.push_back(member.name());
  std::sort(known.begin() + 1, known.end());
  const auto near = manifests::nearest(word, known);
  terminal.err << "agentctl: unknown verb '" << word << "'"
               << (near ? "; did you mean '" + *near + "'?" : "; see: agentctl --help") << "\n";
}

int run_subcommand(Context& context, const std::function<int(Context&)>& function) {
  try {
    return function(context);
  } catch (const Refusal& refusal) {
    return fail(context, refusal);
  } catch (const Declined&) {
    context.err << "nothing was changed\n";
    return exit_failed;
  }
}

void report_usage_error(Terminal& terminal, const Parser& parser, const CLI::ParseError& error,
                        const std::vector<std::string>& words) {
  const auto parsed = parser.app.get_subcommands();
  // CLI11 would call an unknown subcommand an unexpected argument.
  for (std::size_t i = 0; parsed.empty() && i < words.size(); ++i) {
    const Option* option = parser.table.find_option(words[i]);
    if (option != nullptr && !option->value_name.empty()) {
      ++i;
    } else if (!words[i].empty() && !words[i].starts_with('-')) {
      report_unknown_subcommand(terminal, parser.table, words[i]);
      return;
    }
  }
  terminal.err << "agentctl: " << error.what() << "\nsee: agentctl "
               << (parsed.empty() ? "" : parsed.front()->get_name() + " ") << "--help\n";
}

}  // namespace

Subcommand command_table() { return make_table(std::make_shared<GlobalOptions>()); }

std::variant<std::function<int()>, int> parse_command_line(int argc, const char* const* argv,
                                                           Terminal& terminal) {
  const std::vector<std::string> words(argv + std::min(argc, 1), argv + argc);
  Context context{terminal};
  // The shell asks for completions with an unfinished command line, which would not parse.
  if (!words.empty() && words.front() == "complete") {
    context.socket = default_socket;
    print_completions(context, command_table(), {words.begin() + 1, words.end()});
    return exit_done;
  }
  Parser parser;
  try {
    parser.app.parse(argc, argv);
  } catch (const CLI::Success& help) {
    return parser.app.exit(help, terminal.out, terminal.err);
  } catch (const CLI::ParseError& error) {
    report_usage_error(terminal, parser, error, words);
    return exit_usage;
  }
  const Subcommand* selected = &parser.table;
  for (const CLI::App* app = &parser.app; !selected->subcommands.empty();) {
    app = app->get_subcommands().front();
    selected = selected->find_subcommand(app->get_name());
  }
  const SubcommandInfo& info = selected->info;
  context.subcommand = info.failure_name.empty() ? info.name : info.failure_name;
  context.socket = parser.globals->socket;
  context.output = output_named(parser.globals->output);
  context.types = parser.globals->types;
  if (context.output == Output::dot && !info.accepts_dot) {
    terminal.err << "agentctl: --output dot is for graph alone; accepted: table, json, yaml\n";
    return exit_usage;
  }
  return
      [context, function = selected->run]() mutable { return run_subcommand(context, function); };
}

int run(int argc, const char* const* argv, Terminal& terminal) {
  const auto parsed = parse_command_line(argc, argv, terminal);
  if (const int* code = std::get_if<int>(&parsed)) return *code;
  return std::get<std::function<int()>>(parsed)();
}

int print_help(Terminal& terminal, const std::vector<std::string>& words) {
  const Parser parser;
  if (!words.empty() && parser.table.find_subcommand(words.front()) == nullptr) {
    report_unknown_subcommand(terminal, parser.table, words.front());
    return exit_usage;
  }
  const CLI::App* app = &parser.app;
  std::string parents;
  for (const std::string& word : words) {
    const auto found =
        app->get_subcommands([&](const CLI::App* member) { return member->get_name() == word; });
    if (found.empty()) break;  // The help of the group lists its members.
    parents += (parents.empty() ? "" : " ") + app->get_name();
    app = found.front();
  }
  terminal.out << app->help(parents);
  return exit_done;
}

}  // namespace cierzo::ctl
