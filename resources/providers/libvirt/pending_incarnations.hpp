// Stores the incarnations that could not be written into libvirt's metadata.
//
// libvirt changes nothing about a domain while it waits for the domain's process, and a self-fenced
// process does not respond. One query by a monitoring tool, or a restart of libvirtd, would then
// block the resume forever. So a file records the new incarnation before the VM runs.
// (rule 16: resume and incarnations)
#pragma once
#include <string>

#include "resources/domain_xml/domain.hpp"
#include "resources/providers/libvirt/process_watch.hpp"

namespace cierzo {

class PendingIncarnations {
 public:
  explicit PendingIncarnations(std::string directory) : directory_(std::move(directory)) {}

  // Replaces the entry for that domain name. Throws Refused.
  void write(const ProcessName& domain, const Incarnation& incarnation) const;
  // Updates the metadata from libvirt, if the stored incarnation is newer.
  void apply(const ProcessName& domain, VmMetadata& metadata) const;
  void forget(const std::string& name) const;

 private:
  [[nodiscard]] std::string path_of(const std::string& name) const {
    return directory_ + "/" + name;
  }
  std::string directory_;
};

}  // namespace cierzo
