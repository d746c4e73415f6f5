// Reads files from real file systems with the confined programs.
#include "resources/backup/extract/guest_files.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <map>

#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::guest_files_test {
namespace {

using Files = std::map<std::string, std::string>;

class GuestDisk : public ::testing::Test {
 protected:
  void SetUp() override {
    SKIP_WITHOUT_ROOT();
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
  Files extract(const std::string& path, const std::string& partition = {}) {
    Files files;
    std::string current;
    const GuestFileSink sink{[&](const GuestEntry& entry) {
                               files[current = entry.path] = entry.is_directory() ? "/" : "";
                             },
                             [&](std::string_view data) { files[current] += data; }};
    GuestDiskReader reader(disk_, "", control_);
    skipped_ = reader.read(reader.find(path, partition), sink);
    return files;
  }
  std::string error_of(const std::string& path, const std::string& partition = {}) {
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

// On a host with several CPUs, libext2fs reads the bitmaps of so many block groups in threads.
// e2fsck needs them to free a file that was deleted while it was open.
TEST_F(GuestDisk, AFileSystemOfOrdinarySizeIsRead) {
  shell(R"sh(echo gone >tree/open; mkfs.ext4 -q -d tree disk 10G
             inode=$(debugfs -R 'stat /open' disk | sed -n 's/^Inode: \([0-9]*\).*/\1/p')
             printf 'unlink /open\nsif <%s> links_count 0\nssv last_orphan %s\n' $inode $inode |
               debugfs -w -f - disk)sh");
  EXPECT_EQ(extract("/etc/motd"), (Files{{"", "old\n"}}));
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
  EXPECT_EQ(extract("/etc/motd", "1"), (Files{{"", "old\n"}}));
  EXPECT_EQ(
      error_of("/etc/motd", "3"),
      "partition 3 (vfat) can be read only after you install the package guestfish on this host");
  EXPECT_NE(error_of("/", "4").find("only in partition 1 (ext2) and"), std::string::npos);

  GuestDiskReader reader(disk_, root_ + "/broken", control_);
  EXPECT_EQ(reader.find("/only", "").partition.name, "2");
  EXPECT_NE(control_.progress().step, "starting libguestfs");
  const std::string error = guarded([&] { (void)reader.find("/", "3"); }).text;
  EXPECT_NE(error.find("libguestfs has not started"), std::string::npos) << error;
}

TEST_F(GuestDisk, AListingIsSortedFilteredAndLimited) {
  shell("mkdir tree/etc/z; touch -d @1000 tree/etc/New; mkfs.ext4 -q -d tree disk 8M");
  GuestDiskReader reader(disk_, "", control_);
  const GuestFiles directory = reader.find("/etc", "");
  const std::vector<GuestEntry> all = reader.list(directory, "", 3).entries;
  ASSERT_EQ(all.size(), 3U);
  EXPECT_EQ(all[0].path + " " + all[1].path + " " + all[2].path, "z motd New");
  EXPECT_EQ(all[1].bytes, 4U);
  EXPECT_EQ(all[2].modified, 1000U);
  EXPECT_EQ(reader.list(directory, "", 1).omitted, 2U);
  EXPECT_EQ(reader.list(directory, "nE", 1).entries.at(0).path, "New");
}

TEST_F(GuestDisk, AnAnswerEndsOnlyWithItsMarker) {
  shell(": >disk");
  ConfinedProgram program(
      disk_, {"sh", "-c", "read a; id -u >/scratch/id; cat /scratch/id; echo $a; read b; echo en"},
      std::nullopt, control_, {Confinement::Kind::emulator});
  std::string answer;
  const auto collect = [&](std::string_view piece) { answer += piece; };
  program.write("enend\n");
  EXPECT_TRUE(program.read_answer("end\n", collect)) << program.errors();
  EXPECT_EQ(answer, "65533\nen");
  program.write("\n");
  EXPECT_FALSE(program.read_answer("end\n", collect));
}

TEST(Guestfish, NoNameBecomesACommand) {
  EXPECT_EQ(guestfish_quote("\"\n!\xff"), R"("\x22\x0a\x21\xff")");
  EXPECT_FALSE(guarded([] { (void)guestfish_quote(std::string(2048, 'a')); }).ok());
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
  EXPECT_EQ(output_of({"ls", "/"}), "bin disk lib lib64 sbin sys usr ");
  EXPECT_EQ(output_of({"grep", "-rh", "", "/sys"}), "0 0 ") << "only the pretended single CPU";
  EXPECT_EQ(output_of({"touch", "/file"}), "failed");
  EXPECT_EQ(output_of({"sh", "-c", "/bin/true; /bin/true"}), "failed");
}

}  // namespace
}  // namespace cierzo::guest_files_test
