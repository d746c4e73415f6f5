// Formats the logins of a lab's seats for printing or for a mail merge. Pure.
#pragma once
#include <string>

#include "agent/proto/api.pb.h"

namespace cierzo::ctl {

// Returns a page without external references, which has one card for each seat.
[[nodiscard]] std::string cards_html(const api::SeatsView& view);

// Returns a header and one row for each VM (RFC 4180, with Unix line ends).
[[nodiscard]] std::string cards_csv(const api::SeatsView& view);

}  // namespace cierzo::ctl
