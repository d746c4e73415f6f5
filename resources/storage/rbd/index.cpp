#include "resources/storage/rbd/index.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <tuple>

#include "resources/os/error.hpp"

namespace cierzo {
NLOHMANN_JSON_SERIALIZE_ENUM(RetentionCause, {{RetentionCause::replaced, "replaced"},
                                              {RetentionCause::image_changed, "image_changed"},
                                              {RetentionCause::switched, "switched"},
                                              {RetentionCause::unused, "unused"}})
}  // namespace cierzo

namespace cierzo::rbd {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Device, name, bytes)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(ImageSet, id, image, root, volumes, fresh)

namespace {

using nlohmann::json;

std::string dump(const json& value) {
  return value.dump(-1, ' ', false, json::error_handler_t::replace);
}

Retained read_retained(const json& from) {
  return {{from.at("instance").get<std::string>()}, from.at("disks").get<ImageSet>(),
          from.at("cause").get<RetentionCause>(),   from.at("stateful").get<bool>(),
          from.at("at").get<std::int64_t>(),        from.at("reason").get<std::string>(),
          from.value("left_in_use", VolumePaths{}), from.value("version", "")};
}

Writer read_writer(const json& from) {
  const Term term{from.at("term").get<std::uint64_t>(), {from.at("owner").get<std::uint32_t>()}};
  return {{from.at("instance").get<std::string>()},
          from.at("cluster").get<std::string>(),
          from.at("host").get<std::string>(),
          {term, from.at("sequence").get<std::uint64_t>()},
          from.at("clients").get<Clients>()};
}

// The version with the highest rank is current. The command's incarnation counts before the number,
// so that whatever a lost host writes late loses against every later start. Incarnations of a
// cluster that this one has replaced cannot be compared, so its versions come first.
std::tuple<bool, std::string, std::string> rank_of_version(const Index& index,
                                                           const std::string& key) {
  const std::string version = key.substr(key.rfind('/') + 1);
  const bool is_own = std::ranges::any_of(
      index.clusters, [&](const auto& cluster) { return version.ends_with("." + cluster.first); });
  return {is_own, version.substr(version.find('.') + 1), version};
}

// A lost host can write about the disks of a resource long after its deletion. A new resource of
// the same name must not start on them.
// Versions of different clusters cannot be compared. With `or_foreign`, a deletion by the owner of
// the index counts as later than all versions of other clusters.
bool predates_deletion(const Index& index, const InstanceName& name, const std::string& version,
                       bool or_foreign) {
  const auto keys = index.deleted_keys.find(name);
  if (keys == index.deleted_keys.end()) return false;
  return std::ranges::any_of(keys->second, [&](const std::string& key) {
    const auto deletion = rank_of_version(index, key);
    const bool same_cluster = version.ends_with(key.substr(key.rfind('.')));
    return rank_of_version(index, version) < deletion &&
           (same_cluster || (or_foreign && std::get<bool>(deletion)));
  });
}

// A lost host can commit the disks of its start after those of a later VM were scaled in. They must
// not take the place of the disks that have the data.
bool predates_scale_in(const Index& index, const InstanceName& name, const std::string& key) {
  return std::ranges::any_of(index.retained, [&](const auto& entry) {
    const Retained& retained = entry.second;
    return retained.instance == name && retained.cause == RetentionCause::unused &&
           retained.version.ends_with(key.substr(key.rfind('.'))) &&
           rank_of_version(index, key) < rank_of_version(index, retained.version);
  });
}

// Precondition: the entries come in the order of their keys, except that `disks/` comes last.
void read_entry(const std::string& key, const std::string& value, Index& index) {
  const std::string name = key.substr(key.find('/') + 1);
  if (key.starts_with(cluster_key)) index.clusters[name] = value;
  const InstanceName instance{name.substr(0, name.find('/'))};
  if (key.starts_with(deleted_key)) index.deleted_keys[instance].push_back(key);
  if (key.starts_with(disks_key) && !predates_deletion(index, instance, key, false) &&
      !predates_scale_in(index, instance, key)) {
    const ImageSet disks = json::parse(value).get<ImageSet>();
    std::vector<std::string>& keys = index.disks_keys[instance];
    const auto rank = [&](const std::string& one) { return rank_of_version(index, one); };
    keys.insert(std::ranges::upper_bound(keys, rank(key), {}, rank), key);
    if (keys.back() == key) index.disks[instance] = disks;
  }
  if (key.starts_with(retained_key)) {
    Retained& retained = index.retained[name] = read_retained(json::parse(value));
    if (predates_deletion(index, retained.instance, retained.version, true))
      retained.cause = RetentionCause::switched;
  }
  if (key.starts_with(writer_key)) index.writers[name] = read_writer(json::parse(value));
  if (key.starts_with(trash_key)) index.trash.insert(name);
}

// The numbers have a fixed width, so that they can be compared as text.
std::string version_key(const InstanceName& name, std::uint64_t number, const Author& author) {
  const auto& [term, sequence] = author.incarnation;
  return fmt::format("{}{}/{:08x}.{:016x}.{:08x}.{:016x}.{}", disks_key, name.value, number,
                     term.counter, term.owner.value, sequence, author.cluster);
}

std::uint64_t version_number(const std::string& key) {
  return std::strtoull(key.c_str() + key.rfind('/') + 1, nullptr, 16);
}

}  // namespace

