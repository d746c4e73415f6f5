#include "tests/simulation/cluster/tunnel.hpp"

#include <optional>
#include <tuple>

namespace cierzo::simulation {

class Ways::End : public MigrationTunnel {
 public:
  End(Ways& ways, HostId host) : ways_(ways), host_(host) {}

  void open(HostId to, const InstanceName& who, const TunnelTicket&, Opened opened) override {
    if (!ways_.connected_(host_, to) || !ways_.admitted_.contains({to, host_, who})) {
      return opened({FailureKind::unreachable, "the target host refuses the tunnel"}, {});
    }
    const std::string name = "way " + std::to_string(++ways_.made_);
    ways_.open_[name] = {host_, to, who};
    opened({}, {name, name, name});
  }
  Outcome admit(HostId from, const InstanceName& who, TunnelTicket&) override {
    ways_.admitted_.insert({host_, from, who});
    return {};
  }
  void close(const InstanceName& who) override {
    std::erase_if(ways_.open_, [&](const auto& way) {
      return way.second.who == who && (way.second.from == host_ || way.second.to == host_);
    });
    std::erase_if(ways_.admitted_, [&](const auto& admission) {
      return std::get<0>(admission) == host_ && std::get<2>(admission) == who;
    });
  }

 private:
  Ways& ways_;
  const HostId host_;
};

std::optional<HostId> Ways::reach(const std::string& way) {
  const auto found = open_.find(way);
  if (found == open_.end()) return std::nullopt;
  const Way& it = found->second;
  if (connected_(it.from, it.to)) return it.to;
  open_.erase(found);
  return std::nullopt;
}

void Ways::lose(HostId host) {
  std::erase_if(open_,
                [&](const auto& way) { return way.second.from == host || way.second.to == host; });
  std::erase_if(admitted_, [&](const auto& admission) { return std::get<0>(admission) == host; });
}

std::unique_ptr<MigrationTunnel> Ways::tunnel(HostId of) {
  return std::make_unique<End>(*this, of);
}

}  // namespace cierzo::simulation
