// Incarnations that libvirt could not be told. It changes nothing of a domain while it waits for
// the domain's process, and one that the guard has stopped says nothing: whoever asked for the
// domain's figures then, such as a monitoring program, or started libvirtd anew, would keep it from
// ever being continued. A file says it instead, before the copy runs (rule 16), and for as long as
// it does.
#pragma once
#include <string>

#include "resources/domain_xml/domain.hpp"
#include "resources/providers/libvirt/process_watch.hpp"

namespace cierzo {

class PendingIncarnations {
 public:
  explicit PendingIncarnations(std::string folder) : folder_(std::move(folder)) {}

  // Throws Refused where it cannot be written. Of each name one is kept, the last.
  void write(const ProcessName& domain, const Incarnation& incarnation) const;
  // Puts it into what libvirt says of that domain, where it is newer.
  void apply(const ProcessName& domain, VmMetadata& metadata) const;
  void forget(const std::string& name) const;

 private:
  [[nodiscard]] std::string path_of(const std::string& name) const { return folder_ + "/" + name; }
  std::string folder_;
};

}  // namespace cierzo
