#include "agent/ctl/command_line.hpp"

#include <climits>
#include <map>
#include <ostream>
#include <sstream>

#include "agent/ctl/command_line_parts.hpp"
#include "agent/ctl/command_table.hpp"
#include "manifests/nearest.hpp"

namespace cierzo::ctl {
namespace {

using Verb = int (*)(const Options&, Terminal&);

const std::map<std::string, Verb> verbs = {
    {"apply", apply},
    {"plan", plan},
    {"validate", validate},
    {"status", status},
    {"hosts", hosts},
    {"stop", stop},
    {"start", start},
    {"delete", remove},
    {"events", events},
    {"types", types},
    {"keygen", keygen},
    {"convert", convert},
    {"version", version},
    {"confirm-lost", confirm_lost},
    {"host", host},
    {"site", site},
    {"scale", scale},
    {"reset", reset},
    {"outputs", outputs},
    {"images", images},
    {"history", history},
    {"rollback", rollback},
    {"backup", backup},
    {"restore", restore},
    {"site init", cluster_init},
    {"host invite", host_invite},
    {"drain", drain},
    {"undrain", undrain},
    {"leader", leader},
    {"maintenance", maintenance},
    {"rebalance", rebalance},
    {"host join", host_join},
    {"describe", describe},
    {"graph", graph},
    {"logs", logs},
    {"exec", exec},
    {"console", console},
    {"site timing", cluster_timing},
    {"disk list", disk_list},
    {"disk restore", disk_restore},
    {"disk purge", disk_purge},
    {"disk abandon", disk_abandon},
};

constexpr const char* program_summary =
    "agentctl: control a Cierzo site through the agent of this host";
constexpr const char* examples = R"(Examples:
  agentctl site init
  agentctl apply web.yaml
  agentctl status
  agentctl status myweb --output json
  agentctl events --follow
  agentctl stop myweb && agentctl delete --yes myweb

Exit codes: 0 done, 1 usage, 2 refused or failed, 3 agent unreachable,
4 no leader now (try again).
FILE is a manifest (.pp, .yaml), a folder of them, or - for standard input;
several are one apply, which is stored as a whole or not at all.)";

CLI::Option* add_files(CLI::App* verb, Options& options, bool required) {
  CLI::Option* files =
      verb->add_option("FILE", options.files, "manifests, folders, or -")->type_name("");
  if (required) files->required();
  return files;
}

void add_name(CLI::App* verb, Options& options, const std::string& help, bool required) {
  CLI::Option* name = verb->add_option("NAME", options.name, help)->type_name("");
  if (required) name->required();
}

void add_new_disks(CLI::App* verb, Options& options) {
  verb->add_flag("--new-disks", options.new_disks,
                 "let stateful VMs restart on new, empty disks; the old disks are retained");
}

// Going back: to what a resource was, to what a site was.
void add_going_back_verbs(CLI::App& app, Options& options, int& seconds) {
  CLI::App* verb =
      add(app, "history", "show who changed a resource, when and how", "agentctl history myweb");
  add_name(verb, options, "of the resource", true);

  verb = add(app, "rollback", "have a resource as it was before its last change, or earlier",
             "agentctl rollback myweb --to 3");
  add_name(verb, options, "of the resource", true);
  verb->add_option("--to", options.revision, "a revision, as history shows them")
      ->check(CLI::PositiveNumber.description(""))
      ->type_name("N");
  verb->add_flag("--yes", options.yes, "do not ask");
  add_new_disks(verb, options);
  add_waiting(verb, options, seconds);

  verb = add(app, "backup", "as root: save all that is declared, secrets included, in a file",
             "agentctl backup /root/site.backup");
  verb->add_option("FILE", options.name, "of mode 0600; without it standard output")->type_name("");

  verb = add(app, "restore", "declare again what a backup has; other resources stay",
             "agentctl restore /root/site.backup");
  verb->add_option("FILE", options.name, "made by backup, or -")->type_name("")->required();
  verb->add_flag("--yes", options.yes, "do not ask");
  add_new_disks(verb, options);
  add_waiting(verb, options, seconds);
}

// What is changed of a resource while it runs, beside its manifest.
void add_tuning_verbs(CLI::App& app, Options& options, int& seconds) {
  CLI::App* verb = add(app, "scale", "change how many instances a role has, while it runs",
                       "agentctl scale myweb server=4");
  add_name(verb, options, "of the resource", true);
  verb->add_option("ROLE=N", options.counts, "roles, and how many of their addresses are in use")
      ->type_name("")
      ->required();
  verb->add_flag("--yes", options.yes, "do not ask");
  add_waiting(verb, options, seconds);

  verb = add(app, "reset", "try again what has failed: closes its breakers, ends its waiting",
             "agentctl reset myweb/myweb-server-1");
  add_name(verb, options, "of the resource; /INSTANCE behind it: of one instance alone", true);
}

void add_instance(CLI::App* verb, Options& options) {
  verb->add_option("INSTANCE", options.name, "as agentctl status names it")
      ->type_name("")
      ->required();
}

// Looking into one thing, wherever it is.
void add_looking_verbs(CLI::App& app, Options& options) {
  CLI::App* verb = add(app, "describe",
                       "show all that is known of a resource, an instance or a host, and the last "
                       "events about it",
                       "agentctl describe myweb-server-1");
  add_name(verb, options, "of a resource, an instance or a host", true);

  verb = add(app, "graph", "draw a resource: its roles in order, its instances and how they are",
             "agentctl graph myweb --output dot | dot -Tsvg >myweb.svg");
  add_name(verb, options, "of the resource", true);

  verb = add(app, "logs", "show what a machine wrote on its console, and its scripts in the guest",
             "agentctl logs myweb-server-1 --role server --follow");
  add_instance(verb, options);
  verb->add_flag("--follow", options.follow, "go on until interrupted");
  verb->add_option("--role", options.role, "only of its scripts")->type_name("ROLE");
  verb->add_option("--tail", options.lines, "the last so many lines of each; as it stands: 40")
      ->type_name("N");

  verb = add(app, "exec", "run a command in a guest, as root; ends with its exit code",
             "agentctl exec myweb-server-1 -- systemctl status apache2");
  add_instance(verb, options);
  verb->add_option("CMD", options.command, "the program and its arguments, behind --")
      ->type_name("")
      ->required();
  verb->add_option_function<int>(
          "--timeout", [&options](int limit) { options.limit = std::chrono::seconds(limit); },
          "after which it is ended, up to 10m; as it stands: 60s")
      ->transform(
          CLI::AsNumberWithUnit(std::map<std::string, int>{{"s", 1}, {"m", 60}}).description(""))
      ->check(CLI::Range(1, 600).description(""))
      ->type_name("TIME");
  verb->add_flag("--stdin", options.input, "pass on the standard input, up to 100 KiB");

  verb = add(app, "console", "type on the serial console of a machine; Ctrl-] ends it",
             "agentctl console myweb-server-1");
  add_instance(verb, options);
  verb->add_flag("--take", options.take, "whoever has it now loses it");
}

void add_verbs(CLI::App& app, Options& options, int& seconds) {
  CLI::App* verb = add(app, "apply", "make the site as the manifests say, and wait until it is",
                       "agentctl apply --timeout 5m web.yaml");
  add_files(verb, options, false);
  verb->add_flag("--dry-run", options.dry_run, "print what would be done, and do nothing");
  verb->add_option("--plan", options.plan_file,
                   "do what plan --out has kept there, or nothing where that has changed since")
      ->type_name("FILE")
      ->excludes("FILE")
      ->excludes("--dry-run");
  verb->add_flag("--yes", options.yes, "do not ask on a terminal");
  add_new_disks(verb, options);
  add_waiting(verb, options, seconds);
  verb->callback([&options] {
    if (options.files.empty() && options.plan_file.empty()) throw CLI::RequiredError("FILE");
  });

  verb = add(app, "plan", "print what apply would do; without files what is being done now",
             "agentctl plan web.yaml");
  CLI::Option* files = add_files(verb, options, false);
  verb->add_option("--out", options.out_file,
                   "keep it in a file (mode 0600), to be done by: apply --plan FILE")
      ->type_name("FILE")
      ->needs(files);
  add_new_disks(verb, options);

  verb = add(app, "validate", "check manifests; needs no agent", "agentctl validate web.pp");
  add_files(verb, options, true);

  verb = add(app, "status", "show resources, their instances, and who leads",
             "agentctl status myweb --output json");
  add_name(verb, options, "of one resource", false);
  verb->add_flag("--watch", options.watch, "go on until interrupted, with progress");

  add(app, "hosts", "show the hosts of the site", "agentctl hosts");

  add(app, "images", "show which host has which image, and what is copied", "agentctl images");

  add_host_verb(app, options);
  add_upkeep_verbs(app, options, seconds);
  add_disk_commands(app, options, seconds);
  add_site_verb(app, options);

  verb = add(app, "stop", "stop a resource; its disks stay", "agentctl stop myweb");
  add_name(verb, options, "of the resource", true);
  add_waiting(verb, options, seconds);

  verb = add(app, "start", "start a stopped resource", "agentctl start myweb");
  add_name(verb, options, "of the resource", true);
  add_waiting(verb, options, seconds);

  add_tuning_verbs(app, options, seconds);
  add_going_back_verbs(app, options, seconds);

  verb = add(app, "outputs", "show what the roles of a resource have said about themselves",
             "agentctl outputs myweb");
  add_name(verb, options, "of the resource", true);

  verb = add(app, "delete", "stop a resource, remove its disks and forget it",
             "agentctl delete --yes myweb");
  add_name(verb, options, "of the resource", true);
  verb->add_flag("--yes", options.yes, "do not ask");
  add_waiting(verb, options, seconds);

  verb = add(app, "confirm-lost",
             "say that hosts are really down: all that they ran is started elsewhere",
             "agentctl confirm-lost node2 node3");
  verb->add_option("HOST", options.hosts, "names of hosts")->type_name("")->required();
  verb->add_flag("--yes", options.yes, "do not ask");

  add_looking_verbs(app, options);

  verb =
      add(app, "events", "show what happened, oldest first", "agentctl events --since 10m myweb");
  add_name(verb, options, "of a resource, an instance or a host", false);
  verb->add_option("--since", options.since, "later than 10m ago, or than 2024-05-01T10:00")
      ->type_name("TIME");
  verb->add_option("--tail", options.lines, "the last so many")->type_name("N");
  verb->add_flag("--follow", options.follow, "go on until interrupted");
  verb->add_option("--after", options.after, "only those with a higher sequence number");

  add(app, "types", "show the types that the site knows; without an agent those of this machine",
      "agentctl types");

  verb = add(app, "keygen", "make a host's key pair; prints the public key",
             "agentctl keygen /etc/cierzo/secret.key");
  verb->add_option("FILE", options.name, "for the secret key")
      ->default_str("/etc/cierzo/secret.key");
  verb->add_flag("--force", options.force, "replace an existing key: the host becomes another one");

  verb = add(app, "convert", "print a manifest in the other syntax",
             "agentctl convert web.pp --to yaml");
  verb->add_option("FILE", options.files, "a manifest, or -")->required()->expected(1);
  verb->add_option("--to", options.to, "puppet or yaml; as it stands: the other one")
      ->check(CLI::IsMember({"puppet", "yaml"}).description(""))
      ->type_name("SYNTAX");

  add(app, "version", "show the versions of agentctl and of the agent", "agentctl version");

  verb = add(app, "help", "explain a verb", "agentctl help apply");
  verb->add_option("VERB", options.words, "what to explain, as 'apply' or 'host join'")
      ->type_name("");
}

void define(CLI::App& app, Options& options, int& seconds, std::string& output) {
  app.footer(examples);
  app.require_subcommand(1);
  app.fallthrough();
  app.add_option("--socket", options.socket, "the agent's control socket")
      ->type_name("PATH")
      ->envname("CIERZO_SOCKET")
      ->capture_default_str();
  app.add_option("--output", output, "table, json or yaml")
      ->check(CLI::IsMember({"table", "json", "yaml", "dot"}).description(""))
      ->type_name("FORMAT")
      ->capture_default_str();
  app.add_option("--types", options.types, "folder of further types; for apply, plan, validate")
      ->check(CLI::ExistingDirectory.description(""))
      ->type_name("DIR")
      ->allow_extra_args(false);
  app.set_version_flag("--version", std::string("agentctl ") + CIERZO_VERSION,
                       "print the version of agentctl");
  add_verbs(app, options, seconds);
}

// ---- The table as data (command_table.hpp)

// What only this validator knows, and says where it refuses: "x not in {yes,no}".
std::vector<std::string> accepted(CLI::Option& option) {
  std::vector<std::string> values;
  try {
    const std::string said = (*option.get_validator(0))(std::string("?"));
    const std::size_t begin = said.find("? not in {");
    if (begin != 0 || !said.ends_with("}")) return values;
    std::istringstream list(said.substr(10, said.size() - 11));
    for (std::string value; std::getline(list, value, ',');) values.push_back(value);
  } catch (const CLI::Error&) {  // It has none, or another.
  }
  return values;
}

// By the words of the table: HOST, FILE, or the NAME of something.
Kind kind_of(const std::string& value, const std::string& help) {
  const auto says = [&help](const char* word) { return help.find(word) != std::string::npos; };
  if (value == "FILE" || value == "DIR" || value == "PATH") return Kind::file;
  if (value == "INSTANCE") return Kind::instance;
  if (value == "HOST" || (value == "NAME" && help == "of the host")) return Kind::host;
  return value == "NAME" && says("resource") ? Kind::resource : Kind::text;
}

SubcommandHelp read_table(CLI::App& app) {
  SubcommandHelp verb{app.get_name(), app.get_description(), app.get_footer(), {}, {}};
  for (CLI::Option* known : app.get_options()) {
    CLI::Option& option = *known;
    OptionHelp made;
    for (const std::string& name : option.get_snames()) made.names.push_back("-" + name);
    for (const std::string& name : option.get_lnames()) made.names.push_back("--" + name);
    const bool takes = option.get_positional() || option.get_items_expected_max() > 0;
    if (takes)
      made.value = option.get_positional() ? option.get_name(true) : option.get_type_name();
    made.help = option.get_description();
    made.fallback = option.get_default_str();
    made.accepted = accepted(option);
    made.kind = kind_of(made.value, made.help);
    made.required = option.get_required();
    made.repeated = option.get_items_expected_max() > 1;
    verb.options.push_back(std::move(made));
  }
  for (CLI::App* below : app.get_subcommands([](CLI::App*) { return true; })) {
    verb.verbs.push_back(read_table(*below));
  }
  return verb;
}

void refuse_verb(const std::string& word, Terminal& t) {
  std::vector<std::string> known = {"help"};
  for (const auto& [name, verb] : verbs) {
    known.push_back(name.substr(0, name.find(' ')));
  }
  const auto near = manifests::nearest(word, known);
  t.err << "agentctl: unknown verb '" << word << "'"
        << (near ? "; did you mean '" + *near + "'?" : "; see: agentctl --help") << "\n";
}

// agentctl help VERB, also one below another: agentctl help host join
int explain(const CLI::App& app, const std::vector<std::string>& words, Terminal& t) {
  const CLI::App* at = &app;
  std::string above;
  for (const std::string& word : words) {
    const auto found =
        at->get_subcommands([&](const CLI::App* verb) { return verb->get_name() == word; });
    if (found.empty() && at == &app) {
      refuse_verb(word, t);
      return exit_usage;
    }
    if (found.empty()) break;  // Its own page names what there is.
    above += (above.empty() ? "" : " ") + at->get_name();
    at = found.front();
  }
  t.out << at->help(above);
  return exit_done;
}

// CLI11 calls a verb that it does not know an unexpected argument.
bool explain_unknown_verb(const CLI::App& app, int argc, const char* const* argv, Terminal& t) {
  if (!app.get_subcommands().empty()) return false;
  for (int i = 1; i < argc; ++i) {
    const std::string word = argv[i];
    const bool takes_value = word == "--socket" || word == "--output" || word == "--types";
    if (takes_value) ++i;
    if (word.empty() || word[0] == '-') continue;
    refuse_verb(word, t);
    return true;
  }
  return false;
}

}  // namespace

