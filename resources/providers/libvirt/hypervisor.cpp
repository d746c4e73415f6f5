#include "resources/providers/libvirt/hypervisor.hpp"

#include <utility>

#include "resources/domain_xml/ceph.hpp"

namespace cierzo::libvirt {

Hypervisor::Hypervisor(const LibvirtConfig& config)
    : pending(config.state_directory + "/renewed"),
      frozen_guests(config.state_directory + "/backup/frozen"),
      events(std::make_shared<VmEventSink>()),
      processes(config.pid_directory,
                [sink = events](const std::string& domain, const Incarnation& incarnation) {
                  sink->emit(VmEvent::What::died, domain, incarnation);
                }),
      link(config.uri, events) {}

Hypervisor::~Hypervisor() {
  events->close();
  domains.drop_handles();
}

std::optional<DomainFound> Hypervisor::find(const InstanceName& name, Connection connection) {
  if (!connection) connection = link.get();
  auto found = find_domain(link, connection, name.value);
  if (found && is_standby(found->metadata)) return std::nullopt;
  if (found && found->metadata) pending.apply(found->name, *found->metadata);
  return found;
}

DomainFound Hypervisor::must_find(const InstanceName& name, const Incarnation& incarnation,
                                  const Connection& connection) {
  auto found = find(name, connection);
  if (!found) refuse(FailureKind::not_found, "VM " + name.value + " does not exist on this host");
  if (!found->metadata || found->metadata->incarnation != incarnation) {
    refuse(FailureKind::not_found, found->metadata
                                       ? "VM " + name.value + " has a different incarnation"
                                       : "VM " + name.value + " is not managed by Cierzo");
  }
  return std::move(*found);
}

std::optional<DomainFound> Hypervisor::find_guest(const InstanceName& name) {
  const auto connection = link.get();
  auto found = domains.listed(connection, name.value);
  if (!found) found = find(name, connection);
  if (!found || !found->metadata) return std::nullopt;
  // A call to a dead domain would block until libvirt has cleaned it up.
  if (processes.state(found->name) == ProcessState::dead) return std::nullopt;
  return found;
}

void Hypervisor::define_ceph_secret(const CephLogin& login, const std::string& key) {
  const auto connection = link.get();
  const Owned<virSecret> secret(
      virSecretDefineXML(connection.get(), ceph_secret_xml(login).c_str(), 0), &virSecretFree);
  const auto* bytes = reinterpret_cast<const unsigned char*>(key.data());
  if (!secret || virSecretSetValue(secret.get(), bytes, key.size(), 0) != 0)
    throw_last_libvirt_error(connection, "storing the Ceph key in libvirt");
}

void Hypervisor::write_metadata(const DomainFound& domain, const VmMetadata& metadata) {
  if (virDomainSetMetadata(domain.handle.get(), VIR_DOMAIN_METADATA_ELEMENT,
                           metadata_xml(metadata).c_str(), metadata_prefix, metadata_uri,
                           VIR_DOMAIN_AFFECT_LIVE) != 0) {
    throw_last_libvirt_error(domain.connection, "writing the metadata of " + domain.name.domain);
  }
  domains.forget(domain.name);
}

void Hypervisor::throw_last_libvirt_error(const Connection& connection, const std::string& what) {
  const auto error = last_error();
  throw Refused{outcome_of(link, connection, error, what)};
}

}  // namespace cierzo::libvirt
