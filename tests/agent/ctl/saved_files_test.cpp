// Files as people save and type them, judged by what agentctl sends to the leader.
#include <gtest/gtest.h>

#include <cstdlib>
#include <format>
#include <map>
#include <random>
#include <string>

#include "resources/desired/expand.hpp"
#include "resources/lab/seats.hpp"
#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::saved_files_test {
namespace {

constexpr const char* mark = "\xEF\xBB\xBF";
constexpr const char* public_key =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ a@b";
constexpr const char* private_key =
    "-----BEGIN OPENSSH PRIVATE KEY-----\n"
    "b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAAXAAAAABcw==\n"
    "-----END OPENSSH PRIVATE KEY-----\n";

std::string with_crlf(const std::string& text) {
  std::string changed;
  for (const char c : text) changed += c == '\n' ? "\r\n" : std::string(1, c);
  return changed;
}

std::string as_utf16(const std::string& text) {
  std::string bytes = "\xff\xfe";
  for (const char c : text) bytes += {c, '\0'};
  return bytes;
}

// `attributes` are whole lines of the resource.
std::string wiki(const std::string& attributes,
                 const std::string& role = "ip: 10.0.0.1, image: a.qcow2") {
  return "generic:\n  wiki:\n    ensure: running\n    vm: {" + role + "}\n" + attributes;
}

class SavedFiles : public Ctl {
 protected:
  SavedFiles() {
    script("POST /v1/plan", api::PlanView{});
    (void)types();
  }

