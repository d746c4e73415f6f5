#include "tests/lint/rules.hpp"

#include <algorithm>
#include <map>
#include <regex>
#include <set>
#include <sstream>

namespace cierzo::lint {
namespace {

constexpr std::size_t line_characters_max = 100;

// The libraries, lowest first. A file may include headers of its own library and of earlier ones. A
// directory without a row must be listed under `parts` of the library that it belongs to.
struct Library {
  std::string directory;
  bool pure = false;  // It has no clock, thread, socket or log.
  std::vector<std::string> parts{};
};

const std::vector<Library>& libraries() {
  static const std::vector<Library> table = {
      {"manifests", true, {"puppet"}},
      {"resources/common", true},
      {"resources/autoscale", true},
      {"resources/model", true, {"cloud", "network", "storage"}},
      {"resources/lab", true},
      {"resources/filter", true},
      {"resources/guest", true},
      {"resources/cloud", true},
      {"resources/domain_xml", true, {"devices", "import", "templates"}},
      {"resources/storage", true},
      {"resources/desired", true, {"standby"}},
      {"resources/backup", true},
      {"resources/schema",
       true,
       {"backup", "checks", "cloud", "export", "kinds", "lab", "legacy", "network", "new_vm",
        "settings"}},
      {"resources/recipe", true},
      {"resources/scheduler", true},
      {"resources/reconciler",
       true,
       {"cloud", "deletion", "forecast", "instances", "replication", "snapshots", "standby",
        "steps", "steps/migration", "steps/storage"}},
      {"resources/os"},
      {"resources/firmware"},
      {"resources/providers"},
      {"resources/backup/restic"},
      {"resources/backup/extract"},
      {"resources/guest/ssh"},
      {"resources/storage/local", false, {"standby"}},
      {"resources/storage/nbd"},
      {"resources/storage/import"},
      {"resources/storage/rbd"},
      {"resources/storage/replica"},
      {"resources/storage/snapshot"},
      {"resources/providers/bridge"},
      {"resources/providers/libvirt",
       false,
       {"backup", "disk_watch", "firmware", "guest", "import", "network", "replication", "resize",
        "snapshots", "standby", "templates", "usage"}},
      {"resources/providers/http"},
      {"resources/providers/ec2"},
      {"resources/providers/openstack"},
      {"resources/providers/clouds", true},
      {"resources/providers/wireguard"},
      {"election", true, {"bully", "catalog", "leases", "membership"}},
      {"monitor/inventory", true},
      {"monitor/health", true},
      {"monitor/events", true},
      {"monitor/status", true},
      {"monitor/recovery", true},
      {"monitor/autoscale", true},
      {"monitor/metrics", true},
      {"monitor/notifications", true},
      {"monitor/usage", true},
      {"agent/runtime"},
      {"agent/config"},
      {"agent/proto", false, {"jobs"}},
      {"agent/guard"},
      {"agent/guard/client"},
      {"agent/store"},
      {"agent/cluster"},
      {"agent/notify"},
      {"agent/login"},
      {"agent/links"},
      {"agent/usage"},
      {"agent/doctor"},
      {"agent/net"},
      {"agent/worker", false, {"checks", "disk", "jobs", "network", "standby", "upgrade"}},
      {"agent/worker/backup"},
      {"agent/tunnel"},
      {"agent/leader",
       false,
       {"backup", "clone", "controllers", "jobs", "planning", "rehearsal", "selftest", "snapshots",
        "upgrade"}},
      {"agent/telemetry"},
      {"agent/problems", true},
      {"agent/ui"},
      {"agent/http"},
      {"agent/front"},
      {"agent/api",
       false,
       {"access", "console", "deletion", "handlers", "jobs", "notify", "manifests", "openapi",
        "usage", "views"}},
      {"agent/api/http"},
      {"agent/puppet"},
      {"agent/convergence", true},
      {"agent/images"},
      {"agent/selftest"},
      {"agent/ctl/output", true},
      {"agent/ctl", false, {"backup", "guests", "images"}},
      {"agent/ctl/commands"},
      {"agent"},
      {"agent/package"},
  };
  return table;
}

std::string directory_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

// Returns the library that a file belongs to, or null.
const Library* library_of(const std::string& path) {
  const std::string directory = directory_of(path);
  for (const Library& library : libraries()) {
    if (directory == library.directory) return &library;
    for (const std::string& part : library.parts) {
      if (directory == library.directory + "/" + part) return &library;
    }
  }
  return nullptr;
}

// The election shares only the IDs with the other pure libraries.
bool crosses_election(const std::string& path, const std::string& header) {
  const bool to_election = header.starts_with("election/");
  if (path.starts_with("election/")) {
    return !to_election && header != "resources/common/ids.hpp" &&
           header != "resources/common/mutation.hpp";
  }
  return to_election && !path.starts_with("agent/");
}

struct Gate {
  const char* headers;  // Both are regular expressions that match a whole path.
  const char* files;
};

// Some tests use a library directly, to act as a foreign peer or to inspect the product's output.
constexpr Gate gate_table[] = {
    {"(zmq.*)",
     "agent/net/(endpoint|peer_connection)\\.hpp|agent/config/host_keys\\.cpp|tests/(agent/"
     "net|upgrade)/.*"},
    {"(SQLiteCpp/.*|sqlite3\\.h)", "agent/store/(database|event_store)\\.(hpp|cpp)"},
    {"google/protobuf/.*", "agent/proto/.*|tests/.*"},
    {"agent/proto/(peer|resource)\\.pb\\.h", "(tests/)?agent/proto/.*|tests/upgrade/.*"},
    // The API messages take a second to compile, so lower libraries keep them out of their headers.
    {"agent/proto/api\\.pb\\.h",
     "agent/.*\\.cpp|agent/(api/(deletion|handlers|views)|convergence|ctl|images|problems)/"
     ".*|agent/api/"
     "route_table\\.hpp|"
     "agent/leader/(drain_view|recovery_row)\\.hpp|tests/.*"},
    {"yaml-cpp/.*", "manifests/yaml_tree\\.cpp"},
    {"utf8(\\.h|/.*)", "manifests/utf8\\.cpp"},
    {"tao/.*", "manifests/puppet/.*"},
    {"pugixml\\.hpp", "resources/(domain_xml|providers/ec2)/.*\\.cpp"},
    {"curl/.*", "agent/notify/curl_sender\\.cpp|resources/providers/http/client\\.cpp"},
    {"security/.*", "agent/login/pam\\.cpp"},
    {"openssl/.*",
     "agent/(front/main|login/certificate|tunnel/tls_connection)\\.cpp|tests/agent/tunnel/.*|"
     "resources/(common/(base64|certificates|digest)|providers/wireguard/"
     "keys)\\.cpp"},
    {"nlohmann/.*",
     "resources/(firmware/volume_writer|guest/qemu_agent_protocol|storage/local/qcow2_metadata)"
     "\\.cpp|"
     "resources/(storage/replica/nbd_server\\.cpp|providers/libvirt/replication/.*)|"
     "resources/providers/openstack/session\\.hpp|resources/domain_xml/requirements\\.cpp|"
     "resources/(backup/restic|storage/(import|rbd))/.*\\.cpp"},
    {"libvirt/.*", "resources/providers/libvirt/.*|tests/resources/providers/.*"},
    {"seccomp\\.h", "(agent/front|resources/os)/confinement\\.cpp"},
    {"libnbd\\.h", "resources/storage/nbd/client\\.cpp"},
    {"libssh/.*", "resources/guest/ssh/session\\.cpp"},
    {"spdlog/.*", "(agent|monitor/metrics)/.*\\.cpp"},
    {"cctz/.*", "agent/leader/local_time\\.cpp"},
    {"CLI/.*", "agent/main\\.cpp|agent/ctl/command_line\\.cpp"},
    {"boost/beast.*",
     "agent/(api/http/client|http/(connection|console_socket|request_parser))\\.(hpp|cpp)"},
    {"boost/asio.*", "agent/runtime/asio(_ip|_web)?\\.(hpp|cpp)|tests/agent/.*"},
    {"rapidcheck.*", "tests/.*"},
    {"gtest/.*", "tests/.*"},
};

struct Line {
  std::size_t number;
  std::string text;
};

std::vector<Line> lines_of(const std::string& text) {
  std::vector<Line> lines;
  std::istringstream in(text);
  std::string line;
  while (std::getline(in, line)) lines.push_back({lines.size() + 1, line});
  return lines;
}

std::string at(const File& file, std::size_t line, const std::string& what) {
  return file.path + ":" + std::to_string(line) + ": " + what;
}

// Counts characters, not bytes.
std::size_t width(const std::string& text) {
  return static_cast<std::size_t>(std::count_if(text.begin(), text.end(), [](char c) {
    return (static_cast<unsigned char>(c) & 0xc0) != 0x80;
  }));
}

bool is_pure(const std::string& path) {
  const Library* library = library_of(path);
  return library != nullptr && library->pure;
}

struct Include {
  std::size_t line;
  bool ours;  // A project header, in quotes.
  std::string header;
};

std::vector<Include> includes_of(const File& file) {
  static const std::regex include(R"(^\s*#\s*include\s*([<"])([^>"]+)[>"])");
  std::vector<Include> found;
  for (const Line& line : lines_of(file.text)) {
    std::smatch match;
    if (std::regex_search(line.text, match, include, std::regex_constants::match_continuous)) {
      found.push_back({line.number, match[1] == "\"", match[2]});
    }
  }
  return found;
}

// Compiling a regular expression for each file would take longer than matching it.
const std::regex& compiled(const char* pattern) {
  static std::map<std::string, std::regex> known;
  return known.try_emplace(pattern, pattern).first->second;
}

// Reports each line that matches the regular expression outside of // comments.
void ban(const File& file, const char* pattern, const char* why, std::vector<std::string>& found) {
  const std::regex& banned = compiled(pattern);
  for (const Line& line : lines_of(file.text)) {
    const std::string code = line.text.substr(0, line.text.find("//"));
    if (std::regex_search(code, banned)) found.push_back(at(file, line.number, why));
  }
}

// The classes that have a member function defined in the file: `Name::method(...) {` in a line that
// starts at column 0. A nested class counts by itself, as "Outer::Inner".
std::set<std::string> classes_defined_in(const File& file) {
  static const std::regex member(
      R"(^(?:[\w\[][^={]*?[ *&])?([A-Z]\w*(?:::[A-Z]\w*)*)::(?:operator[^(]*|~?\w+)\()");
  std::set<std::string> found;
  std::size_t next = 0;
  for (const Line& line : lines_of(file.text)) {
    const std::size_t begin = next;
    next += line.text.size() + 1;
    std::smatch match;
    if (line.text.starts_with(' ') || !std::regex_search(line.text, match, member)) continue;
    const std::size_t end = file.text.find_first_of("{;", begin);
    if (end != std::string::npos && file.text[end] == '{') found.insert(match[1]);
  }
  return found;
}

}  // namespace

