#include "resources/model/cloud/overflow.hpp"

#include "manifests/join.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

std::string describe_return(Duration after) {
  if (after == return_after_default) return {};
  return after == Duration::zero() ? ", no return" : ", return after " + format_duration(after);
}

std::string describe_overflow(const Overflow& overflow) {
  return "up to " + std::to_string(overflow.max) + (overflow.spot ? " spot" : "") +
         (overflow.max == 1 ? " instance " : " instances ") + (overflow.only ? "only " : "") +
         "in cloud " + overflow.cloud + ", image " + overflow.image +
         (overflow.types.size() == 1 ? ", type " : ", types ") +
         manifests::join(overflow.types, ", ") + describe_return(overflow.return_after);
}

}  // namespace

const Overflow* find_overflow_for_cloud(const std::vector<Overflow>& clouds,
                                        const std::string& cloud) {
  return find_by(clouds, &Overflow::cloud, cloud);
}

int max_cloud_instances(const std::vector<Overflow>& clouds) {
  int total = 0;
  for (const Overflow& overflow : clouds) total += overflow.max;
  return total;
}

std::string to_string(const std::vector<Overflow>& clouds) {
  return clouds.empty() ? "off" : manifests::join(clouds, "; then ", describe_overflow);
}

}  // namespace cierzo
