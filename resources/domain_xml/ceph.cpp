#include "resources/domain_xml/ceph.hpp"

#include <pugixml.hpp>

#include "resources/common/digest.hpp"

namespace cierzo {
namespace {

// Disks name the secret by its usage, which is the same on every host.
std::string secret_usage(const CephLogin& login) { return "cierzo client." + login.user; }

void add_monitor(pugi::xml_node source, std::string address) {
  pugi::xml_node host = source.append_child("host");
  std::string port;
  if (const std::size_t colon = address.rfind(':');
      colon != address.npos && !address.ends_with(']')) {
    port = address.substr(colon + 1);
    address.erase(colon);
  }
  std::erase_if(address, [](char c) { return c == '[' || c == ']'; });
  set_attribute(host, "name", address);
  if (!port.empty()) set_attribute(host, "port", port);
}

}  // namespace

std::string ceph_secret_xml(const CephLogin& login) {
  pugi::xml_document document;
  pugi::xml_node secret = add_child(document, "secret", {{"ephemeral", "yes"}, {"private", "yes"}});
  set_text(secret, "uuid", uuid_from_digest(sha256(secret_usage(login))));
  pugi::xml_node usage = add_child(secret, "usage", {{"type", "ceph"}});
  set_text(usage, "name", secret_usage(login));
  return printed(secret);
}

void convert_to_rbd(pugi::xml_node disk, const CephLogin& login) {
  set_attribute(disk, "type", "network");
  remove_all(disk, "backingStore");
  pugi::xml_node source = disk.child("source");
  set_attribute(source, "protocol", "rbd");
  set_attribute(source, "name", source.attribute("file").value());
  source.remove_attribute("file");
  for (const std::string& monitor : login.monitors) add_monitor(source, monitor);
  pugi::xml_node auth = add_child(source, "auth", {{"username", login.user}});
  add_child(auth, "secret", {{"type", "ceph"}, {"usage", secret_usage(login)}});
  // A write is in Ceph when the guest sees it complete, and a fenced VM pauses at its next I/O.
  pugi::xml_node driver = disk.child("driver");
  set_attribute(driver, "cache", "none");
  set_attribute(driver, "error_policy", "stop");
  set_attribute(driver, "rerror_policy", "stop");
  if (!driver.attribute("discard")) set_attribute(driver, "discard", "unmap");
}

}  // namespace cierzo
