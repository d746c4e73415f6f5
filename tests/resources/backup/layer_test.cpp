// The layers of a disk, written and read as streams. tests/agent/worker/backup_disks_test.cpp gives
// them to qemu-img.
#include "resources/backup/layer.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace cierzo::layer_test {
namespace {

using Content = LayerMap::Content;
constexpr std::uint64_t cluster = layer_cluster_bytes, gib = 1 << 30;

// Each byte of the disk is the low byte of its cluster's number.
std::string layer_of(const LayerMap& map) {
  std::string layer;
  const auto fill = [](std::uint64_t offset, std::span<char> buffer) {
    for (char& byte : buffer) byte = static_cast<char>(offset++ / cluster);
  };
  write_layer(map, "below.qcow2", fill,
              [&](std::span<const char> bytes) { layer.append(bytes.data(), bytes.size()); });
  return layer;
}

TEST(Layer, HasOnlyItsClustersHoweverLargeTheDiskIs) {
  const std::uint64_t bytes = 8192 * gib + 512;
  LayerMap map(bytes);
  map.set(cluster + 1, cluster, Content::data);
  map.set(100 * gib, 1, Content::zeros);
  map.set(bytes - 1, 10 * cluster, Content::data);
  const std::string layer = layer_of(map);
  EXPECT_EQ(layer.size(), map.file_bytes());
  EXPECT_LT(layer.size(), 1U << 20);

  std::map<std::uint64_t, std::string> found;
  LayerReader reader(bytes, [&](std::uint64_t offset, std::span<const char> content) {
    found[offset].assign(content.begin(), content.end());
  });
  for (std::size_t at = 0; at < layer.size(); at += 1000) {
    EXPECT_FALSE(reader.is_complete());
    ASSERT_TRUE(reader.add(std::string_view(layer).substr(at, 1000)));
  }
  EXPECT_TRUE(reader.is_complete());
  const std::map<std::uint64_t, std::string> expected{{cluster, std::string(cluster, '\1')},
                                                      {2 * cluster, std::string(cluster, '\2')},
                                                      {100 * gib, ""},
                                                      {8192 * gib, std::string(512, '\0')}};
  EXPECT_TRUE(found == expected);
}

TEST(Layer, IsRefusedIfItIsOfAnotherDiskOrRefersToAFileOfTheHost) {
  LayerMap map(gib);
  map.set(0, 1, Content::data);
  const std::string layer = layer_of(map);
  const auto is_accepted = [](const std::string& input, std::uint64_t bytes) {
    LayerReader reader(bytes, [](std::uint64_t, std::span<const char>) {});
    return reader.add(input) && reader.is_complete();
  };
  EXPECT_TRUE(is_accepted(layer, gib));
  EXPECT_FALSE(is_accepted(layer, gib + 512));
  EXPECT_FALSE(is_accepted(layer + std::string(cluster, 'x'), gib));
  EXPECT_FALSE(is_accepted(std::string(layer.size(), '\0'), gib)) << "a placeholder";
  std::string with_data_file = layer;
  with_data_file[79] = 4;
  EXPECT_FALSE(is_accepted(with_data_file, gib));
}

}  // namespace
}  // namespace cierzo::layer_test
