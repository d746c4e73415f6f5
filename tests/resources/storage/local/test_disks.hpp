// Disks with shorter calls, for tests that need only an instance's name.
#pragma once
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {

class TestDisks : public Disks {
 public:
  using Disks::Disks;
  using Disks::prepare;

  bool prepare(const InstanceName& name, const Image& image, bool fresh,
               const Incarnation& incarnation) const {
    return prepare({instance(name, image), incarnation, fresh}, image);
  }
  void prepare_incoming_migration(const InstanceName& name, const Image& image,
                                  std::optional<std::uint64_t> bytes) const {
    Disks::prepare_incoming_migration(instance(name, image), image, bytes);
  }

  static Instance instance(const InstanceName& name, const Image& image) {
    Instance made;
    made.name = name;
    made.image = image.path.substr(image.path.rfind('/') + 1);
    return made;
  }
};

}  // namespace cierzo
