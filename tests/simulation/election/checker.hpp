// Checks the guarantees of LEADERSHIP.md from outside the code under test, in true time: S1 (one
// leader), S2 (one VM per instance), S3 (acknowledged writes) and S4 (commands).
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "election/leases/command_fencing.hpp"
#include "election/node.hpp"

namespace cierzo::simulation {

class Checker {
 public:
  void fail(Time at, const std::string& what);
  const std::vector<std::string>& failures() const { return failures_; }

  // S3. Values rise in the order of proposal, so reading a value below an acknowledged one shows a
  // lost write.
  void acknowledged(const std::string& key, std::uint64_t value);
  void reads(Time at, HostId leader, const election::Catalog& committed);

  // S3 for the membership: a leader never uses one that an acknowledged change has replaced.
  void changed_members(Stamp version);
  void uses_members(Time at, HostId leader, Stamp version);

  // S4. Tracks the highest term that each host has seen, across restarts.
  void seen_term(HostId host, Term term);
  struct Target {
    std::string boot;
    std::string state_id;
  };
  void obeyed(Time at, HostId host, const election::CommandHeader& header, const Target& truth);

 private:
  std::vector<std::string> failures_;
  std::map<std::string, std::uint64_t> acknowledged_;
  Stamp members_;
  std::map<HostId, Term> seen_terms_;
  std::map<HostId, std::set<Stamp>> obeyed_;
};

std::string text(Time at);    // "12.345678s"
std::string text(Term term);  // "(3,1)"

}  // namespace cierzo::simulation
