// agentctl: what the command line said, where words go, and the verbs. Every verb is a function in
// a file of its own, from Options to an exit code; it prints through Terminal and throws nothing.
//
// Rules for what is printed: a message says the thing, the state and the next step; a failure
// begins `VERB failed: `; stdout has the answer (with --output json: one object, or for events one
// per line), stderr all the rest; nothing is asked where nobody can answer.
#pragma once

#include <chrono>
#include <cstdint>
#include <iosfwd>
#include <optional>
#include <string>
#include <vector>

#include "agent/proto/views.hpp"

namespace cierzo::ctl {

enum Exit : int {
  exit_done = 0,
  exit_usage = 1,
  exit_failed = 2,       // Refused, failed, or not reached in time.
  exit_unreachable = 3,  // No agent behind the socket.
  exit_no_leader = 4,    // Try again later; also where a local view was shown.
  // Of exec, whose others are its command's. As of timeout, env and the like.
  exit_timed_out = 124,
  exit_not_run = 125,
};

enum class Output { table, json, yaml };

// What `site init` and `host join` make of this machine. Empty: found out.
struct Setup {
  std::string config = "/etc/cierzo/agentd.yaml", key_file = "/etc/cierzo/secret.key";
  std::string name, address, bridge, network, gateway;
  std::string timing;  // site init: default or fast
  bool no_start = false;
};

// The whole command line, checked. Each verb looks at what concerns it.
struct Options {
  std::string verb;
  std::string socket;
  Output output = Output::table;
  std::vector<std::string> types;  // --types: folders of type folders, after the built-in ones.

  std::vector<std::string> files;  // apply, plan, validate, convert; "-" is stdin
  std::string name;                // Of a resource; of keygen, backup and restore the file
  std::vector<std::string> hosts;  // confirm-lost
  bool dry_run = false, no_wait = false, yes = false, force = false, follow = false;
  std::uint64_t after = 0;
  std::chrono::seconds timeout{};  // Of waiting; 0: for ever.
  api::HostChange host;            // host: what to change
  api::RecoverRequest recover;     // site recover
  api::DrainRequest drain;         // drain, undrain
  api::DiskRequest disk;           // disk
  bool all = false;                // disk purge
  api::MaintenanceRequest maintenance;
  api::HandOverRequest hand_over;     // leader handover
  std::vector<std::string> counts;    // scale: ROLE=N
  std::vector<std::string> settings;  // site timing: KEY=VALUE
  std::string out_file;               // plan: where it is kept
  std::string plan_file;              // apply: what was kept there, instead of `files`
  bool new_disks = false;          // apply, plan, rollback, restore: api::ApplyRequest::new_disks
  std::uint32_t revision = 0;      // rollback; 0: the one before
  Setup setup;                     // site init, host join
  std::string token;               // host join: the token; "-": on stdin; empty: asked for
  int valid_seconds = 3600;        // host invite
  bool revoke = false;             // host invite
  std::vector<std::string> words;  // complete
  std::string to;                  // convert: puppet or yaml; empty: the other one

  // Looking.
  bool watch = false;                // status
  bool dot = false;                  // graph --output dot
  std::string since;                 // events
  std::optional<std::size_t> lines;  // events, logs: the last so many
  std::string role;                  // logs
  std::vector<std::string> command;  // exec
  std::chrono::seconds limit{60};    // Of it.
  bool input = false;                // exec: passes on its standard input
  bool take = false;                 // console: whoever has it loses it
};

struct Terminal {
  std::istream& in;
  std::ostream& out;
  std::ostream& err;
  bool asks = false;                     // Both ends are a terminal: a question finds somebody.
  bool live = false;                     // stdout is a terminal: a line may be overwritten.
  bool colour = false;                   // stdout is a terminal, and NO_COLOR is not set.
  std::chrono::milliseconds poll{500};   // Between two looks while waiting.
  std::size_t columns = 0, rows = 0;     // Of the terminal behind stdout; 0: there is none.
  void (*measure)(Terminal&) = nullptr;  // Sets these anew. May be null.
};

int apply(const Options& options, Terminal& terminal);
int plan(const Options& options, Terminal& terminal);
int validate(const Options& options, Terminal& terminal);
int status(const Options& options, Terminal& terminal);
int hosts(const Options& options, Terminal& terminal);
int host(const Options& options, Terminal& terminal);
int site(const Options& options, Terminal& terminal);
int drain(const Options& options, Terminal& terminal);
int undrain(const Options& options, Terminal& terminal);
int rebalance(const Options& options, Terminal& terminal);
int maintenance(const Options& options, Terminal& terminal);
int leader(const Options& options, Terminal& terminal);
int cluster_init(const Options& options, Terminal& terminal);
int cluster_timing(const Options& options, Terminal& terminal);
int host_invite(const Options& options, Terminal& terminal);
int host_join(const Options& options, Terminal& terminal);
int stop(const Options& options, Terminal& terminal);
int start(const Options& options, Terminal& terminal);
int scale(const Options& options, Terminal& terminal);
int reset(const Options& options, Terminal& terminal);
int outputs(const Options& options, Terminal& terminal);
int images(const Options& options, Terminal& terminal);
int disk_list(const Options& options, Terminal& terminal);
int disk_restore(const Options& options, Terminal& terminal);
int disk_purge(const Options& options, Terminal& terminal);
int disk_abandon(const Options& options, Terminal& terminal);
int history(const Options& options, Terminal& terminal);
int rollback(const Options& options, Terminal& terminal);
int backup(const Options& options, Terminal& terminal);
int restore(const Options& options, Terminal& terminal);
int remove(const Options& options, Terminal& terminal);  // delete
int confirm_lost(const Options& options, Terminal& terminal);
int events(const Options& options, Terminal& terminal);
int describe(const Options& options, Terminal& terminal);
int graph(const Options& options, Terminal& terminal);
int logs(const Options& options, Terminal& terminal);
int exec(const Options& options, Terminal& terminal);
int console(const Options& options, Terminal& terminal);
int types(const Options& options, Terminal& terminal);
int keygen(const Options& options, Terminal& terminal);
int convert(const Options& options, Terminal& terminal);
int version(const Options& options, Terminal& terminal);
int complete_words(const Options& options, Terminal& terminal);

}  // namespace cierzo::ctl