Index read_index(const Metadata& metadata) {
  Index index;
  std::vector<std::pair<std::string, std::string>> entries(metadata.begin(), metadata.end());
  std::ranges::stable_partition(
      entries, [](const auto& entry) { return !entry.first.starts_with(disks_key); });
  for (const auto& [key, value] : entries) {
    try {
      read_entry(key, value, index);
    } catch (const json::exception&) {
      refuse("the entry " + key + " of the index is damaged; repair it with: rbd image-meta set");
    }
  }
  // The entry of a retained set stays when the set becomes current, so that the set is still listed
  // if that version loses against the version of a later command.
  std::erase_if(index.retained, [&](const auto& entry) {
    const auto& [id, retained] = entry;
    const auto current = index.disks.find(retained.instance);
    if (!retained.disks.root.name.empty() || current == index.disks.end() ||
        !std::ranges::includes(images_of(current->second), images_of(retained.disks)))
      return false;
    index.restored_volumes[id] = retained.instance;
    return true;
  });
  for (const auto& [instance, disks] : index.disks) {
    index.retained.erase(disks.id);
    for (const std::string& image : images_of(disks)) index.trash.erase(image);
  }
  for (const auto& [id, retained] : index.retained) {
    for (const std::string& image : images_of(retained.disks)) index.trash.erase(image);
  }
  return index;
}

std::string next_disks_key(const Index& index, const InstanceName& name, const Author& author) {
  std::uint64_t number = 1;
  if (const auto keys = index.disks_keys.find(name); keys != index.disks_keys.end())
    number += version_number(keys->second.back());
  return version_key(name, number, author);
}

std::string fallback_disks_key(const InstanceName& name, const Author& author) {
  return version_key(name, 0, author);
}

std::string version_of(const Author& author) {
  const std::string key = version_key({}, 0, author);
  return key.substr(key.rfind('/') + 1);
}

bool has_newer_version(const Index& index, const InstanceName& name, const Author& author) {
  const auto keys = index.disks_keys.find(name);
  if (keys == index.disks_keys.end()) return false;
  return std::ranges::any_of(keys->second, [&](const std::string& key) {
    return key.ends_with("." + author.cluster) &&
           key > version_key(name, version_number(key), author);
  });
}

std::string encode(const ImageSet& disks) { return dump(disks); }

std::string encode(const Retained& retained) {
  return dump({{"instance", retained.instance.value},
               {"disks", retained.disks},
               {"cause", retained.cause},
               {"stateful", retained.stateful},
               {"at", retained.at},
               {"reason", retained.reason},
               {"left_in_use", retained.left_in_use},
               {"version", retained.version}});
}

std::string encode(const Writer& writer) {
  return dump({{"instance", writer.instance.value},
               {"cluster", writer.cluster},
               {"host", writer.host},
               {"term", writer.incarnation.term.counter},
               {"owner", writer.incarnation.term.owner.value},
               {"sequence", writer.incarnation.sequence},
               {"clients", writer.clients}});
}

std::set<std::string> images_of(const ImageSet& disks) {
  std::set<std::string> images;
  if (!disks.root.name.empty()) images.insert(disks.root.name);
  for (const auto& [name, volume] : disks.volumes) images.insert(volume.name);
  return images;
}

}  // namespace cierzo::rbd
