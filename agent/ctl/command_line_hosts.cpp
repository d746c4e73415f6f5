// The verbs about hosts and the site that they make.
#include <climits>
#include <map>

#include "agent/ctl/command_line_parts.hpp"

namespace cierzo::ctl {
namespace {

// Of a machine that is to be a host of a site.
void add_setup(CLI::App* verb, Setup& setup) {
  verb->add_option("--name", setup.name, "of this host; its host name unless given")
      ->type_name("NAME");
  verb->add_option("--address", setup.address,
                   "where other hosts reach this one; found out unless given")
      ->type_name("ADDRESS[:PORT]");
  verb->add_option("--bridge", setup.bridge, "of this host, for guests")->type_name("BRIDGE");
  verb->add_option("--config", setup.config, "the file to make")
      ->type_name("FILE")
      ->capture_default_str();
  verb->add_option("--key-file", setup.key_file, "this host's secret key; made where there is none")
      ->type_name("FILE")
      ->capture_default_str();
  verb->add_flag("--no-start", setup.no_start, "do not start the guard and the agent");
}

// agentctl host invite, agentctl host join
void add_joining_verbs(CLI::App& host, Options& options) {
  CLI::App* made = add(host, "invite", "print a token with which one machine can join the site",
                       "agentctl host invite node2 --for 15m");
  made->add_option("NAME", options.host.name, "that the machine must have")->type_name("");
  CLI::AsNumberWithUnit unit(std::map<std::string, int>{{"s", 1}, {"m", 60}, {"h", 3600}});
  made->add_option("--for", options.valid_seconds, "how long it is good for, with s, m or h")
      ->transform(unit.description(""))
      ->check(CLI::Range(1, 7 * 24 * 3600).description(""))
      ->type_name("TIME")
      ->default_str("1h");

  made->add_flag("--revoke", options.revoke,
                 "take back tokens that no machine has used; with NAME only those for it");

  made = add(host, "join", "as root, on a new machine: make it a host of the site of the token",
             "agentctl host join\n  ssh node1 agentctl host invite | agentctl host join -");
  made->add_option("TOKEN", options.token,
                   "what agentctl host invite has printed; -: on standard input; none: it is asked "
                   "for. As an argument every user of the machine can read it")
      ->type_name("");
  add_setup(made, options.setup);
}

}  // namespace

CLI::App* add(CLI::App& app, const std::string& name, const std::string& help,
              const std::string& example) {
  CLI::App* verb = app.add_subcommand(name, help);
  verb->footer("Also: --socket, --output, --types; see agentctl --help.\nExample:\n  " + example);
  verb->fallthrough();  // --socket and --output are understood behind the verb too.
  return verb;
}

static void add_timeout(CLI::App* verb, int& seconds) {
  CLI::AsNumberWithUnit unit(std::map<std::string, int>{{"s", 1}, {"m", 60}, {"h", 3600}});
  verb->add_option("--timeout", seconds, "how long to wait, with s, m or h; 0: for ever")
      ->transform(unit.description(""))
      ->check(CLI::Range(0, INT_MAX).description(""))
      ->type_name("TIME")
      ->default_str("10m");
}

void add_waiting(CLI::App* verb, Options& options, int& seconds) {
  verb->add_flag("--no-wait", options.no_wait, "return as soon as it is stored");
  add_timeout(verb, seconds);
}

// agentctl host add|set|replace|remove NAME
void add_host_verb(CLI::App& app, Options& options) {
  api::HostChange& change = options.host;
  CLI::App* verb = add(app, "host", "add, change, replace or remove a host of the site",
                       "agentctl host add node4 --id 4 --address 10.77.0.14 --key 'KEY'");
  verb->require_subcommand(1);
  const auto action = [&](const std::string& name, const std::string& help,
                          const std::string& example) {
    CLI::App* made = add(*verb, name, help, "agentctl host " + example);
    made->add_option("NAME", change.name, "of the host")->type_name("")->required();
    made->callback([&change, name] { change.action = name; });
    return made;
  };
  const auto word = [](CLI::App* made, const char* option, std::string& value, const char* help,
                       const char* type) {
    return made->add_option(option, value, help)->type_name(type);
  };
  const auto taken_out = [&](CLI::App* made) {
    made->add_flag("--force", change.force,
                   "the host is lost and powered off permanently; stateful VMs still wait for "
                   "their disks until `disk abandon`");
    made->add_flag("--yes", options.yes, "do not ask");
  };
  CLI::App* made = action(
      "add",
      "let a new host in: then start its agent, and give it a vote by: host set NAME --voter yes",
      "add node4 --id 4 --address 10.77.0.14 --key 'KEY'");
  made->add_option("--id", change.id, "its number")->type_name("N")->required();
  word(made, "--address", change.address, "where its agent listens", "ADDRESS")->required();
  word(made, "--key", change.key, "its public key", "KEY")->required();

  made = action("set", "change whether a host votes, or its address", "set node4 --voter yes");
  word(made, "--voter", change.voter, "yes or no", "YES-OR-NO")
      ->check(CLI::IsMember({"yes", "no"}).description(""));
  CLI::Option* witness =
      made->add_flag("--witness", change.witness, "it votes and runs no VMs; must have none");
  made->add_flag("--force", change.force, "it has no hypervisor, which could say so")
      ->needs(witness);
  word(made, "--address", change.address, "where its agent listens", "ADDRESS");

  made = action("replace", "put a new machine in the place of a host, under its number and name",
                "replace node2 --key 'KEY'");
  word(made, "--key", change.key, "the public key of the new machine", "KEY")->required();
  word(made, "--address", change.address, "where its agent listens", "ADDRESS");
  taken_out(made);

  made = action("remove", "take a host out of the site: one that runs nothing, or is lost",
                "remove node4");
  taken_out(made);
  add_joining_verbs(*verb, options);
}

// agentctl site init, agentctl site recover
void add_site_verb(CLI::App& app, Options& options) {
  CLI::App* verb = add(app, "site", "make a site, or make it anew where its voters are lost",
                       "agentctl site init");
  verb->require_subcommand(1);
  CLI::App* init = add(*verb, "init", "as root: make a site of this host, which others then join",
                       "agentctl site init --bridge br0 --network 10.77.0.0/16");
  add_setup(init, options.setup);
  init->add_option("--network", options.setup.network, "of the guests on that bridge")
      ->type_name("CIDR");
  init->add_option("--gateway", options.setup.gateway, "of the guests")->type_name("ADDRESS");
  init->add_option("--timing", options.setup.timing,
                   "fast, for a quiet network: replaces a lost host's VMs sooner; or default")
      ->type_name("PROFILE")
      ->check(CLI::IsMember({"default", "fast"}).description(""));
  CLI::App* timing =
      add(*verb, "timing", "show how long is waited for whom, or change it while the site runs",
          "agentctl site timing\n"
          "  agentctl site timing permit=4s lease=1s\n"
          "  agentctl site timing profile=fast");
  timing->add_option("KEY=VALUE", options.settings, "as in timing: of agentd.yaml")->type_name("");
  CLI::App* made = add(*verb, "recover",
                       "as root, on a voter that has its state, where no majority is left: it "
                       "votes alone from then on. Not while the others may come back, not where "
                       "somebody still leads, not on two hosts, not where a newer host was added: "
                       "then VMs run twice",
                       "agentctl site recover --lost node2 --lost node3 --dry-run\n"
                       "  agentctl site recover --lost node2 --lost node3\n"
                       "  agentctl site recover --address node2=192.0.2.12");
  made->add_option("--lost", options.recover.lost,
                   "a host that is gone for good, or has lost its state")
      ->type_name("HOST")
      ->allow_extra_args(false);
  made->add_option("--address", options.recover.addresses, "where a host really is")
      ->type_name("HOST=ADDRESS")
      ->allow_extra_args(false);
  made->add_flag("--dry-run", options.dry_run,
                 "say what is kept, and what becomes of every host; change nothing");
  made->add_flag("--yes", options.yes, "do not ask");
}

void add_upkeep_verbs(CLI::App& app, Options& options, int& seconds) {
  const auto host = [](CLI::App* verb, std::string& name, const char* help) {
    return verb->add_option("HOST", name, help)->type_name("");
  };
  CLI::App* verb = add(app, "drain", "move away what runs on a host, until it can be switched off",
                       "agentctl drain node2");
  host(verb, options.drain.host, "its name")->required();
  verb->add_flag("--keep-disks", options.drain.keep_disks,
                 "leave VMs there that would lose their disks by it");
  verb->add_flag("--dry-run", options.dry_run, "say what becomes of each VM, and change nothing");
  verb->add_flag("--yes", options.yes, "do not ask");
  add_waiting(verb, options, seconds);

  verb = add(app, "undrain", "let a drained host take VMs again", "agentctl undrain node2");
  host(verb, options.drain.host, "its name")->required();

  verb = add(app, "rebalance", "move VMs to where they are better off, one at a time",
             "agentctl rebalance --dry-run\n  agentctl rebalance");
  verb->add_flag("--dry-run", options.dry_run, "say which would move, and why; change nothing");
  verb->add_flag("--yes", options.yes, "do not ask");
  add_timeout(verb, seconds);

  verb = add(app, "maintenance", "watch a host, or the whole site, and do nothing there",
             "agentctl maintenance on node2 --for 2h\n  agentctl maintenance off node2");
  verb->add_option("on|off", options.to, "begin or end it")
      ->type_name("")
      ->required()
      ->check(CLI::IsMember({"on", "off"}).description(""));
  host(verb, options.maintenance.host, "its name; none: the whole site");
  CLI::AsNumberWithUnit unit(
      std::map<std::string, std::uint64_t>{{"s", 1}, {"m", 60}, {"h", 3600}, {"d", 86400}});
  verb->add_option("--for", options.maintenance.seconds, "then it ends, with s, m, h or d")
      ->transform(unit.description(""))
      ->type_name("TIME");

  verb = add(app, "leader", "choose who leads", "agentctl leader handover node3");
  verb->require_subcommand(1);
  verb = add(*verb, "handover", "have another host lead", "agentctl leader handover node3");
  host(verb, options.hand_over.host, "its name; none: the leader chooses");
}

}  // namespace cierzo::ctl
