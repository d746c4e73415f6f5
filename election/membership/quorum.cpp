// Members: quorum arithmetic, text encoding, and validation of changes.
// (rule 23: membership changes)
#include <algorithm>
#include <functional>
#include <set>
#include <sstream>

#include "election/membership/members.hpp"

namespace cierzo::election {
namespace {

constexpr const char* nothing = "-";  // Encodes an empty field.

std::string word(const std::string& text) { return text.empty() ? nothing : text; }
std::string unword(std::string text) { return text == nothing ? std::string() : text; }

const char* kind_of(const Member& member) {
  if (member.leaving) return "leaving";
  if (member.witness) return member.voter ? "witness" : "silent-witness";
  return member.voter ? "voter" : "plain";
}

bool read_member(std::istream& line, Member& member) {
  std::string kind;
  if (!(line >> member.id.value >> kind >> member.name >> member.address >> member.key))
    return false;
  member.name = unword(member.name);
  member.address = unword(member.address);
  member.key = unword(member.key);
  for (std::string mark, value; !(line >> std::ws).eof();) {
    if (!(line >> mark >> value)) return false;
    if (mark == "zone")
      member.zone = value;
    else if (mark == "next")
      member.next_key = value;
    else if (mark == "retired")
      member.retired_keys.push_back(value);
    else
      return false;
  }
  member.leaving = kind == "leaving";
  member.voter = kind == "voter" || kind == "witness";
  member.witness = kind == "witness" || kind == "silent-witness";
  return member.leaving || member.voter || member.witness || kind == "plain";
}

bool at_end(std::istream& line) { return (line >> std::ws).eof(); }

std::vector<HostId> voters_of(const std::vector<Member>& members) {
  std::vector<HostId> voters;
  for (const Member& member : members)
    if (member.voter) voters.push_back(member.id);
  return voters;
}

const Member* find_in(const std::vector<Member>& members, HostId id) {
  for (const Member& member : members)
    if (member.id == id) return &member;
  return nullptr;
}

// Returns the voters of `all` that `other` lacks, lists as non-voters, or lists with another key.
std::vector<HostId> voters_missing(const std::vector<Member>& all,
                                   const std::vector<Member>& other) {
  std::vector<HostId> missing;
  for (const Member& member : all) {
    const Member* same = find_in(other, member.id);
    const bool there = same != nullptr && same->voter && same->is_same_computer(member);
    if (member.voter && !there) missing.push_back(member.id);
  }
  return missing;
}

}  // namespace

std::vector<std::string> Member::addresses() const {
  std::vector<std::string> all{address};
  all.insert(all.end(), more_addresses.begin(), more_addresses.end());
  return all;
}

void Member::set_addresses(const std::vector<std::string>& all) {
  address = all.front();
  more_addresses.assign(all.begin() + 1, all.end());
}

Members::Members(std::vector<Member> members, std::vector<HostId> before, Stamp version)
    : all_(std::move(members)), before_(std::move(before)), version_(version) {
  std::sort(all_.begin(), all_.end(), [](const Member& a, const Member& b) { return a.id < b.id; });
  present_ = voters_of(all_);
  std::set<HostId> either(present_.begin(), present_.end());
  for (const HostId id : before_)
    if (id != HostId{}) either.insert(id);
  voters_.assign(either.begin(), either.end());
}

const Member* Members::find(HostId id) const {
  const auto at = std::lower_bound(all_.begin(), all_.end(), id,
                                   [](const Member& m, HostId wanted) { return m.id < wanted; });
  return at != all_.end() && at->id == id ? &*at : nullptr;
}

bool Members::is_voter(HostId id) const {
  return std::binary_search(voters_.begin(), voters_.end(), id);
}

bool Members::stays_voter(HostId id) const {
  return std::binary_search(present_.begin(), present_.end(), id);
}

std::string Members::name(HostId id) const {
  const Member* member = find(id);
  return member != nullptr ? member->name : "host " + std::to_string(id.value);
}

std::string Members::key(HostId id) const {
  const Member* member = find(id);
  return member != nullptr ? member->key : std::string();
}

bool Members::has_key(HostId id, const std::string& key) const {
  const Member* member = find(id);
  return member != nullptr ? member->has_key(key) : key.empty();
}

bool Members::has_computer(const Member& member) const {
  const Member* known = find(member.id);
  return known != nullptr && known->is_same_computer(member);
}

bool Members::has_quorum(const std::function<bool(HostId)>& has) const {
  for (const std::vector<HostId>* voters : {&present_, &before_}) {
    if (voters->empty()) continue;
    const auto count = std::count_if(voters->begin(), voters->end(), has);
    if (static_cast<std::size_t>(count) < quorum_of(voters->size())) return false;
  }
  return !present_.empty();
}

Time Members::quorum_expiry(const std::function<Time(HostId)>& until) const {
  Time reached = present_.empty() ? Time{} : Time::max();
  for (const std::vector<HostId>* voters : {&present_, &before_}) {
    if (voters->empty()) continue;
    std::vector<Time> ends;
    for (const HostId id : *voters) ends.push_back(until(id));
    const auto nth = ends.begin() + static_cast<std::ptrdiff_t>(quorum_of(ends.size()) - 1);
    std::nth_element(ends.begin(), nth, ends.end(), std::greater<>());
    reached = std::min(reached, *nth);
  }
  return reached;
}

std::string encode(const Members& members) {
  std::ostringstream out;
  const Stamp& version = members.version();
  out << "version " << version.term.counter << ' ' << version.term.owner.value << ' '
      << version.sequence << '\n';
  if (members.is_changing_voters()) {
    out << "before";
    for (const HostId id : members.former_voters()) out << ' ' << id.value;
    out << '\n';
  }
  for (const Member& member : members.all()) {
    out << "host " << member.id.value << ' ' << kind_of(member) << ' ' << word(member.name) << ' '
        << word(member.address) << ' ' << word(member.key);
    if (!member.zone.empty()) out << " zone " << member.zone;
    if (!member.next_key.empty()) out << " next " << member.next_key;
    for (const std::string& key : member.retired_keys) out << " retired " << key;
    out << '\n';
  }
  return out.str();
}

std::optional<Members> decode_members(const std::string& text) {
  Stamp version;
  std::vector<HostId> before;
  std::vector<Member> all;
  std::istringstream in(text);
  for (std::string whole; std::getline(in, whole);) {
    std::istringstream line(whole);
    std::string kind;
    line >> kind;
    if (kind == "version") {
      line >> version.term.counter >> version.term.owner.value >> version.sequence;
      if (!line) return std::nullopt;
    } else if (kind == "before") {
      for (HostId id; line >> id.value;) before.push_back(id);
      line.clear();
    } else if (kind == "host") {
      Member member;
      if (!read_member(line, member)) return std::nullopt;
      all.push_back(std::move(member));
    } else {
      return std::nullopt;
    }
    if (!at_end(line)) return std::nullopt;
  }
  if (!validate(all).empty()) return std::nullopt;
  return Members(std::move(all), std::move(before), version);
}

std::string encode_links(const Members& members) {
  std::string text;
  for (const Member& member : members.all()) {
    if (member.more_addresses.empty()) continue;
    text += std::to_string(member.id.value);
    for (const std::string& address : member.addresses()) text += ' ' + word(address);
    text += '\n';
  }
  return text;
}

std::optional<Members> members_of(const Configuration& configuration) {
  const auto members = decode_members(configuration.text);
  if (!members || configuration.links.empty()) return members;
  std::vector<Member> all = members->all();
  std::istringstream in(configuration.links);
  for (std::string whole; std::getline(in, whole);) {
    std::istringstream line(whole);
    HostId id;
    std::vector<std::string> addresses;
    line >> id.value;
    for (std::string address; line >> address;) addresses.push_back(unword(address));
    for (Member& member : all) {
      if (member.id == id && !addresses.empty() && member.address == addresses.front())
        member.set_addresses(addresses);
    }
  }
  return Members(std::move(all), members->former_voters(), members->version());
}

std::vector<std::string> validate(const std::vector<Member>& members) {
  std::vector<std::string> found;
  for (std::size_t i = 0; i < members.size(); ++i) {
    const Member& member = members[i];
    if (member.id.value == 0) found.push_back(member.name + ": id must be at least 1, got 0");
    for (std::size_t j = 0; j < i; ++j) {
      const Member& other = members[j];
      const auto report_duplicate = [&](const std::string& what) {
        found.push_back(member.name + ": " + what + " is already used by " + other.name);
      };
      if (other.id == member.id) report_duplicate("id " + std::to_string(member.id.value));
      if (!member.address.empty() && other.address == member.address)
        report_duplicate("address " + member.address);
      if (!member.key.empty() && other.has_key(member.key)) report_duplicate("key " + member.key);
      if (!member.next_key.empty() && other.has_key(member.next_key))
        report_duplicate("key " + member.next_key);
    }
  }
  if (voters_of(members).empty()) found.push_back("the cluster needs at least one voter");
  return found;
}

std::vector<std::string> membership_change_errors(const Members& from,
                                                  const std::vector<Member>& to) {
  std::vector<std::string> found = validate(to);
  for (std::size_t i = 0; i < to.size(); ++i)
    for (std::size_t j = 0; j < i; ++j)
      if (to[i].name == to[j].name && to[i].id != to[j].id)
        found.push_back("the name " + to[i].name + " is already used by host " +
                        std::to_string(to[j].id.value));
  const std::size_t added = voters_missing(to, from.all()).size();
  const std::size_t removed = voters_missing(from.all(), to).size();
  if (added > 1 || removed > 1) found.emplace_back("only one voter can change at a time");
  return found;
}

Members members_during_change(const Members& from, std::vector<Member> to, Stamp version) {
  const std::vector<HostId> gone = voters_missing(from.all(), to);
  if (gone.empty() && voters_missing(to, from.all()).empty())
    return Members(std::move(to), {}, version);
  std::vector<HostId> before;
  for (const HostId id : from.present_voters()) {
    // A new computer with the same ID must not vote in place of the old one.
    const Member* same = find_in(to, id);
    const bool replaced = same != nullptr && !from.has_computer(*same);
    before.push_back(replaced ? HostId{} : id);
  }
  for (const Member& member : from.all()) {
    if (find_in(to, member.id) != nullptr) continue;
    to.push_back(member);
    to.back().leaving = true;
    to.back().voter = to.back().witness = false;
  }
  return Members(std::move(to), std::move(before), version);
}

Members members_after_change(const Members& from, Stamp version) {
  std::vector<Member> members;
  for (const Member& member : from.all())
    if (!member.leaving) members.push_back(member);
  return Members(std::move(members), {}, version);
}

}  // namespace cierzo::election
