// Reads files from real file systems with the confined programs.
#include "resources/backup/extract/guest_files.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <map>

#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::guest_files_test {
namespace {

using Files = std::map<std::string, std::string>;

class GuestDisk : public ::testing::Test {
 protected:
  void SetUp() override {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root, to be another user";  // CI runs as root.
    std::string name = std::filesystem::temp_directory_path() / "cierzo-extract-XXXXXX";
    root_ = ::mkdtemp(name.data());
    disk_ = {root_ + "/disk", root_ + "/root"};
    shell("mkdir -p root tree/etc; echo old >tree/etc/motd");
  }
  void TearDown() override { std::filesystem::remove_all(root_); }

  void shell(const std::string& script) {
    const ProgramResult result =
        run_program({"sh", "-ec", "cd " + root_ + "\n" + script}, std::chrono::minutes(1));
    ASSERT_TRUE(result.ok) << result.output;
  }
  // A directory has the content "/".
  Files extract(const std::string& path, unsigned partition = 0) {
    Files files;
    std::string current;
    const GuestFileSink sink{[&](const GuestEntry& entry) {
                               files[current = entry.path] = entry.is_directory ? "/" : "";
                             },
                             [&](std::string_view data) { files[current] += data; }};
    skipped_ =
        read_guest_files(disk_, find_guest_files(disk_, path, partition, control_), sink, control_);
    return files;
  }
  std::string error_of(const std::string& path, unsigned partition = 0) {
    return guarded([&] { (void)extract(path, partition); }).text;
  }

  std::string root_;
  ConfinedDisk disk_;
  TaskControl control_;
  std::uint64_t skipped_ = 0;
};

TEST_F(GuestDisk, OddNamesArriveButLinksAndLoopsDoNot) {
  shell(R"sh(mkdir 'tree/etc/a "b'
             printf 'debugfs: cat <12>' >"tree/etc/a \"b/$(printf 'new\nline')"
             ln -s /etc/shadow tree/etc/link; ln -s etc tree/alias; mkfifo tree/etc/fifo
             mkfs.ext4 -q -d tree disk 8M
             debugfs -w -R 'ln /etc /etc/loop' disk)sh");
  EXPECT_EQ(
      extract("/etc"),
      (Files{
          {"", "/"}, {"motd", "old\n"}, {"a \"b", "/"}, {"a \"b/new\nline", "debugfs: cat <12>"}}));
  EXPECT_EQ(skipped_, 3U);
  EXPECT_EQ(extract("/alias/a \"b").size(), 2U);
  EXPECT_NE(error_of("/etc/link").find("symbolic link"), std::string::npos);
  EXPECT_EQ(error_of("/nothing"), "the whole disk (ext4) does not have it");
}

// That is the state of a guest that was not frozen.
TEST_F(GuestDisk, AChangeThatIsOnlyInTheJournalCounts) {
  shell(R"sh(mkfs.ext4 -q -b 1024 -d tree disk 8M
             echo new >block; truncate -s 1024 block
             printf 'jo\njw -b %s block\njc\n' "$(debugfs -R 'bmap /etc/motd 0' disk)" |
               debugfs -w -f - disk)sh");
  EXPECT_EQ(extract("/etc/motd"), (Files{{"", "new\n"}}));
}

TEST_F(GuestDisk, ThePathChoosesThePartition) {
  shell(R"sh(truncate -s 16M disk
             entry() { printf "\0\0\0\0\203\0\0\0\0$1\0\0\0\40\0\0"; }  # Of 4 MiB.
             { entry '\10'; entry '\50'; entry '\110'; head -c 16 /dev/zero; printf '\125\252'; } |
               dd of=disk bs=1 seek=446 conv=notrunc
             mkfs.ext2 -q -F -E offset=1048576 -d tree disk 4M
             echo second >tree/etc/motd; echo here >tree/only
             mkfs.ext4 -q -F -E offset=5242880 -d tree disk 4M
             mformat -i disk@@9M -T 8192 ::)sh");
  EXPECT_EQ(extract("/only"), (Files{{"", "here\n"}}));
  EXPECT_NE(error_of("/etc/motd").find("choose one with --partition"), std::string::npos);
  EXPECT_EQ(extract("/etc/motd", 1), (Files{{"", "old\n"}}));
  EXPECT_TRUE(
      error_of("/etc/motd", 3).starts_with("partition 3 (vfat) is not supported. Only ext2"));
}

TEST_F(GuestDisk, ADamagedDirectoryIsAnErrorAndNotAnEmptyOne) {
  shell("mkfs.ext4 -q -d tree disk 8M; debugfs -w -R 'zap -f /etc 0' disk");
  EXPECT_TRUE(error_of("/").starts_with("its file system cannot be read")) << error_of("/");
}

TEST_F(GuestDisk, AProgramThatFillsTheFileSystemIsEnded) {
  shell("mkdir small; mount -t tmpfs -o size=1M small small; mkdir small/root; : >small/disk");
  const Outcome outcome = guarded([&] {
    ConfinedProgram program(
        {root_ + "/small/disk", root_ + "/small/root"},
        {"prlimit", "--cpu=5", "sh", "-c", "while :; do printf %4096s; done >/disk 2>&-"}, {},
        control_);
    (void)program.finish();
  });
  shell("umount small");
  EXPECT_EQ(outcome.kind, FailureKind::no_capacity) << outcome.text;
}

TEST_F(GuestDisk, AProgramHasNoPrivilegesAndSeesNothingOfTheHost) {
  shell(": >disk");
  const auto output_of = [&](const std::vector<std::string>& words) {
    ConfinedProgram program(disk_, words, {}, control_);
    std::string output;
    while (const auto line = program.read_until('\n')) output += *line + " ";
    return program.finish() == 0 ? output : "failed";
  };
  EXPECT_EQ(output_of({"id", "-u"}), "65533 ");
  EXPECT_EQ(output_of({"ls", "/"}), "bin disk lib lib64 sbin usr ");
  EXPECT_EQ(output_of({"touch", "/file"}), "failed");
  EXPECT_EQ(output_of({"sh", "-c", "/bin/true; /bin/true"}), "failed");
}

}  // namespace
}  // namespace cierzo::guest_files_test
