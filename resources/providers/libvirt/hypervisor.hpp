// The state that the libvirt drivers of one host share: the connection to libvirtd, and what is
// known of its domains. Any thread may use it.
#pragma once
#include <memory>
#include <optional>
#include <string>

#include "resources/os/transfers.hpp"
#include "resources/providers/libvirt/backup/frozen_guests.hpp"
#include "resources/providers/libvirt/block_jobs.hpp"
#include "resources/providers/libvirt/connection.hpp"
#include "resources/providers/libvirt/domains.hpp"
#include "resources/providers/libvirt/factory.hpp"
#include "resources/providers/libvirt/migration.hpp"
#include "resources/providers/libvirt/pending_incarnations.hpp"

namespace cierzo::libvirt {

// True when the name can be the name of a file in one of our directories.
[[nodiscard]] inline bool is_file_name(const std::string& name) {
  return !name.empty() && name.front() != '.' && !name.contains('/') && !name.contains('\0') &&
         name.size() <= 200;
}

struct Hypervisor {
  explicit Hypervisor(const LibvirtConfig& config);
  Hypervisor(const Hypervisor&) = delete;
  Hypervisor& operator=(const Hypervisor&) = delete;
  ~Hypervisor();

  // The lookups throw Refused when libvirtd does not answer. They borrow a connection unless the
  // caller passes one.

  // Returns the domain that has this name now, even a foreign one, but no standby.
  [[nodiscard]] std::optional<DomainFound> find(const InstanceName& name,
                                                Connection connection = {});
  // Returns our domain with this incarnation, or refuses with `not_found`.
  [[nodiscard]] DomainFound must_find(const InstanceName& name, const Incarnation& incarnation,
                                      const Connection& connection = {});
  // Returns our live domain of this name. It uses the last poll, so frequent calls are cheap.
  [[nodiscard]] std::optional<DomainFound> find_guest(const InstanceName& name);
  // Gives libvirt the decoded key, which it passes to QEMU encrypted. The secret is ephemeral, so
  // each start and each arriving live migration defines it again.
  void define_ceph_secret(const CephLogin& login, const std::string& key);
  void write_metadata(const DomainFound& domain, const VmMetadata& metadata);
  // Throws this thread's last libvirt error as Refused.
  [[noreturn]] void throw_last_libvirt_error(const Connection& connection, const std::string& what);

  const PendingIncarnations pending;
  FrozenGuests frozen_guests;
  const std::shared_ptr<VmEventSink> events;
  DomainList domains;
  ProcessWatch processes;
  BlockJobs block_jobs;
  Transfers transfers;
  // The link is last so that it ends first, and nothing calls back into a destroyed member.
  Link link;
};

}  // namespace cierzo::libvirt
