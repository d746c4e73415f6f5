// Decides a request whose cost the client controls. That happens in a child process with limits on
// time and memory, because a thread can be neither limited nor stopped. Main loop only.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "agent/api/call.hpp"

namespace cierzo::api {

struct Verdict {
  Verdict(ApiResponse to_send = {}) : response(std::move(to_send)) {}

  ApiResponse response;
  std::vector<election::CatalogChange> changes;  // To store before a success is answered.
  // The prefixes of the keys that it depends on, besides the declarations and the keys of
  // `changes`.
  std::vector<std::string> also_read;
  std::string next;  // Bytes for the handler's next step.
};

// Runs in the child, with the committed catalog. It is pure, and may use only what it owns.
using Decide = std::function<Verdict(const election::Catalog&)>;

struct ChildWork {
  Lane lane;  // `preview` or `change`. The requests of a lane take turns.
  Time give_up;
  // Copies the input when the request has its turn. It may answer the call and return null.
  std::function<Decide(Leader&)> prepare;
  // Takes the verdict. The default is store_verdict().
  std::function<void(Leader&, Verdict)> finish{};
};

// Answers the call itself if the term ends or the time passes. A child that fails has an error as
// its verdict. If the call mutates, `finish` gets a success only while the entries of the catalog
// that it depends on are unchanged; otherwise the work is repeated.
void decide_in_child(const Call& call, ChildWork work);

// Stores the changes of a success, and answers the call.
void store_verdict(const Call& call, Verdict verdict);

// Returns the strand that waits for the child processes of a lane.
[[nodiscard]] Strand child_strand(Lane lane);

}  // namespace cierzo::api