bool is_cpp(std::string_view path) { return path.ends_with(".cpp") || path.ends_with(".hpp"); }

std::vector<std::string> dependencies(const File& file) {
  std::vector<std::string> found;
  if (file.path.starts_with("tests/")) return found;
  const Library* own = library_of(file.path);
  if (own == nullptr) return {at(file, 1, "its directory needs a row in tests/lint/rules.cpp")};
  for (const Include& include : includes_of(file)) {
    if (!include.ours) continue;
    const Library* used = library_of(include.header);
    if (used == nullptr || used > own || crosses_election(file.path, include.header)) {
      found.push_back(
          at(file, include.line, own->directory + "/ must not include " + include.header));
    }
  }
  return found;
}

std::vector<std::string> gates(const File& file) {
  std::vector<std::string> found;
  for (const Include& include : includes_of(file)) {
    for (const Gate& gate : gate_table) {
      if (!std::regex_match(include.header, compiled(gate.headers))) continue;
      if (std::regex_match(file.path, compiled(gate.files))) continue;
      found.push_back(
          at(file, include.line, include.header + " may only be included by: " + gate.files));
    }
  }
  return found;
}

std::vector<std::string> purity(const File& file) {
  std::vector<std::string> found;
  if (!is_pure(file.path) || !is_cpp(file.path)) return found;
  ban(file, R"(_clock::now|clock_gettime|(^|[^.\w])time\(|gettimeofday)",
      "pure code must not read a clock; pass the time as an argument", found);
  ban(file, R"(random_device|\brand\(|getrandom)",
      "pure code must not use global randomness; pass it as an argument", found);
  ban(file,
      R"(#\s*include\s*<(thread|mutex|atomic|condition_variable|future|iostream|sys/socket\.h)>)",
      "threads, sockets and output belong to agent/", found);
  return found;
}