std::optional<int> read_words(int argc, const char* const* argv, Options& options,
                              Terminal& terminal) {
  options.socket = "/run/cierzo/agent.sock";
  // What the shell's completion asks, with words that are no command yet.
  if (argc > 1 && std::string_view(argv[1]) == "complete") {
    options.words.assign(argv + 2, argv + argc);
    return complete_words(options, terminal);
  }
  int seconds = 600;
  std::string output = "table";

  CLI::App app(program_summary, "agentctl");
  define(app, options, seconds, output);
  try {
    app.parse(argc, argv);
  } catch (const CLI::Success& help) {
    return app.exit(help, terminal.out, terminal.err);
  } catch (const CLI::ParseError& error) {
    if (!explain_unknown_verb(app, argc, argv, terminal)) {
      const auto parsed = app.get_subcommands();
      terminal.err << "agentctl: " << error.what() << "\nsee: agentctl "
                   << (parsed.empty() ? "" : parsed.front()->get_name() + " ") << "--help\n";
    }
    return exit_usage;
  }
  options.verb = app.get_subcommands().front()->get_name();
  if (options.verb == "help" && !options.words.empty())
    return explain(app, options.words, terminal);
  if (options.verb == "help") {
    app.clear();  // with a verb parsed, it would explain that one
    terminal.out << app.help();
    return exit_done;
  }
  // Verbs below a verb are functions of their own where they are listed so: "host join".
  const auto below = app.get_subcommands().front()->get_subcommands();
  const std::string whole = options.verb + (below.empty() ? "" : " " + below.front()->get_name());
  if (verbs.contains(whole)) options.verb = whole;
  options.timeout = std::chrono::seconds(seconds);
  options.dot = output == "dot";
  if (options.dot && options.verb != "graph") {
    terminal.err << "agentctl: --output dot is for graph alone; accepted: table, json, yaml\n";
    return exit_usage;
  }
  options.output = output == "json"   ? Output::json
                   : output == "yaml" ? Output::yaml
                                      : Output::table;
  return std::nullopt;
}

int run(int argc, const char* const* argv, Terminal& terminal) {
  Options options;
  const auto ended = read_words(argc, argv, options, terminal);
  return ended ? *ended : verbs.at(options.verb)(options, terminal);
}

SubcommandHelp command_table() {
  Options options;
  int seconds = 0;
  std::string output = "table";
  CLI::App app(program_summary, "agentctl");
  define(app, options, seconds, output);
  return read_table(app);
}

}  // namespace cierzo::ctl
