// Sends ARP requests from an interface that needs no address of its own.
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace cierzo::bridge {

// An interface's name and an IPv4 address, with the first byte as the most significant.
using ArpTarget = std::pair<std::string, std::uint32_t>;
using ArpReplies = std::map<ArpTarget, std::set<std::uint64_t>>;  // The MAC addresses that replied.

// Sends one request for each of a target's sender addresses, and repeats those without a reply. The
// sender 0.0.0.0 makes it a probe (RFC 5227, section 2.1.1), which changes no ARP cache.
//
// Waits 0.2 s if all targets reply, and otherwise 1 s. A target has no entry if its request could
// not be sent, for example without CAP_NET_RAW.
using ArpRequests = std::map<ArpTarget, std::vector<std::uint32_t>>;
[[nodiscard]] ArpReplies send_arp_requests(const ArpRequests& requests);

}  // namespace cierzo::bridge