std::vector<std::string> traps(const File& file) {
  std::vector<std::string> found;
  if (!is_cpp(file.path) || file.path.starts_with("tests/lint/")) return found;
  ban(file, R"(zmq::buffer\(")", "zmq::buffer of a literal counts its NUL: use zmq::str_buffer",
      found);
  ban(file, R"(asio::detached)", "asio::detached swallows exceptions", found);
  return found;
}

std::vector<std::string> format_probes(const File& file) {
  std::vector<std::string> found;
  if (!is_cpp(file.path) || file.path.starts_with("tests/")) return found;
  static const std::regex tool(R"re("qemu-(img|io|nbd)",[^;]*)re");
  static const std::regex names_format(R"re("-f"|"--image-opts"|without_image)re");
  for (std::sregex_iterator call(file.text.begin(), file.text.end(), tool), end; call != end;
       ++call) {
    const std::string words = call->str();
    const bool probes_backing_file =
        words.find("\"-b\"") != words.npos && words.find("\"-F\"") == words.npos;
    if (std::regex_search(words, names_format) && !probes_backing_file) continue;
    const auto line = std::count(file.text.begin(), file.text.begin() + call->position(), '\n');
    found.push_back(at(file, static_cast<std::size_t>(line) + 1,
                       "QEMU must not probe a format; pass -f, and -F with -b"));
  }
  if (!file.path.ends_with("/disk_format.cpp") && !file.path.ends_with("/image_format.cpp"))
    ban(file, R"(QFI\\x)", "only disk_format.cpp may tell a disk's format from its header", found);
  return found;
}

