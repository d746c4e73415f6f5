// Parsing and loading types, and the parsers for addresses, sizes and digests.
#include "resources/model/type.hpp"

#include <gtest/gtest.h>

#include <unistd.h>
#include <algorithm>
#include <filesystem>
#include <fstream>

#include "manifests/join.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/units.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/model/network/network.hpp"
#include "resources/schema/role_names.hpp"
#include "resources/schema/type_loader.hpp"
#include "resources/schema/type_parser.hpp"
#include "tests/resources/read.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::test::type_test {
namespace {

std::string errors_of(const std::string& yaml, std::map<std::string, std::string> files = {}) {
  files["type.yaml"] = yaml;
  std::string text;
  const TypeRead read = read_type(files, "t");
  for (const auto& diagnostic : read.diagnostics) text += to_string(diagnostic) + "\n";
  EXPECT_EQ(read.type.has_value(), text.empty());
  return text;
}

TEST(Type, AStoredTypeWithoutItsLastColonStaysReadable) {
  const TypeRead read = read_type({{"type.yaml", "type: a\nroles: {b: {}}\nsummary\n"}}, "t");
  EXPECT_TRUE(read.type);
  ASSERT_EQ(read.diagnostics.size(), 1U);
  EXPECT_TRUE(to_string(read.diagnostics[0]).contains("line without ':'"));
}

TEST(Type, BuiltInTypesLoad) {
  for (const char* name : {"web", "torque", "appscale"}) {
    EXPECT_EQ(built_in(name).name, name);
    EXPECT_EQ(built_in(name).digest.size(), 64U);
  }
  const RoleType& balancer = *built_in("web").role(RoleName{"balancer"});
  EXPECT_EQ(balancer.subscribe.count(RoleName{"server"}), 1U);
  EXPECT_EQ(balancer.check->every, std::chrono::seconds(2));
}

TEST(Type, ChangesItsDigestWithAnyFile) {
  const std::string yaml = "type: t\nroles: {a: {count: 1, start: go}}\n";
  const auto digest = [&](const std::string& script) {
    return read_type({{"type.yaml", yaml}, {"go", script}}, "t").type.value().digest;
  };
  EXPECT_EQ(digest("one"), digest("one"));
  EXPECT_NE(digest("one"), digest("two"));
}

TEST(Type, AllErrorsAreReportedAtOnce) {
  EXPECT_EQ(
      errors_of("type: t\nrols: {}\nroles:\n  a: {count: many, after: [b], start: go}\n"
                "  c: {helth_check: x, health_check: {run: go, interval: 5}}\nlayouts: [[a, d]]\n"),
      "t/type.yaml:2:1: rols: unknown field; did you mean 'roles'? (accepted: type, summary, "
      "attributes, roles, layouts, exclusive_roles, composites, fallback_roles, shared_vms, "
      "roles_in_manifest, has_seats)\n"
      "t/type.yaml:4:14: roles.a.count: must be a number, '0..1' or '1..', got 'many'\n"
      "t/type.yaml:4:28: roles.a.after: unknown role 'b'; did you mean 'a'? (accepted: a, c)\n"
      "t/type.yaml:4:39: roles.a.start: the type's directory has no script 'go'\n"
      "t/type.yaml:5:7: roles.c.helth_check: unknown field; did you mean 'health_check'?\n"
      "t/type.yaml:5:37: roles.c.health_check: the type's directory has no script 'go'\n"
      "t/type.yaml:5:57: roles.c.health_check.interval: must be a duration from 1ms to 1w, such as "
      "5s or 2m, got '5'\n"
      "t/type.yaml:6:15: layouts: unknown role 'd'; did you mean 'a'? (accepted: a, c)\n");
}

TEST(Type, DependencyCyclesAreRejected) {
  EXPECT_EQ(errors_of("type: t\nroles:\n  a: {after: [b]}\n  b: {after: [c]}\n  c: {after: [a]}\n"),
            "t/type.yaml:3:3: roles.a.after: dependency cycle: a after b after c after a\n");
}

TEST(Type, ReservedNamesAreRejected) {
  EXPECT_EQ(errors_of("type: t\nattributes: {pool: {}}\nroles: {ensure: {}}\n"),
            "t/type.yaml:2:14: attributes.pool: invalid or reserved attribute name\n"
            "t/type.yaml:3:9: roles.ensure: is reserved for an attribute; choose another name for "
            "the role\n");
}

// A stored type must stay valid when a release adds a common attribute with one of its names.
TEST(Type, UnreservedCommonNamesAreAllowed) {
  EXPECT_EQ(errors_of("type: t\nattributes: {guest_setup: {}, tags: {}, user_data: {}, "
                      "ssh_authorized_keys: {}, "
                      "ssh_user: {}, ssh_key: {}}\nroles: {node: {attributes: {standby: {}}}}\n"),
            "");
}

// If this fails for a new attribute, give it a name with an underscore, or a reserved word.
TEST(Type, NoAttributeCanCollideWithARole) {
  for (const BuiltInAttribute& attribute : built_in_attributes())
    EXPECT_TRUE(role_name_error(attribute.name)) << attribute.name;
  for (const char* type : {"generic", "lab"}) {
    for (const auto& [name, attribute] : built_in(type).attributes)
      EXPECT_TRUE(role_name_error(name)) << name;
  }
}

// Never change this list. A user's role may have any other name.
TEST(Type, TheReservedWordsAreFrozen) {
  std::vector<std::string> words(reserved_words().begin(), reserved_words().end());
  std::ranges::sort(words);
  const std::string frozen =
      "annotations backup cdrom channel copies cpus description disk disks display ensure expires "
      "firewall firmware freeze hosts image ips labels link memory metadata name network networks "
      "os owner pool priority protected roles roster seats snapshots standby sudo tags tpm update "
      "volumes watchdog";
  EXPECT_EQ(manifests::join(words, " "), frozen);
  std::ifstream page(source_path("docs/reference/manifests.md"));
  const std::string manual(std::istreambuf_iterator<char>(page), {});
  EXPECT_NE(manual.find("`" + manifests::join(words, "`, `") + "`"), std::string::npos);
}

TEST(Type, ARoleCannotHaveTheNameOfALaterAttribute) {
  const std::pair<std::string, std::string> refused[] = {
      {"tags", "is reserved for an attribute"},
      {"backup", "is reserved for an attribute"},
      {"boot_order",
       "a role's name must consist of lowercase letters and digits, and begin with a letter"}};
  for (const auto& [name, why] : refused) {
    EXPECT_NE(errors_of("type: t\nroles: {" + name + ": {}}\n").find(why), std::string::npos);
    for (const std::string& manifest :
         {"generic: {g: {ensure: running, " + name + ": {ip: 10.0.0.5, image: a}}}",
          "generic: {g: {ensure: running, " + name + ": [10.0.0.5, a]}}",
          "lab: {g: {ensure: running, seats: 1, ips: 10.0.0.5, roles: {" + name +
              ": {image: a}}}}"}) {
      const Read read = read_manifest(manifest, "g.yaml");
      EXPECT_FALSE(read.resource) << manifest;
      EXPECT_NE(read.messages.at(0).find(name + ": " + why), std::string::npos) << read.messages[0];
    }
  }
}

TEST(Type, AMappingUnderACommonAttributeIsNoRole) {
  const Read read = read_manifest(
      "generic:\n  g:\n    ensure: running\n    priority: 3\n"
      "    app: [10.0.0.5, a]\n    guest_setup: cloud-init\n"
      "    ssh_authorized_keys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs=]\n"
      "    user_data: {password: word}\n",
      "g.yaml");
  EXPECT_EQ(manifests::join(read.messages, "\n"),
            "g.yaml:8:16: generic.g.user_data: must be the path of a file");
}

// A broken custom type must not silently fall back to the built-in type of the same name.
TEST(TypeLoader, ReportsInvalidTypes) {
  namespace fs = std::filesystem;
  const fs::path root =
      fs::path(testing::TempDir()) / ("type-directories-" + std::to_string(::getpid()));
  const auto file = [&](const std::string& name, const std::string& text) {
    fs::create_directories((root / name).parent_path());
    std::ofstream(root / name) << text;
  };
  file("first/web/type.yaml", "type: web\nroles: {a: {}}\n");
  file("first/good/type.yaml", "type: good\nroles: {a: {}}\n");
  file("second/my-web/type.yaml", "type: web\nroles: {a: {count: many}}\n");
  file("second/large/type.yaml", "type: large\nroles: {a: {}}\n");
  for (std::size_t i = 0; i < type_files_max; ++i) file("second/large/" + std::to_string(i), "");
  const TypesRead read = load_types({(root / "first").string(), (root / "second").string()});
  fs::remove_all(root);
  EXPECT_EQ(read.types.size(), 1U);
  EXPECT_EQ(read.types.count("good"), 1U);
  ASSERT_EQ(read.unusable.size(), 2U);
  EXPECT_EQ(to_string(read.unusable.at("web").front()),
            (root / "second/my-web/type.yaml").string() +
                ":2:20: roles.a.count: must be a number, '0..1' or '1..', got 'many'");
  const std::string large = (root / "second/large").string();
  EXPECT_EQ(to_string(read.unusable.at("large").front()),
            large + ": type: " + large + ": more than 64 files or 256 KiB");
}

TEST(Address, RejectsMalformedInput) {
  EXPECT_EQ(print_ipv4(parse_ipv4("10.0.200.11").value()), "10.0.200.11");
  for (const char* wrong : {"", "10.0.0", "10.0.0.1.2", "10.0.0.256", "010.0.0.1", "10.0.0.1 ",
                            "10..0.1", "a.b.c.d", "-1.0.0.0"}) {
    EXPECT_FALSE(parse_ipv4(wrong)) << wrong;
  }
  EXPECT_EQ(parse_range("10.0.0.254-10.0.1.1").value().size(), 4U);
  EXPECT_EQ(parse_range("10.0.0.9-11").value().back(), "10.0.0.11");
  for (const char* wrong : {"10.0.0.9-8", "10.0.0.1-", "10.0.0.1-10.1.0.1", "-5", "10.0.0.1-300"}) {
    EXPECT_FALSE(parse_range(wrong)) << wrong;
  }
  EXPECT_TRUE(in_network("10.77.200.1", "10.77.0.0/16"));
  EXPECT_FALSE(in_network("10.78.0.1", "10.77.0.0/16"));
  EXPECT_TRUE(in_network("1.2.3.4", "0.0.0.0/0"));
  EXPECT_FALSE(in_network("1.2.3.4", "1.2.3.4/33"));
}

TEST(Address, MacsAndMemory) {
  EXPECT_EQ(print_mac(parse_mac("52:54:00:Ab:00:01").value()), "52:54:00:ab:00:01");
  for (const char* wrong : {"52:54:00:01:00", "52-54-00-01-00-00", "01:00:00:00:00:00", ""}) {
    EXPECT_FALSE(parse_mac(wrong)) << wrong;
  }
  EXPECT_EQ(parse_memory_kib("1048576"), 1048576U);
  EXPECT_EQ(parse_memory_kib("1 GiB"), 1048576U);
  EXPECT_EQ(parse_memory_kib("160MiB"), 163840U);
  EXPECT_EQ(parse_memory_kib("160M"), 163840U);
  EXPECT_EQ(parse_memory_kib("1Gi"), 1048576U);
  EXPECT_EQ(parse_memory_kib("64 T"), std::uint64_t{64} << 30U);
  for (const char* wrong :
       {"", "0", "1 GB", "1 g", "1 GiBs", "-1", "65 TiB", "99999999999999999999"}) {
    EXPECT_FALSE(parse_memory_kib(wrong)) << wrong;
  }
}

TEST(Digest, IsSha256) {
  EXPECT_EQ(sha256("abc"), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
  EXPECT_NE(sha256_of({"ab", "c"}), sha256_of({"a", "bc"}));
}

TEST(TypeLoader, ExplainsWhyADeclarationHasNoType) {
  TypesRead types;
  types.types["web"] = {};
  types.unusable["broken"] = {};
  std::vector<manifests::Diagnostic> errors;
  EXPECT_NE(find_declared_type({"web", "a"}, types, errors), nullptr);
  EXPECT_EQ(find_declared_type({"wep", "a"}, types, errors), nullptr);
  EXPECT_EQ(find_declared_type({"broken", "a"}, types, errors), nullptr);
  ASSERT_EQ(errors.size(), 2U);
  EXPECT_EQ(errors[0].expected, "unknown type");
  EXPECT_EQ(errors[0].nearest, "web");
  EXPECT_EQ(errors[1].expected, "the type definition has errors");
}

}  // namespace
}  // namespace cierzo::test::type_test
