// The checksum files of the distributions.
#include "resources/storage/cloud_images.hpp"

#include <gtest/gtest.h>

namespace cierzo::cloud_images_test {
namespace {

TEST(CloudImages, OnlyTheChecksumOfTheVeryFileIsFound) {
  const std::string sum(64, 'a'), other(64, 'b');
  const std::string others = other + "  d.img.xz\n" + other + "  old-d.img\n" + other +
                             "  d.img copy\n# d.img: 5 bytes\nMD5 (d.img) = abcd\n<html>\n";
  EXPECT_EQ(find_listed_checksum(others, "d.img"), "");
  EXPECT_EQ(find_listed_checksum(others + sum + sum + "  d.img\n", "d.img"), sum + sum);
  EXPECT_EQ(find_listed_checksum(others + std::string(64, 'A') + " *d.img\r\n", "d.img"), sum);
  EXPECT_EQ(find_listed_checksum(others + "SHA256 (d.img) = " + sum, "d.img"), sum);
}

}  // namespace
}  // namespace cierzo::cloud_images_test
