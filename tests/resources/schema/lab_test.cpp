// Labs: their manifests and rosters, and what each seat gets. tests/system/lifecycle/test_lab.py
// tests the login and the packet filter in real VMs.
#include <gtest/gtest.h>

#include "resources/desired/desired.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/filter/ruleset.hpp"
#include "resources/lab/expiry.hpp"
#include "resources/lab/roster_file.hpp"
#include "resources/lab/seats.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/schema/conflicts.hpp"
#include "resources/schema/lab/lab_parser.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::lab_test {
namespace {

using Messages = std::vector<std::string>;

const std::string roster_key =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ2vJ a@b";
const std::string two_roles =
    "    roles:\n      db: {start: run-db}\n      desk: {after: db, subscribe: db}\n";

Read read_class(const std::string& roster, const std::string& more = {},
                const std::string& ips = "10.0.0.10-10.0.0.19") {
  return read_manifest("lab:\n  c:\n    ensure: running\n    roster: r.csv\n    ips: " + ips +
                           "\n    image: a\n" + more,
                       "m.yaml", {{"r.csv", roster}});
}

// Returns the lab as the leader would store it after `before`.
DesiredResource admitted(const Read& read, const DesiredResource* before = nullptr) {
  EXPECT_EQ(read.messages, Messages{});
  Resource lab = read.resource.value();
  lab.secrets["password_seed"] = "the seed";
  if (before) {
    EXPECT_EQ(keep_seat_addresses(*before->resource, lab), "");
    carry_over_leaving_slots(*before->resource, lab, *read.own_type, {});
  }
  return make_desired(std::make_shared<const Resource>(lab),
                      std::make_shared<const Type>(*read.own_type));
}

// Everything that would reconfigure or restart a VM, by instance.
std::map<std::string, std::string> fingerprints(const DesiredResource& lab) {
  std::map<std::string, std::string> all;
  for (std::size_t i = 0; i < lab.instances.size(); ++i) {
    const Instance& instance = lab.instances[i];
    all[instance.name.value] =
        instance.address + instance.mac + spec_difference({.image = "none"}, instance.spec) +
        lab.wanted[i].network_digest + lab.wanted[i].start_digests[0] + lab.wanted[i].checks_digest;
  }
  return all;
}

TEST(Lab, RosterErrorsNameTheirLine) {
  const std::string invalid =
      "; use at most 32 letters and digits of ASCII, with . - or _ between them";
  EXPECT_EQ(
      read_class("ana\n\n# late\nBen.\n ana,Ana\nroot\nbo b\ncarl,Carl,ssh-rsa AAAA\nvm\n")
          .messages,
      (Messages{
          "r.csv:4:1: lab.c.roster: invalid user name 'Ben.'" + invalid,
          "r.csv:5:2: lab.c.roster: duplicate user 'ana', first at r.csv:1:1",
          "r.csv:6:1: lab.c.roster: 'root' is a system account; choose another user name",
          "r.csv:7:1: lab.c.roster: invalid user name 'bo b'" + invalid,
          "r.csv:8:11: lab.c.roster: this field must be a whole OpenSSH public key (ssh-ed25519 "
          "AAAA...); without a header, a line is USER[,FULL NAME][,SSH KEY]",
          "r.csv:9:1: lab.c.roster: the user 'vm' has the name of a role; rename one of them"}));
  EXPECT_EQ(read_class("# nobody\n").messages,
            Messages{"m.yaml:4:13: lab.c.roster: must have from 1 to 500 users, got 0"});
}

TEST(Lab, RosterAcceptsTheExportOfASpreadsheet) {
  const Read read =
      read_class("\xef\xbb\xbfUser;Name;Key\r\nben;\"Ode, \"\"B\"\"\";\r\n;;\r\nana " + roster_key +
                 "\r\n\"carl\",," + roster_key);
  ASSERT_EQ(read.messages, Messages{});
  EXPECT_EQ(seats_of(*read.resource),
            (std::vector<Seat>{
                {"ana", "", roster_key}, {"ben", "Ode, \"B\""}, {"carl", "", roster_key}}));
}

TEST(Lab, InvalidSettingsAreRefused) {
  EXPECT_EQ(read_class("a\nb\n", two_roles, "10.0.0.10-12").messages,
            Messages{"m.yaml:5:10: lab.c.ips: the lab needs 4 addresses, one for each VM of each "
                     "seat, got 3"});
  for (const char* line : {"seats: 2", "expires: 2027-01-15 18:00", "roles: {db: {ip: 10.0.0.1}}",
                           "roles: {a_b: {}}", "roles: {db: {after: nobody}}", "db: {image: a}",
                           "starting_mac_address: '52:54:00:00:00:01'", "vm_mem: 1", "sudo: 3"}) {
    const Read read = read_class("a\n", "    " + std::string(line) + "\n");
    EXPECT_FALSE(read.resource) << line;
    EXPECT_EQ(read.messages.size(), 1U) << line;
  }
}

TEST(Lab, PuppetDeclaresTheSameLab) {
  const Read puppet = read_manifest(
      "lab { 'c': ensure => running, roster => ['ben', 'ana'], ips => '10.0.0.10-10.0.0.19',\n"
      "  image => 'a', roles => {db => {start => 'run-db'}, desk => {after => db, subscribe => "
      "db}} }",
      "m.pp");
  ASSERT_EQ(puppet.messages, Messages{});
  EXPECT_EQ(puppet.resource, read_class("ana\nben\n", two_roles).resource);
}

TEST(Lab, OtherSeatsAreUntouchedByAnyChangeOfTheRoster) {
  const DesiredResource before = admitted(read_class("ben\ncarl\ndora\n", two_roles));
  const DesiredResource after =
      admitted(read_class("dora\nana\nben\n", two_roles + "    expires: 2030-01-01 00:00 UTC\n",
                          "10.0.0.5-10.0.0.29"),
               &before);
  for (const char* name : {"c-db-ben", "c-desk-ben", "c-db-dora", "c-desk-dora"}) {
    EXPECT_EQ(fingerprints(after).at(name), fingerprints(before).at(name)) << name;
  }
  EXPECT_TRUE(after.surplus.at({"c-db-carl"}).stateful);
  std::set<std::string> addresses;
  for (const Instance& instance : after.instances) addresses.insert(instance.address);
  for (const auto& [name, instance] : after.surplus) addresses.insert(instance.address);
  EXPECT_EQ(addresses.size(), 8U);
}

TEST(Lab, AddressOfARemovedSeatIsNotReusedWhileItsVmMayRun) {
  const Resource before = *read_class("ana\nben\n", "", "10.0.0.10-11").resource;
  Resource after = *read_class("ana\ncarl\n", "", "10.0.0.10-11").resource;
  EXPECT_TRUE(
      keep_seat_addresses(before, after).starts_with("no address is free for the seat carl"));
}

TEST(Lab, OnlyAStoppedLabMovesToOtherAddresses) {
  Resource before = *read_class("ana\n").resource;
  Resource after = *read_class("ana\n", "", "10.0.1.10-19").resource;
  EXPECT_TRUE(keep_seat_addresses(before, after).starts_with("the seat ana runs at 10.0.0.10"));
  before.ensure = Ensure::stopped;
  EXPECT_EQ(keep_seat_addresses(before, after), "");
}

TEST(Lab, RenamingAllSeatsAtOnceIsNoticed) {
  const Resource before = *read_class("ana\nben\n").resource;
  EXPECT_NE(describe_loss_of_all_seat_disks(before, *read_class("ana\nben\n", two_roles).resource),
            "");
  EXPECT_NE(describe_loss_of_all_seat_disks(before, *read_class("carl\n").resource), "");
  EXPECT_EQ(describe_loss_of_all_seat_disks(
                before, *read_class("ben\n", "    roles: {vm: {}, db: {}}\n").resource),
            "");
}

TEST(Lab, ScriptsSeeOnlyTheirOwnSeat) {
  const DesiredResource lab = admitted(read_class("ana," + roster_key + "\nben\n", two_roles));
  const Instance& desk = lab.instances.back();
  ASSERT_EQ(desk.name.value, "c-desk-ben");
  const RunScript run = make_run_script(lab, desk, {"desk"}, ScriptKind::start, {});
  EXPECT_EQ(run.input.digest, lab.wanted.back().start_digests[0]);
  EXPECT_EQ(run.input.environment.at("CIERZO_ADDRESSES_DB"), "10.0.0.12");
  const std::string password = run.input.environment.at("CIERZO_ATTRIBUTE_PASSWORD").reveal();
  EXPECT_EQ(password, seat_password(*lab.resource, "ben"));
  EXPECT_NE(password, seat_password(*lab.resource, "ana"));
  const Configure configure = make_configure(lab, desk, {});
  EXPECT_EQ(configure.digest, lab.wanted.back().network_digest);
  EXPECT_NE(configure.hosts_file.find("10.0.0.12 c-db-ben db\n"), std::string::npos);
  std::string seen = run.input.json.reveal() + configure.hosts_file;
  for (const auto& [name, value] : run.input.environment) seen += value.reveal() + "\n";
  for (const char* hidden : {"ana", "the seed", "AAAA", "10.0.0.10"}) {
    EXPECT_EQ(seen.find(hidden), seen.npos) << hidden << " in " << seen;
  }
  EXPECT_EQ(desk.isolation, (SeatIsolation{{"10.0.0.12", "10.0.0.13"}, {"10.0.0.10-10.0.0.19"}}));
}

TEST(Lab, StartCommandFollowsTheLogin) {
  for (const std::string start : {"", "run\n", "#!/usr/bin/env python3\nprint(1)\n"}) {
    std::string block = "    roles:\n      vm:\n        start: \"";
    for (const char c : start) block += c == '\n' ? "\\n" : std::string(1, c);
    const Type type = read_class("a\n", block + "\"\n").own_type.value();
    const std::string& script = type.scripts.at(type.roles[0].start->script);
    EXPECT_NE(script.find("chpasswd"), script.npos);
    EXPECT_EQ(declared_start_script(type, script), start);
  }
}

TEST(Lab, ReservesItsUnusedAddresses) {
  const Resource lab = *read_class("a\n").resource;
  const Resource other =
      *read_manifest("generic:\n  g:\n    ensure: running\n    x: [10.0.0.19, a]\n", "g.yaml")
           .resource;
  const Places places;
  EXPECT_EQ(conflicts({{&lab, &places}, {&other, &places}}).size(), 1U);
}

TEST(Lab, ExpiryNeedsAValidDateAndAnOffset) {
  for (const char* text : {"2027-01-15 18:00 +01:00", "2027-01-15T17:00:00Z",
                           "2027-01-15 17:00 UTC", "2027-01-15 11:30:00 -0530"}) {
    EXPECT_EQ(parse_expiry(text), 1800032400) << text;
  }
  for (const char* text :
       {"", "2027-01-15", "2027-01-15 17:00", "2027-02-29 17:00 UTC", "3d", "2027-01-15 24:00 UTC",
        "2027-01-15 17:00 +1", "2027-01-15 17:00 UTC x"}) {
    EXPECT_EQ(parse_expiry(text), std::nullopt) << text;
  }
}

TEST(Lab, MalformedFilterGetsNoRules) {
  PortFilter filter{
      "52:54:00:00:00:01", "10.0.0.1", {{"10.0.0.1"}, {"10.0.0.1-10.0.0.9", "10.0.0.5-10.0.0.12"}}};
  const auto rules = [&] {
    FilterInput input;
    input.vms[{"a"}][0] = filter;
    return filter_ruleset(input);
  };
  EXPECT_NE(rules().find("{ 10.0.0.1-10.0.0.12 }"), std::string::npos);
  filter.isolation.allowed = {"10.0.0.1 }; flush ruleset"};
  EXPECT_EQ(rules().find("flush"), std::string::npos);
  EXPECT_NE(rules().find(tap_name({"a"}, 0, true) + "\" : drop"), std::string::npos);
}

TEST(Lab, TemplateCannotBypassTheFilter) {
  DomainInput input;
  input.instance = admitted(read_class("a\n")).instances.front();
  input.attachments = {{"br0"}};
  EXPECT_NE(domain_xml(input).find(tap_name(input.instance.name, 0, true)), std::string::npos);
  const std::string interface = R"(<interface type="bridge"><source bridge="br0"/></interface>)";
  input.instance.domain_template =
      "<domain><devices>" + interface + interface + "</devices></domain>";
  EXPECT_THROW((void)domain_xml(input), std::invalid_argument);
}

TEST(Lab, FilterIsStoredInTheMetadata) {
  VmMetadata metadata;
  metadata.instance = {"a"};
  metadata.port_filter = port_filter_of(admitted(read_class("a\n", two_roles)).instances.front());
  ASSERT_TRUE(metadata.port_filter);
  EXPECT_EQ(read_metadata(metadata_xml(metadata))->port_filter, metadata.port_filter);
  EXPECT_FALSE(
      port_filter_of(admitted(read_class("a\n", "    isolate_seats: false\n")).instances[0])
          ->isolates());
}

TEST(RosterHeader, IsSkippedOrReported) {
  for (const char* line : {"student,email", "Student ID;E-Mail Address", "uid,first_name,x"}) {
    EXPECT_TRUE(read_roster_file(line).lines.empty()) << line;
  }
  for (const char* line : {"students", "alumno,correo", "student,Student"}) {
    EXPECT_EQ(read_roster_file(line).lines.size(), 1U) << line;
    EXPECT_TRUE(read_roster_file(line).warning.contains("gets a seat")) << line;
  }
  for (const char* line : {"ida", "student1,Student 1", "ana,Ana Key"}) {
    EXPECT_EQ(read_roster_file(line).lines.size(), 1U) << line;
    EXPECT_EQ(read_roster_file(line).warning, "") << line;
  }
}

}  // namespace
}  // namespace cierzo::test::lab_test
