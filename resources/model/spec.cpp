#include "resources/model/spec.hpp"

#include <charconv>
#include <cstdlib>

#include "resources/common/digest.hpp"
#include "resources/common/units.hpp"

namespace cierzo {
namespace {

// The image is last and takes the rest: it is the only part that an operator wrote.
constexpr const char* fields[] = {
    "memory=", "|vcpus=", "|disk=", "|template=", "|network=", "|channel=", "|image="};
constexpr const char* names[] = {"memory",  "vcpus",   "disk", "template",
                                 "network", "channel", "image"};
constexpr std::size_t field_count = 7;
constexpr std::size_t memory_field = 0, disk_field = 2, template_field = 3, network_field = 4,
                      channel_field = 5;

// Left out where they are `agent`: they are younger than the others.
bool is_young(std::size_t which) { return which == network_field || which == channel_field; }

std::string_view field(std::string_view digest, std::size_t which) {
  const std::string_view begin = fields[which];
  const std::size_t at = digest.find(begin);
  if (at == std::string_view::npos) return is_young(which) ? "agent" : "";
  digest.remove_prefix(at + begin.size());
  return which + 1 < field_count ? digest.substr(0, digest.find('|')) : digest;
}

std::string in_words(std::string_view digest, std::size_t which) {
  if (which == memory_field) return print_memory(size_of(digest).memory_kib);
  return std::string(field(digest, which));
}

}  // namespace

std::string network_name(NetworkBy network) {
  switch (network) {
    case NetworkBy::agent:
      return "agent";
    case NetworkBy::cloud_init:
      return "cloud-init";
    case NetworkBy::image:
      return "image";
  }
  std::abort();
}

std::string channel_name(const Ssh& ssh) {
  return ssh.user.empty() ? "agent" : "ssh as " + ssh.user;
}

std::string spec_digest(const Instance& instance) {
  const std::string parts[field_count] = {std::to_string(instance.memory_kib),
                                          std::to_string(instance.vcpus),
                                          instance.disk == Disk::local ? "local" : "shared",
                                          instance.domain_template.empty()
                                              ? "built-in"
                                              : sha256(instance.domain_template).substr(0, 16),
                                          network_name(instance.network),
                                          channel_name(instance.ssh),
                                          instance.image};
  std::string digest;
  for (std::size_t i = 0; i < field_count; ++i) {
    if (!is_young(i) || parts[i] != "agent") digest += fields[i] + parts[i];
  }
  return digest;
}

Size size_of(std::string_view digest) {
  Size size;
  const std::string_view memory = field(digest, 0), vcpus = field(digest, 1);
  std::from_chars(memory.data(), memory.data() + memory.size(), size.memory_kib);
  std::from_chars(vcpus.data(), vcpus.data() + vcpus.size(), size.vcpus);
  return size;
}

std::string image_of(std::string_view digest) {
  return std::string(field(digest, field_count - 1));
}

bool has_same_disks(std::string_view running, std::string_view wanted) {
  const auto same = [&](std::size_t which) {
    return field(running, which) == field(wanted, which);
  };
  return same(disk_field) && same(template_field) &&
         (field(wanted, disk_field) == "local" || same(field_count - 1));
}

std::string spec_difference(std::string_view running, std::string_view wanted) {
  if (running.empty() || running == wanted) return {};
  std::string text;
  for (std::size_t i = 0; i < field_count; ++i) {
    if (field(running, i) == field(wanted, i)) continue;
    if (!text.empty()) text += ", ";
    text += names[i];
    text += ' ';
    text += in_words(running, i);
    text += " -> ";
    text += in_words(wanted, i);
  }
  return text;
}

}  // namespace cierzo
