// The formats and backing chains of files whose headers a guest or a stranger has written.
#include "resources/storage/local/disk_format.hpp"

#include <gtest/gtest.h>

#include <filesystem>

#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {
namespace {

class DiskFormatTest : public testing::Test {
 protected:
  DiskFormatTest() {
    directory_ = mkdtemp(directory_.data());
    shell("mkdir images; ln -s images link; truncate -s 1M secret disk.img images/base.raw");
    instance_.image = directory_ + "/disk.img";
  }
  ~DiskFormatTest() override { std::filesystem::remove_all(directory_); }

  void shell(const std::string& script) const {
    const ProgramResult result =
        run_program({"sh", "-ec", "cd " + directory_ + "; " + script}, std::chrono::seconds(30));
    ASSERT_TRUE(result.ok) << result.output;
  }
  void forge_disk(const std::string& options) const {
    shell("qemu-img create -q -u -f qcow2 " + options + " disk.img 1M");
  }
  // Each call uses another host.
  Image start() const {
    return Disks(directory_ + "/images", directory_ + "/state").find_shared(instance_);
  }

  std::string directory_ = std::filesystem::temp_directory_path() / "cierzo-format-XXXXXX";
  Instance instance_;
};

TEST_F(DiskFormatTest, ARawDiskStaysRawUnderEveryName) {
  EXPECT_EQ(start().format, "raw");
  forge_disk("-b $PWD/secret -F raw");
  shell("ln -s disk.img link.qcow2");
  EXPECT_EQ(start().format, "raw");
  EXPECT_TRUE(start().backing.empty());
  EXPECT_EQ(format_of(directory_ + "/link.qcow2"), "raw");
}

TEST_F(DiskFormatTest, TheManifestDecidesForADiskThatWasForgedEarlier) {
  forge_disk("-b $PWD/secret -F raw");
  instance_.disk_format = "raw";
  EXPECT_EQ(start().format, "raw");
}

TEST_F(DiskFormatTest, OnlyAnImageMayLieBelowADisk) {
  for (const char* options : {"-b $PWD/secret -F raw", "-b $PWD/link/base.raw -F raw",
                              "-b nbd://10.0.0.1/a.qcow2 -F raw", "-o data_file=$PWD/data"}) {
    forge_disk(options);
    EXPECT_THROW((void)start(), Refused) << options;
    EXPECT_THROW(require_standalone(instance_.image, "qcow2", "it"), Refused) << options;
  }
  shell("qemu-img create -q -f qcow2 images/base.qcow2 1M");
  forge_disk("-b $PWD/images/base.qcow2 -F qcow2");
  EXPECT_EQ(start().backing.size(), 1U);
}

}  // namespace
}  // namespace cierzo
