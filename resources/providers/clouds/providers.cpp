#include "resources/providers/clouds/providers.hpp"

#include "resources/providers/ec2/settings.hpp"
#include "resources/providers/openstack/settings.hpp"

namespace cierzo {

const std::vector<CloudProvider>& cloud_providers() {
  static const std::vector<CloudProvider> table = {ec2::provider(), openstack::provider()};
  return table;
}

}  // namespace cierzo
