// Adds images to the image directory of this host. The cluster copies them
// from there. An image is never replaced, because disks hold only their differences from it.
#pragma once

#include <optional>
#include <string>

#include "agent/images/client.hpp"
#include "resources/storage/import/importer.hpp"

namespace cierzo::images {

// The methods throw TaskError, or Refused if a file operation fails.
class ImageDirectory {
 public:
  // Fails if this user cannot write to the directory, or the host is a witness.
  ImageDirectory(const AgentClient& agent, ImageImporter::Observer observer);

  [[nodiscard]] const api::LocalHostView& host() const { return host_; }
  [[nodiscard]] const ImageImporter& importer() const { return importer_; }

  // Returns the image if some host has it, and it was made from `origin`, a digest of its source.
  // Returns none if the name is free, and fails if it is not.
  [[nodiscard]] std::optional<api::ImageView> find(const std::string& image,
                                                   const std::string& origin) const;
  // Fails now if add() would refuse the name for this disk.
  void check_name(const std::string& image, const std::string& origin,
                  const HashedFile& disk) const {
    (void)claim(image, origin, disk.sha256);
  }
  // Installs the image unless the cluster has this very one, and waits until the leader lists it.
  [[nodiscard]] api::ImageView add(const std::string& image, const std::string& origin,
                                   const HashedFile& disk,
                                   const std::optional<DirectKernel>& kernel = {}) const;

 private:
  [[nodiscard]] api::ImageView claim(const std::string& image, const std::string& origin,
                                     const std::string& sha256) const;
  void await_listing(const std::string& image) const;

  const AgentClient& agent_;
  const api::LocalHostView host_;
  const ImageImporter importer_;
};

}  // namespace cierzo::images
