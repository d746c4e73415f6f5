// `status --watch`: what has changed since the last look, and how far what is under way has come.
// Pure: fed with one status after the other.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "agent/ctl/output/format.hpp"
#include "agent/proto/api.pb.h"
#include "resources/common/ids.hpp"

namespace cierzo::ctl {

class Watch {
 public:
  // One line for each host and instance whose state is another than at the last look, and for
  // another leader. `elapsed` is since the watching began. The first look changes nothing.
  [[nodiscard]] std::vector<std::string> look(const api::StatusView& view, Duration elapsed);

  // A bar for each resource that is on its way, and a line for each machine that boots, is
  // configured, drains or stops, with how long it has been seen doing that. Empty: nothing is.
  [[nodiscard]] std::string progress(const api::StatusView& view, const Look& look) const;

 private:
  struct Seen {
    std::string state;
    Duration since{};
    bool from_begin = true;  // It may have been so for longer.
  };
  void note(const std::string& what, const std::string& state, const std::string& more,
            std::vector<std::string>& lines);

  std::map<std::string, Seen> seen_;  // "host node1", "web-server-1"
  Duration now_{};
  bool first_ = true;
};

// "[=====>    ]" of so many characters, its brackets included.
[[nodiscard]] std::string bar(std::size_t done, std::size_t all, std::size_t characters);

}  // namespace cierzo::ctl