  int plan(const std::string& path) {
    return run({"--types", directory_.path + "/types", "plan", path});
  }
  Declarations sent(const std::string& text, const std::string& name = "m.yaml") {
    EXPECT_EQ(plan(file(name, text)), 0) << err_;
    return declarations_in(last_request().body);
  }
  Resource resource(const std::string& text) { return sent(text).resources.at(0); }
  void expect_refusal(const std::string& text, const std::string& cause) {
    EXPECT_EQ(plan(file("m.yaml", text)), exit_usage) << text.substr(0, 200);
    EXPECT_TRUE(err_.contains(cause)) << err_;
  }
  static std::string with_key_file(const std::string& name) {
    return wiki("    guest_setup: cloud-init\n    ssh_authorized_keys: " + name + "\n");
  }
  std::string lab(const std::string& roster) {
    file("r.csv", roster);
    return "lab: {l: {ensure: running, roster: r.csv, ips: 10.0.2.10-59, image: c.qcow2}}";
  }
  std::string roster(const std::string& text) { return resource(lab(text)).attributes["roster"]; }
};

TEST_F(SavedFiles, AMarkOrCrlfChangesNoResult) {
  const std::map<std::string, std::string> clean{
      {"all/a.yaml",
       "generic:\n  a:\n    ensure: running\n    guest_setup: cloud-init\n    channel: ssh\n"
       "    ssh_key: id\n    ssh_authorized_keys: id.pub\n    user_data: data.sh\n"
       "    vm_domain: vm.xml\n    vm:\n      ips: ips.txt\n      images: images.txt\n"
       "      start: |\n        one\n        two\n"},
      {"all/b.pp",
       "generic { 'b':\n  ensure => running,\n"
       "  vm => {ip => '10.0.1.1', image => 'a', start => 'one\ntwo'},\n}\n"},
      {"all/c.yml",
       "lab: {c: {ensure: running, roster: r.csv, ips: 10.0.2.10-19, image: a}}\n---\n"
       "farm: {d: {ensure: running, head: [10.0.3.1, a]}}\n"},
      {"all/id", private_key},
      {"all/id.pub", std::format("{0}\n# old\n{0}2\n", public_key)},
      {"all/data.sh", "#!/bin/sh\nmkdir -p /srv/app\n"},
      {"all/vm.xml", "<domain type='kvm'>\n<devices/>\n</domain>\n"},
      {"all/ips.txt", "10.0.0.1\n10.0.0.2\n"},
      {"all/images.txt", "a.qcow2\nb.qcow2\n"},
      {"all/r.csv", "user,name\nana,Ana\nben,Ben\n"},
      {"types/farm/type.yaml", "type: farm\nroles:\n  head: {count: 1, start: go}\n"},
      {"types/farm/go", "#!/bin/sh\n. ./common\nmkdir -p /srv/farm\n"},
      {"types/farm/common", "log() { echo \"$*\"; }\n"}};
  for (const auto& [name, text] : clean) file(name, text);
  ASSERT_EQ(plan(directory_.path + "/all"), 0) << err_;
  const Declarations expected = declarations_in(last_request().body);
  ASSERT_EQ(expected.resources.size(), 4U);
  std::mt19937 random(7);  // NOLINT(bugprone-random-generator-seed): a failure must repeat.
  for (int round = 0; round < 12; ++round) {
    for (const auto& [name, text] : clean)
      file(name, (random() % 2 == 0 ? mark : "") + (random() % 2 == 0 ? with_crlf(text) : text));
    ASSERT_EQ(plan(directory_.path + "/all"), 0) << err_;
    const Declarations varied = declarations_in(last_request().body);
    EXPECT_TRUE(varied.resources == expected.resources) << round;
    EXPECT_EQ(varied.types, expected.types);
  }
}

TEST_F(SavedFiles, ABackupPasswordIsWhatResticReadsFromItsFile) {
  script("POST /v1/backups/repositories", api::BackupAnswer{});
  const auto add = [&](const std::string& bytes) {
    return run({"backup", "repo", "add", "r", "/mnt/r", "--password-file", file("pw", bytes)});
  };
  ASSERT_EQ(add(std::string(mark) + "correct horse\r\n"), 0) << err_;
  EXPECT_TRUE(last_request().body.contains("\"correct horse\"")) << last_request().body;
  EXPECT_EQ(add("correct horse\u00a0\n"), exit_failed);
  EXPECT_TRUE(err_.contains("U+00A0")) << err_;
  for (const std::string& other : {as_utf16("correct horse\r\n"), std::string("caf\xe9 horse")}) {
    EXPECT_EQ(add(other), exit_failed);
    EXPECT_TRUE(err_.contains("save the file as UTF-8") && !err_.contains("horse")) << err_;
  }
}

TEST_F(SavedFiles, OtherEncodingsAndLineEndsAreNamed) {
  expect_refusal(as_utf16(wiki("")), "save the file as UTF-8");
  expect_refusal("generic:\r  wiki:\r    ensure: running\r", "line ends");
  expect_refusal(lab("user;name\r\nana;Ana D\xed"
                     "az\r\n"),
                 "r.csv:2:10: ");
  file("k.pub", as_utf16(public_key));
  expect_refusal(with_key_file("k.pub"), "save the file as UTF-8");
  file("types/farm/type.yaml", "type: farm\nroles: {head: {count: 1, start: run-it}}\n");
  file("types/farm/README.md", "![](logo.png)\n");
  file("types/farm/logo.png", "\x89PNG");
  file("types/farm/run-it", "true\n");
  const std::string farm = "farm: {d: {ensure: running, head: [10.0.3.1, a]}}\n";
  EXPECT_EQ(sent(farm).resources.size(), 1U);
  file("types/farm/run-it", as_utf16("true\r\n"));
  expect_refusal(farm, "run-it:1:1: invalid UTF-8");
}

TEST_F(SavedFiles, AStringIsWhatWasTyped) {
  for (const std::string typed : {"1234567890e12", "0x1A2B3C4D", "20240101.10", "+34600123456",
                                  "TRUE", "0755", "no", ".inf", "123456789012345678901234"}) {
    const std::string web =
        "web: {w: {ensure: running, balancer: [10.0.0.1, a], server: "
        "[10.0.0.2, a], database: [10.0.0.3, a], database_password: " +
        typed + "}}";
    EXPECT_EQ(resource(web).secrets["database_password"].reveal(), typed);
    ASSERT_EQ(run({"convert", directory_.path + "/m.yaml"}), 0) << err_;
    const std::string puppet = out_;
    EXPECT_EQ(sent(puppet, "m.pp").resources.at(0).secrets["database_password"].reveal(), typed);
  }
  const Resource puppet =
      sent(
          "$v = 1.10 $p = '+5' generic { 'g': ensure => running, priority => $p, "
          "machine_version => $v, vm => ['10.0.0.1', \"a-${v}\"] }",
          "m.pp")
          .resources.at(0);
  EXPECT_EQ(puppet.machine_version + " " + puppet.role({"vm"}).slots.at(0).image, "1.10 a-1.10");
  EXPECT_EQ(puppet.priority, 5);
  file("types/farm/type.yaml",
       "type: farm\nroles: {head: {count: 1}}\n"
       "attributes: {debug: {choices: [true, false, auto], default: False}}\n");
  EXPECT_EQ(resource("farm: {d: {ensure: running, head: [10.0.3.1, a]}}").attributes["debug"],
            "false");
  const Resource vm =
      resource(wiki("    machine_version: 2.10\n    priority: 0x10\n"
                    "    volumes: {a: {size: 1G, serial: 12E45}}\n"));
  EXPECT_EQ(vm.machine_version, "2.10");
  EXPECT_EQ(vm.priority, 16);
  EXPECT_EQ(vm.volumes.at("a").serial, "12E45");
}

TEST_F(SavedFiles, ANumberWithALeadingZeroIsRefusedOnlyAsANumber) {
  expect_refusal(wiki("    vm_ncpu_max: 010\n"), "a leading zero is ambiguous");
  expect_refusal(wiki("", "ips: 10.0.0.1-19, image: a, count: 010"), "a leading zero");
  EXPECT_EQ(resource(wiki("    name: 007\n")).name.value, "007");
}

TEST_F(SavedFiles, AKeyNeedsAValue) {
  expect_refusal(wiki("    backup:\n"), "m.yaml:5:5: generic.wiki.backup: has no value");
  expect_refusal(wiki("    backup:\n    nullable: 1\n"), "wiki.backup: has no value");
  expect_refusal("generic: {users: {ensure: running, backup: }}", "users.backup: has no value");
  expect_refusal(wiki("    protected\n"), "line without ':'");
  expect_refusal(wiki("", "ip: 10.0.0.1, image: a, stateful"), "vm.stateful: has no value");
  expect_refusal(wiki("", "ip: 10.0.0.1, image:a"), "add a space after ':'");
  expect_refusal(wiki("    root_password: &x7hunter\n"), "needs quotes");
  EXPECT_FALSE(resource(wiki("    backup: null\n    pool: ~")).backup);
  EXPECT_EQ(
      resource("lab: {l: {ensure: running, seats: 1, ips: 10.0.0.1, image: a, roles: {pc: }}}")
          .roles.size(),
      1U);
  file("types/farm/type.yaml", "type: farm\nroles:\n  head:\n    count: 1\n    outputs:\n");
  expect_refusal("farm: {d: {ensure: running, head: [10.0.3.1, a]}}", "head.outputs: has no value");
}

TEST_F(SavedFiles, LittleMemoryNeedsAUnit) {
  for (const std::string bare : {"4", "2048", "32768", "65536"})
    expect_refusal(wiki("    vm_mem: " + bare + "\n"), "needs a unit, such as " + bare + "M");
  expect_refusal(wiki("    vm_mem: 64M\n    vm_mem_max: 98304\n"), "vm_mem_max: needs a unit");
  EXPECT_EQ(resource(wiki("    vm_mem: 131072\n")).memory_kib, 131072U);
  EXPECT_EQ(resource(wiki("    vm_mem: 32768K\n")).memory_kib, 32768U);
}

TEST_F(SavedFiles, ADamagedKeyIsRefusedWithItsCause) {
  const std::string key = public_key;
  for (const std::string& damaged :
       {key.substr(0, 50), key.substr(1), key.substr(0, 40) + " " + key.substr(40)}) {
    file("k.pub", damaged + "\n");
    expect_refusal(with_key_file("k.pub"),
                   "k.pub:1:1: generic.wiki.ssh_authorized_keys: has an SSH key that is cut off");
    expect_refusal(with_key_file(damaged), "cut off or damaged");
  }
  expect_refusal(lab("ana," + key.substr(0, 76) + "\n"), "cut off or damaged");
  expect_refusal(with_key_file(key + key), "two SSH keys on one line");
  file("k.pub", key + "\n" + mark + key + "\n");
  expect_refusal(with_key_file("k.pub"), "hidden space U+FEFF before an SSH key");
  file("k.pub", "---- BEGIN SSH2 PUBLIC KEY ----\nAAAAC3NzaC1lZDI1NTE5\n");
  expect_refusal(with_key_file("k.pub"), "ssh-keygen -i");
  file("id", std::string(private_key).erase(72, 8));
  expect_refusal(wiki("    guest_setup: image\n    channel: ssh\n    ssh_key: id\n"), "cut off");
  EXPECT_EQ(resource(with_key_file("|\n      " + key + "\n      " + key + "2")).cloud_init.ssh_keys,
            (std::vector{key, key + "2"}));
}

TEST_F(SavedFiles, CurlyQuotesAndHiddenSpacesAreNamed) {
  expect_refusal(wiki("", "ip: 10.0.0.1, image: “a.qcow2”"), "curly quotes");
  expect_refusal(wiki("", "ip: 10.0.0.1, image: a, start: ‘run it’"), "curly quotes");
  expect_refusal(wiki("", "ip: 10.0.0.1, image: 'a.qcow2\u00a0'"), "hidden space U+00A0");
  expect_refusal(wiki("    root_password: hunter2\u200b\n"), "hidden space U+200B");
  EXPECT_FALSE(err_.contains("hunter2")) << err_;
  expect_refusal(wiki("    vm_mem: 2\u00a0GiB\n"), "2<U+00A0>GiB");
  expect_refusal("generic:\n\u00a0\u00a0wiki: {}\n", "hidden space U+00A0");
  const Resource wanted = resource(wiki("", "ip: 10.0.0.1, image: Ana’s.qcow2, start: echo “hi”"));
  EXPECT_EQ(wanted.role({"vm"}).slots.at(0).image, "Ana’s.qcow2");
}

TEST_F(SavedFiles, OrdinaryYamlGivesTheSameResource) {
  const std::string plain = wiki("    protected: true\n    freeze: false\n");
  const Resource expected = resource(plain);
  for (const std::string& text : {"---\n" + plain + "---\n", "---\n# none\n---\n" + plain + "...\n",
                                  wiki("    protected: yes\n\t\n  \t\n\t# why\n    freeze: No\n"),
                                  wiki("    protected: True\n    freeze: !!str off\n")})
    EXPECT_TRUE(resource(text) == expected) << text;
  const auto check = [&](const std::string& fields) {
    return sent(wiki("", "ip: 10.0.0.1, image: a, " + fields)).types;
  };
  EXPECT_EQ(check("health_check: {http: {path: /health?full=1&x=?}}"),
            check("health_check: {http: {path: '/health?full=1&x=?'}}"));
  EXPECT_EQ(check("allow_partial: yes, health_check: {ping: Yes}"),
            check("allow_partial: true, health_check: {ping: true}"));
  const std::string script =
      "    pc:\n      ip: 10.0.0.2\n      image: a\n      start: |\n        a\n        \t\n        "
      "b\n";
  EXPECT_EQ(sent(wiki("    freeze: no\n\t\n" + script)).types, sent(wiki(script)).types);
  expect_refusal(wiki("    root_password: @hunter2\n"), "Quote a value");
  expect_refusal(wiki("    root_password: !hunter2\n"), "quote a value");
  EXPECT_FALSE(err_.contains("hunter2")) << err_;
  expect_refusal(wiki("    app-server: {ip: 10.0.0.2, image: a}\n"), "a role's name must");
}

TEST_F(SavedFiles, EachDocumentDeclaresResources) {
  const std::string shop = "generic: {shop: {ensure: running, vm: [10.0.0.2, a]}}\n";
  EXPECT_EQ(sent(wiki("") + "---\n" + shop).resources.size(), 2U);
  expect_refusal(shop + "---\n" + shop, "m.yaml:3:11: generic.shop: duplicate resource");
  file("types/farm/type.yaml", "type: farm\n---\nroles: {}\n");
  expect_refusal("farm: {d: {}}", "second document ('---'): the file must have only one");
  file("all/SHOP.YAML", shop);
  file("all/._SHOP.YAML", std::string(4, '\0'));
  file("all/wiki.yml", wiki(""));
  ASSERT_EQ(plan(directory_.path + "/all"), 0) << err_;
  EXPECT_EQ(declarations_in(last_request().body).resources.size(), 2U);
}

TEST_F(SavedFiles, APathCanBeginAtTheHomeDirectory) {
  const char* before = std::getenv("HOME");
  const std::string home = before ? before : "/";
  file("home/.ssh/id.pub", public_key);
  ::setenv("HOME", (directory_.path + "/home").c_str(), 1);
  const int status = plan(file("m.yaml", with_key_file("~/.ssh/id.pub")));
  ::setenv("HOME", home.c_str(), 1);
  EXPECT_EQ(status, 0) << err_;
  expect_refusal(with_key_file("keys/ana.pub"), "keys/ana.pub: No such file");
  expect_refusal(wiki("    guest_setup: cloud-init\n    user_data: curl -u a:hunter2 x.org\n"),
                 "must be the path");
  EXPECT_FALSE(err_.contains("hunter2")) << err_;
}

TEST_F(SavedFiles, AListCanHaveComments) {
  file("images.txt", "a.qcow2 # new\nb#2.qcow2\n");
  const Resource vms = resource(wiki("", "ips: 10.0.0.1-2, images: images.txt"));
  EXPECT_EQ(vms.role({"vm"}).slots.at(0).image, "a.qcow2");
  EXPECT_EQ(vms.role({"vm"}).slots.at(1).image, "b#2.qcow2");
}

TEST_F(SavedFiles, ARosterIsReadByItsHeader) {
  const std::string both = "adiaz,Ana Diaz\nbokafor,Ben Okafor";
  for (const char* text :
       {"name,user\nAna Diaz,adiaz\nBen Okafor,bokafor\n",
        "user,last,first\nadiaz,Diaz,Ana\nbokafor,Okafor,Ben\n",
        "Class list, 2027\n\nID\tFull Name\tE-Mail\tLogin\n7\tAna Diaz\ta@x\tadiaz\n\t\t\t\n"
        "8\tBen Okafor\t\tbokafor",
        "sep=;\nUsername;Name;Notes\nadiaz;Ana Diaz;late, once\nbokafor;Ben Okafor;\"a\nb\"\n"})
    EXPECT_EQ(roster(text), both) << text;
  EXPECT_EQ(roster("user;name\nadiaz;Diaz, Ana\n"), "adiaz,\"Diaz, Ana\"");
  EXPECT_EQ(roster("ana,Key\nben,Okafor\n"), "ana,Key\nben,Okafor");
  EXPECT_EQ(roster("test,User\n"), "test,User");
  EXPECT_EQ(roster(std::format("alumno,key\nana,{}\n", public_key)),
            std::format("ana,{}", public_key));
  EXPECT_EQ(roster("user,student\nana,Ana\n"), "ana,Ana");
  EXPECT_EQ(roster("student,surname\nana,Diaz\n"), "ana,Diaz");
  for (const char* text :
       {"ID,Name\n1,ana\n", "Name,Student ID\nAna,123456\n", "name,uid\nana,1001\n"})
    expect_refusal(lab(text), "no column of user names");
  for (const char* text : {"Alumno,Correo\nana,a@x\n", "Nr,Alumno\n1,ana\n2,ben\n"})
    expect_refusal(lab(text), "can be a header or a user");
  expect_refusal(lab("first,last\nana,diaz\n"), "no column of user names");
  expect_refusal(lab("name,user\nDiaz, Ana,adiaz\n"), "more fields than the header");
  expect_refusal(lab("user,name\nana,\"Ana\nben,\"Ben\"\n"), "r.csv:2:5: lab.l.roster: a quote");
}

TEST_F(SavedFiles, ALoginStaysAsItIsAndItsVmGetsAHostName) {
  const Resource lab_of_four = resource(lab("user\nana.diaz\nben_o\n123456\nDana\n"));
  std::map<std::string, std::string> accounts;
  for (const Slot& slot : lab_of_four.role({"vm"}).slots) {
    accounts[instance_name({"l"}, {"vm"}, slot).value] =
        lab_as_seen_by_seat(lab_of_four, {slot.seat}).attributes["user"];
  }
  EXPECT_EQ(accounts, (std::map<std::string, std::string>{{"l-vm-123456", "u123456"},
                                                          {"l-vm-ana-diaz", "ana.diaz"},
                                                          {"l-vm-ben-o", "ben_o"},
                                                          {"l-vm-dana", "Dana"}}));
  expect_refusal(lab("ana.diaz\nAna_Diaz\n"), "would have the same names");
}

TEST_F(SavedFiles, InputPastALimitIsRefusedBeforeItIsExpanded) {
  const auto repeated = [](int count, const auto& make) {
    std::string text;
    for (int i = 0; i < count; ++i) text += make(i);
    return text;
  };
  expect_refusal("x-s: &s " + std::string(100'000, 'x') + "\nx-l: [" +
                     repeated(20'000, [](int) { return "*s,"; }) + "]\n",
                 "aliases expand to more than 16 MiB in total");
  EXPECT_EQ(plan(file("m.pp", "$a = 1." + std::string(100'000, '0') + " $b = [" +
                                  repeated(25'000, [](int) { return "$a,"; }) + "]")),
            exit_usage);
  EXPECT_FALSE(err_.contains("no resource is declared")) << err_;
  expect_refusal("x-l: " + repeated(28, [](int i) { return std::format("&a{} [", i); }) +
                     repeated(10'000, [](int) { return "1,"; }) + std::string(28, ']'),
                 "more than 100000 values");
  expect_refusal(wiki(repeated(2000, [](int i) { return std::format("    r{}: [dhcp, a]\n", i); })),
                 "a resource has at most 1000 roles; split it");
  const auto range = [](int i) {
    return std::format("{{ips: 10.{0}.0.1-10.{0}.15.0, image: a}}", i);
  };
  expect_refusal(
      wiki(repeated(200, [&](int i) { return std::format("    r{}: {}\n", i, range(i + 1)); })),
      "wiki.r2: a cluster has at most 10000 addresses");
  expect_refusal("generic:\n" + repeated(200,
                                         [&](int i) {
                                           return std::format(
                                               "  r{}: {{ensure: running, vm: {}}}\n", i, range(i));
                                         }),
                 "r2: a cluster has at most 10000 addresses");
}

}  // namespace
}  // namespace cierzo::ctl::saved_files_test
