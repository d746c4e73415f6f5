// A type of distributed resource. Types are data: a folder with `type.yaml` and the scripts it
// names. Nothing in C++ knows what a web site or a TORQUE cluster is. (RESOURCES.md, "Types are
// data")
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "resources/common/ids.hpp"

namespace cierzo {

enum class AttributeKind { string, integer, boolean, strings };

struct AttributeType {
  AttributeKind kind = AttributeKind::string;
  std::optional<std::int64_t> least, most;  // Of an integer; none: any.
  std::vector<std::string> choices;         // Of a string; empty: any.
  std::optional<RoleName>
      max_from_role;  // Of an integer: no more than this role has machines in use.
  std::optional<std::string> fallback;  // As text, in the form of its kind.
  bool required = false;
  // Kept in the state database and on the wire only; redacted everywhere else.
  bool secret = false;
  bool generate = false;  // A secret that is made up where no manifest gives one, once for each
                          // resource (secrets.hpp).
  std::string summary;
};

// A script that runs once when something asks for it. `script` is a key of Type::scripts.
struct Program {
  std::string script;
  Duration timeout = std::chrono::seconds(120);
};

// A script that runs again and again; exit status 0 is healthy.
struct Check {
  std::string script;
  Duration every = std::chrono::seconds(5);
  Duration timeout = std::chrono::seconds(3);
  int failures = 3;  // Consecutive ones that make the role failing.
};

// Asks a guest whether the work it has is finished; run again and again until it ends with status 0
// or its time is up.
struct Drain {
  std::string script;
  Duration every = std::chrono::seconds(5);
  Duration timeout = std::chrono::seconds(30);   // Of one run.
  Duration deadline = std::chrono::minutes(10);  // Of all of them, from the first on.
};

// Asks a guest how busy it is: `load=N` in what it prints.
struct Metrics {
  std::string script;
  Duration every = std::chrono::seconds(15);
  Duration timeout = std::chrono::seconds(5);
};

// What is run on the guests of role `on` when an instance of this role comes or goes.
struct Edge {
  RoleName on;
  std::optional<Program> join, leave;
};

struct RoleType {
  RoleName name;
  int least = 1;
  std::optional<int> most = 1;  // None: any number.
  // Instances that must always be wanted, however it is scaled. `least` is how many addresses must
  // be declared, at most that many of which may be idle.
  int min_instances = 0;
  std::set<RoleName> after;      // Started once every instance of these roles is ready.
  std::set<RoleName> subscribe;  // `start` runs again when the addresses of these roles change.
  std::vector<RoleName> composed_of;      // "controller" is {shadow, load_balancer, ...}
  std::optional<RoleName> fallback_role;  // "login" is taken by "master"
  std::map<std::string, AttributeType> attributes;
  std::optional<Program> start, stop;
  std::optional<Check> check;
  std::optional<Metrics> metrics;  // Which of them are scaled away first (scaling.hpp).
  std::optional<Drain> drain;      // Before an instance is scaled away.
  std::vector<Edge> member_of;
  // What its `start` says about itself, by key: true for a secret, which nobody is shown. It is not
  // ready before all of them are known.
  std::map<std::string, bool> outputs;
  int max_attempts = 10;  // Failed starts, or restarts in vain at the ladder's end, before its
                          // breaker opens: with ten, after 20 minutes of trying ever more rarely.
  // Its disk holds data that exists nowhere else, so its VM is never restarted on an empty disk
  // unless an administrator asks for it. A manifest can override this (Instance::stateful).
  bool stateful = false;
  // Once one of its instances is ready, roles that come `after` it wait only for those that are on
  // their way: not for one that has no room, fails, or is on a host that is away.
  bool allow_partial = false;
};

struct Type {
  std::string name, summary;
  std::string digest;           // SHA-256 of everything in the folder; hexadecimal.
  std::vector<RoleType> roles;  // In the order of the file.
  // Sets of roles: all that are declared must be of one of them. Empty: all mix.
  std::vector<std::set<RoleName>> layouts;
  // Sets of roles of which no machine has two.
  std::vector<std::set<RoleName>> exclusive_roles;
  // One machine in several roles is ordinary here; elsewhere it draws a warning, since it may as
  // well be an address copied by mistake.
  bool shared_vms = false;
  // Its roles are written in the manifest, commands and all (inline_roles.hpp). Such a type has no
  // roles; what a resource makes of it has them in a file of its own, roles_file, and is stored and
  // sent like any other type.
  bool roles_in_manifest = false;
  std::map<std::string, AttributeType> attributes;
  std::map<std::string, std::string> scripts;  // File name -> text.
  std::map<std::string, std::string>
      files;  // Every file of the folder as it is read, `type.yaml` included:
              // what travels and is stored; read_type() makes a Type of it.
  [[nodiscard]] const RoleType* role(const RoleName& name) const;
};

inline constexpr const char* roles_file = "roles.yaml";  // Of a type with roles_in_manifest.

}  // namespace cierzo
