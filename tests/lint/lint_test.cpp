// Runs the lint rules on every file of the repository, and on samples of good and bad code.
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "tests/lint/rules.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::lint::lint_test {
namespace {

namespace fs = std::filesystem;

const std::string root = source_path();

// All files of the source directories, sorted by path.
const std::vector<File>& files() {
  static const std::vector<File> all = [] {
    std::vector<File> found;
    for (const char* directory :
         {"agent", "election", "manifests", "monitor", "resources", "tests"}) {
      for (const auto& entry : fs::recursive_directory_iterator(root + "/" + directory)) {
        const std::string path = fs::relative(entry.path(), root).string();
        if (!entry.is_regular_file() || entry.file_size() > 1024 * 1024) continue;
        if (path.find("__pycache__") != std::string::npos) continue;
        std::ostringstream text;
        text << std::ifstream(entry.path(), std::ios::binary).rdbuf();
        found.push_back({path, text.str()});
      }
    }
    std::sort(found.begin(), found.end(),
              [](const File& a, const File& b) { return a.path < b.path; });
    return found;
  }();
  return all;
}

void expect_no_violations(std::vector<std::string> (*rule)(const File&)) {
  std::size_t checked = 0;
  for (const File& file : files()) {
    if (!is_cpp(file.path)) continue;
    ++checked;
    for (const std::string& violation : rule(file)) ADD_FAILURE() << violation;
  }
  EXPECT_GT(checked, 100U) << "the sources were not found under " << root;
}

TEST(Lint, libraries_depend_one_way) { expect_no_violations(dependencies); }
TEST(Lint, third_party_headers_are_confined) { expect_no_violations(gates); }
TEST(Lint, pure_libraries_are_pure) { expect_no_violations(purity); }
TEST(Lint, known_traps_are_avoided) { expect_no_violations(traps); }
TEST(Lint, no_disk_format_is_probed) { expect_no_violations(format_probes); }
TEST(Lint, the_threat_model_names_tests_that_exist) {
  std::ifstream page(root + "/docs/design/THREAT_MODEL.md");
  std::size_t checked = 0;
  for (std::string line; std::getline(page, line);) {
    if (!line.ends_with("` |")) continue;
    line.resize(line.size() - 3);
    const std::string name = line.substr(line.rfind('`') + 1);
    const auto has_test = [&](const File& file) { return file.text.find(name) != file.text.npos; };
    EXPECT_TRUE(std::ranges::any_of(files(), has_test)) << name;
    ++checked;
  }
  EXPECT_GT(checked, 20U);
}

TEST(Lint, form) { expect_no_violations(form); }

TEST(Lint, a_class_is_defined_in_one_source_file) {
  for (const std::string& violation : split_classes(files())) ADD_FAILURE() << violation;
}

TEST(LintRules, catch_violations) {
  const auto has_one_violation = [](const std::vector<std::string>& found) {
    return found.size() == 1;
  };
  EXPECT_TRUE(has_one_violation(
      dependencies({"election/node.cpp", "#include \"resources/model/cluster_state.hpp\"\n"})));
  EXPECT_TRUE(has_one_violation(dependencies(
      {"resources/reconciler/plan.cpp", "#include \"monitor/inventory/report.hpp\"\n"})));
  EXPECT_TRUE(has_one_violation(
      dependencies({"monitor/inventory/report.cpp", "#include \"election/node.hpp\"\n"})));
  EXPECT_TRUE(
      has_one_violation(dependencies({"agent/worker/worker.cpp", "#include \"worker.hpp\"\n"})));
  EXPECT_TRUE(has_one_violation(
      dependencies({"agent/net/link.cpp", "#include \"agent/api/router.hpp\"\n"})));
  EXPECT_TRUE(has_one_violation(
      dependencies({"agent/images/a.cpp", "#include \"agent/ctl/output/a.hpp\"\n"})));
  EXPECT_TRUE(has_one_violation(dependencies({"agent/unlisted/a.cpp", ""})));
  EXPECT_TRUE(has_one_violation(gates({"agent/worker/worker.cpp", "#include <zmq.hpp>\n"})));
  EXPECT_TRUE(has_one_violation(
      gates({"agent/api/http/server.cpp", "#include \"agent/proto/peer.pb.h\"\n"})));
  EXPECT_TRUE(has_one_violation(
      gates({"resources/reconciler/plan.cpp", "#include <libvirt/libvirt.h>\n"})));
  EXPECT_TRUE(has_one_violation(
      purity({"election/node.cpp", "const auto now = std::chrono::steady_clock::now();\n"})));
  EXPECT_TRUE(has_one_violation(purity({"election/node.cpp", "auto now = std::time(nullptr);\n"})));
  EXPECT_TRUE(has_one_violation(purity({"monitor/health/checks.cpp", "#include <mutex>\n"})));
  EXPECT_TRUE(has_one_violation(traps({"agent/a.cpp", "socket.send(zmq::buffer(\"abc\"));\n"})));
  EXPECT_TRUE(has_one_violation(form({"agent/a.cpp", std::string(101, 'x') + "\n"})));
  EXPECT_TRUE(
      has_one_violation(format_probes({"agent/a.cpp", R"(run({"qemu-img", "info", disk});)"})));
  EXPECT_TRUE(
      has_one_violation(format_probes({"agent/a.cpp", R"({"qemu-img", "-f", a, "-b", image};)"})));
  EXPECT_TRUE(has_one_violation(format_probes({"agent/a.cpp", R"(return magic == "QFI\xfb";)"})));
  EXPECT_TRUE(
      has_one_violation(form({"agent/a.cpp", "for (const Instance& one : all) start(one);\n"})));
  EXPECT_TRUE(has_one_violation(form({"agent/a.hpp", "int x;\n"})));
  EXPECT_TRUE(has_one_violation(form({"agent/a.cpp", "// TODO: more\n"})));
}

TEST(LintRules, accept_valid_code) {
  EXPECT_TRUE(
      dependencies({"election/node.hpp", "#include \"resources/common/ids.hpp\"\n"}).empty());
  EXPECT_TRUE(gates({"agent/net/peer_connection.hpp", "#include <zmq.hpp>\n"}).empty());
  EXPECT_TRUE(purity({"agent/runtime/clock.cpp", "clock_gettime(which, &at);\n"}).empty());
  EXPECT_TRUE(purity({"election/node.cpp", "// never reads steady_clock::now() itself\n"}).empty());
  EXPECT_TRUE(traps({"agent/a.cpp", "socket.send(zmq::buffer(text));\n"}).empty());
  EXPECT_TRUE(form({"agent/a.cpp", "fail(\"choose one: \" + names);\n"}).empty());
}

// Counts the violations if `text` is in a second file, and the first one defines Link::send().
std::size_t splits(const std::string& path, const std::string& text) {
  return split_classes({{"agent/api/link.cpp", "void Link::send() {\n}\n"}, {path, text}}).size();
}

TEST(LintRules, catch_a_class_that_is_spread_over_files) {
  for (const char* definition : {
           "void Link::close() {}\n",
           "Link::Link(int id)\n    : id_(id) {}\n",
           "Link::~Link() { close(); }\n",
           "const Peer& Link::peer() const { return peer_; }\n",
           "std::function<void()> Link::closer(int a,\n    int b) const {\n}\n",
           "Link::State Link::state() const {\n}\n",
           "bool Link::operator==(const Link& other) const {\n}\n",
       }) {
    EXPECT_EQ(splits("agent/api/more.cpp", definition), 1U) << definition;
  }
  EXPECT_EQ(splits("agent/api/handlers/more.cpp", "void Link::close() {}\n"), 1U);
  const std::string other = "void Members::add() {}\n";
  EXPECT_EQ(split_classes({{"election/a.cpp", other}, {"election/b.cpp", other}}).size(), 1U);
}

TEST(LintRules, let_the_use_of_a_class_in_another_file_pass) {
  for (const char* use : {
           "void run() {\n  if (Link::is_up()) {\n  }\n}\n",
           "bool is_up() { return Link::is_up(); }\n",
           "// See Link::send() {\n",
           "const auto link = Link::make({});\n",
           "static_assert(true && Link::fits());\nvoid run() {}\n",
           "Link::State state_of(const Link& link) {\n}\n",
           "void Link::Queue::push() {}\n",
       }) {
    EXPECT_EQ(splits("agent/api/more.cpp", use), 0U) << use;
  }
  for (const char* path : {"agent/api/link.hpp", "agent/net/link.cpp", "tests/agent/link.cpp"}) {
    EXPECT_EQ(splits(path, "void Link::close() {}\n"), 0U) << path;
  }
  const std::string state = "void Node::State::tick() {}\n";
  EXPECT_TRUE(split_classes({{"election/a.cpp", state}, {"election/bully/b.cpp", state}}).empty());
}

}  // namespace
}  // namespace cierzo::lint::lint_test
