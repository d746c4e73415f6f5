// The names by which the simulators select a mutation, such as "4-own". A name such as "25-3"
// stands for clause 3 of rule 25 (disk replication).
#pragma once
#include <array>
#include <optional>
#include <string>
#include <vector>

#include "resources/common/mutation.hpp"

namespace cierzo::election {

// In the order of the enumerators.
inline constexpr std::array<const char*, static_cast<std::size_t>(Mutation::count)> mutation_names =
    {"4",
     "4-own",
     "5",
     "7",
     "8",
     "8-deadline",
     "8-every-term",
     "9-granted",
     "10-late",
     "12",
     "12-boot",
     "14",
     "14-stopped",
     "14-seen-since",
     "15",
     "15-last-led",
     "16",
     "17",
     "17-boot",
     "17-epoch",
     "20",
     "20-follows",
     "20-unsynced",
     "22",
     "22-unjoined",
     "22-alone",
     "22-suffice",
     "22-called",
     "22-led",
     "23-both-quorums",
     "23-one-at-a-time",
     "23-committed-first",
     "23-newest-seen",
     "34-expired",
     "34-inherited",
     "34-late",
     "34-listed",
     "34-returned",
     "25-1",
     "25-2",
     "25-3",
     "25-4",
     "25-5",
     "25-6",
     "25-7",
     "25-8",
     "25-9",
     "25-11",
     "25-12",
     "25-13",
     "25-14",
     "29-2",
     "29-4",
     "35-1",
     "35-2",
     "35-3",
     "35-4",
     "35-5",
     "37-2",
     "37-3",
     "39-1",
     "39-2",
     "39-3",
     "40"};

inline std::vector<Mutation> all_mutations() {
  std::vector<Mutation> all;
  for (std::size_t i = 0; i < mutation_names.size(); ++i) all.push_back(static_cast<Mutation>(i));
  return all;
}

inline std::string to_string(Mutation mutation) {
  return mutation_names.at(static_cast<std::size_t>(mutation));
}

inline std::optional<Mutation> mutation_named(const std::string& name) {
  for (const Mutation mutation : all_mutations())
    if (to_string(mutation) == name) return mutation;
  return std::nullopt;
}

}  // namespace cierzo::election