std::vector<std::string> form(const File& file) {
  std::vector<std::string> found;
  const std::vector<Line> lines = lines_of(file.text);
  if (is_cpp(file.path)) {
    for (const Line& line : lines) {
      if (width(line.text) > line_characters_max && line.text.find("http") == std::string::npos) {
        found.push_back(at(file, line.number, "longer than 100 characters"));
      }
    }
    const bool header = file.path.ends_with(".hpp");
    if (header && file.text.find("#pragma once\n") == std::string::npos)
      found.push_back(at(file, 1, "no #pragma once"));
    if (!file.path.starts_with("tests/")) {
      ban(file, R"((\w[&*]|>[&*]?|\bauto|\bbool) (one|each)( [:=]|[,;)({])|, (one|each)\] [:=])",
          "name the variable for what it holds", found);
    }
  }
  static const std::regex unfinished(R"(\b(TODO|FIXME|XXX)\b)");
  for (const Line& line : lines) {
    if (!file.path.starts_with("tests/lint/") && std::regex_search(line.text, unfinished)) {
      found.push_back(
          at(file, line.number, "unfinished work belongs in an issue, not in a comment"));
    }
  }
  return found;
}

std::vector<std::string> split_classes(const std::vector<File>& files) {
  std::map<std::pair<std::string, std::string>, std::vector<std::string>> paths;
  for (const File& file : files) {
    const Library* library = library_of(file.path);
    if (library == nullptr || !file.path.ends_with(".cpp")) continue;
    for (const std::string& name : classes_defined_in(file)) {
      if (library->directory == "election" && name == "Node::State") continue;
      paths[{library->directory, name}].push_back(file.path);
    }
  }
  std::vector<std::string> found;
  for (const auto& [key, sources] : paths) {
    if (sources.size() == 1) continue;
    std::string text = key.second + " is defined in more than one source file:";
    for (const std::string& source : sources) text += " " + source;
    found.push_back(text + "; merge the files, or split the class by responsibility");
  }
  return found;
}

}  // namespace cierzo::lint
