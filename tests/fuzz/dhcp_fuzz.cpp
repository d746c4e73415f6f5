// Fuzzes the two readers of DHCP packets. The input is an Ethernet frame from a guest.
#include <cstdint>
#include <cstdlib>

#include "resources/filter/lease_tracker.hpp"
#include "resources/guest/dhcp_reply.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace cierzo;
  const std::string_view frame(reinterpret_cast<const char*>(data), size);
  const std::string mac = "52:54:00:00:00:01";
  constexpr std::size_t headers = 14 + 20 + 8, message_type = headers + 242;
  if (size > headers) (void)make_dhcp_reply(frame.substr(headers), {{mac, "10.0.0.9", "10.0.0.1"}});

  // A reply counts only after a request with the same transaction ID.
  std::string request(frame);
  if (size > message_type) request[message_type] = 3;
  LeaseTracker tracker({mac, {"10.0.0.1"}, "10.0.0.0/24"});
  tracker.handle_dhcp_request(request);
  tracker.handle_dhcp_reply(frame, {});
  if (const auto lease = tracker.unchecked()) {
    if (!lease->address.starts_with("10.0.0.") || lease->address == "10.0.0.1") std::abort();
    tracker.record_conflict_check(lease->address, "", {});
  }
  tracker.handle_dhcp_request(frame);
  return 0;
}
