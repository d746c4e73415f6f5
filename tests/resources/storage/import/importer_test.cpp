// Imports real images of every format with the real qemu-img, including hostile and damaged ones.
#include "resources/storage/import/importer.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "resources/common/digest.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::importer_test {
namespace {

class ImporterTest : public testing::Test {
 protected:
  ImporterTest() {
    shell(
        "mkdir images; head -c 2M /dev/urandom >disk.raw; truncate -s 4M disk.raw;"
        "head -c 1M /dev/urandom >secret");
  }
  ~ImporterTest() override { std::filesystem::remove_all(directory_); }

  void shell(const std::string& script) const {
    const auto ended =
        run_program({"sh", "-ec", "cd " + directory_ + "; " + script}, std::chrono::seconds(60));
    EXPECT_TRUE(ended.ok) << script << ": " << ended.output;
  }
  // Returns the error, which is empty after a success.
  std::string import_file(const std::string& file, const std::string& name = "new.qcow2") const {
    return guarded([&] {
             const std::string path = directory_ + "/" + file;
             const HashedFile disk = importer_.to_qcow2(importer_.copy(path));
             importer_.install(disk.file, name, read_sidecar_kernel(path));
             EXPECT_EQ(disk.sha256, sha256(file_text(directory_ + "/images/" + name)));
           })
        .text;
  }
  void expect_refusal(const std::string& file, const std::string& words) const {
    const std::string error = import_file(file);
    EXPECT_NE(error.find(words), std::string::npos) << file << ": " << error;
    EXPECT_TRUE(std::filesystem::is_empty(directory_ + "/images")) << file;
  }

  const std::string directory_ = [] {
    std::string name = (std::filesystem::temp_directory_path() / "cierzo-import-XXXXXX").string();
    return std::string(mkdtemp(name.data()));
  }();
  const ImageImporter importer_{directory_ + "/images", [](const auto&, const auto&) {}};
};

TEST_F(ImporterTest, every_format_gives_the_same_disk_whatever_its_name) {
  for (const std::string make :
       {"cp disk.raw in", "qemu-img convert -O vmdk disk.raw in",
        "qemu-img convert -O vdi disk.raw in", "qemu-img convert -O vhdx disk.raw in",
        "qemu-img convert -O vpc -o force_size disk.raw in", "qemu-img convert -O qed disk.raw in",
        "gzip -1 <disk.raw >in", "qemu-img convert -O qcow2 disk.raw q; xz -0 <q >in",
        "tar -czf in disk.raw",
        "qemu-img convert -O vmdk -o subformat=streamOptimized disk.raw a.vmdk; echo >a.ovf;"
        "tar -cf in a.ovf a.vmdk"}) {
    shell("rm -f in images/*; " + make);
    EXPECT_EQ(import_file("in"), "") << make;
    shell(
        "qemu-img compare -f raw -F qcow2 disk.raw images/new.qcow2; test $(ls -A images) = "
        "new.qcow2");
  }
}

TEST_F(ImporterTest, a_qcow2_image_keeps_its_checksum) {
  shell("qemu-img convert -c -O qcow2 disk.raw in.img");
  EXPECT_EQ(import_file("in.img"), "");
  shell("cmp in.img images/new.qcow2");
}

TEST_F(ImporterTest, an_image_that_names_a_file_of_the_host_is_refused) {
  shell("qemu-img create -f qcow2 -F raw -b $PWD/secret backed; gzip -k backed");
  expect_refusal("backed", "needs the file");
  expect_refusal("backed.gz", "needs the file");
  shell("qemu-img create -f qed -F raw -b $PWD/secret backed.qed");
  expect_refusal("backed.qed", "needs the file");
  shell("qemu-img create -f qcow2 -o data_file=$PWD/data,data_file_raw=on external 1M");
  expect_refusal("external", "data is in another file");
  shell(
      "qemu-img create -f vmdk parent.vmdk 1M; qemu-img create -f vmdk -F vmdk -b $PWD/parent.vmdk "
      "child");
  expect_refusal("child", "needs the file");
  shell("qemu-img create -f vmdk -o subformat=monolithicFlat flat.vmdk 1M");
  expect_refusal("flat.vmdk", "only names other files");
  // A sparse header without a capacity makes QEMU follow the descriptor inside it.
  shell(
      "cp parent.vmdk hidden; dd if=/dev/zero of=hidden bs=1 seek=12 count=8 conv=notrunc;"
      "dd if=flat.vmdk of=hidden bs=512 seek=1 conv=notrunc,sync");
  expect_refusal("hidden", "only names other files");
  // QEMU would also take this for a descriptor.
  shell("sed 1d flat.vmdk >bare");
  expect_refusal("bare", "no disk image");
}

TEST_F(ImporterTest, a_truncated_image_is_refused) {
  for (const std::string options :
       {"qcow2", "qcow2 -c", "vmdk", "vmdk -o subformat=streamOptimized", "vdi", "vhdx", "vpc"}) {
    SCOPED_TRACE(options);
    shell(
        "rm -f in images/*; yes | head -c 4M | dd of=disk.raw bs=64k seek=32 iflag=fullblock;"
        "qemu-img convert -O " +
        options + " disk.raw in; truncate -s 1M in");
    EXPECT_NE(import_file("in"), "");
  }
  shell("rm -f images/*; gzip <disk.raw | head -c 100000 >in");
  expect_refusal("in", "decompressing failed");
}

TEST_F(ImporterTest, other_files_are_refused_with_what_they_are) {
  shell(
      ": >empty; echo '<!DOCTYPE html>' >page; seq 1000 >text; tar -cf none text;"
      "cp disk.raw b.raw; tar -cf two disk.raw b.raw; mkfifo pipe;"
      "cp disk.raw cd; printf CD001 | dd of=cd bs=1 seek=32769 conv=notrunc");
  shell("printf 'VMA\\0' | cat - disk.raw | gzip -1 >vma");
  expect_refusal("vma", "vma extract");
  shell("qemu-img create -f vmdk -o subformat=twoGbMaxExtentSparse split.vmdk 3G");
  expect_refusal("split-s001.vmdk", "one extent of a split VMDK");
  expect_refusal("empty", "it is empty");
  expect_refusal("page", "a web page");
  expect_refusal("text", "no disk image");
  expect_refusal("none", "contains no disk");
  expect_refusal("two", "several disks: disk.raw, b.raw");
  expect_refusal("cd", "an ISO image");
  expect_refusal("pipe", "neither a file nor a block device");
  expect_refusal("missing", "No such file");
}

TEST_F(ImporterTest, an_existing_image_and_its_kernel_are_never_replaced) {
  shell("echo one >linux; echo 'kernel: linux' >disk.raw.yaml");
  EXPECT_EQ(import_file("disk.raw"), "");
  shell("cp -r images before; echo two >linux; head -c 1M /dev/urandom >disk.raw");
  EXPECT_NE(import_file("disk.raw").find("already exists"), std::string::npos);
  shell("diff -r images before");
  EXPECT_EQ(file_text(read_sidecar(directory_ + "/images/new.qcow2.yaml")->kernel), "one\n");
}

TEST_F(ImporterTest, a_sidecar_cannot_name_files_of_the_host) {
  shell(
      "mkdir in; mv disk.raw in; ln -s ../secret in/linux; echo 'kernel: linux' >in/disk.raw.yaml");
  expect_refusal("in/disk.raw", "which is outside");
}

TEST_F(ImporterTest, a_canceled_import_leaves_nothing) {
  const ImageImporter importer(directory_ + "/images", [&](const std::string& step, const auto&) {
    EXPECT_TRUE(std::filesystem::is_empty(directory_ + "/images"));
    if (step.starts_with("converting")) refuse("canceled");
  });
  EXPECT_EQ(guarded([&] { (void)importer.to_qcow2(importer.copy(directory_ + "/disk.raw")); }).text,
            "canceled");
  EXPECT_TRUE(std::filesystem::is_empty(directory_ + "/images"));
}

TEST_F(ImporterTest, the_programs_run_without_root_and_read_files_that_only_root_can) {
  SKIP_WITHOUT_ROOT();
  shell("truncate -s 32M disk.raw; tar -czf in disk.raw; chmod 600 in disk.raw");
  bool has_looked = false;
  const ImageImporter importer(directory_ + "/images", [&](const auto&, const std::string& done) {
    if (done == format_bytes(0) || std::exchange(has_looked, true)) return;
    shell("pgrep -u 65533 -x tar");  // It waits for its output to be read.
  });
  EXPECT_EQ(importer.extract(directory_ + "/in", "disk.raw").file.size(), 32U << 20);
  importer_.install(importer_.flatten(directory_ + "/disk.raw", "raw"), "a.qcow2");
  shell("test $(stat -c %u:%a images/a.qcow2) = 0:600");
}

TEST_F(ImporterTest, an_image_that_escapes_the_checks_finds_no_file_of_the_host) {
  SKIP_WITHOUT_ROOT();
  shell("qemu-img create -f qcow2 -F raw -b /etc/passwd in");
  const HashedFile staged = importer_.copy(directory_ + "/in");
  const Outcome outcome = guarded([&] { (void)importer_.flatten(staged.file.path(), "qcow2"); });
  EXPECT_NE(outcome.text.find("'/etc/passwd': No such file"), std::string::npos) << outcome.text;
}

TEST(ImageNames, follow_from_the_source) {
  EXPECT_EQ(default_image_name("https://a.example/x/noble.img?token=a/b"), "noble.qcow2");
  EXPECT_EQ(default_image_name("/tmp/My VM.vmdk.xz"), "My-VM.qcow2");
  EXPECT_EQ(default_image_name("https://a.example/"), "image.qcow2");
  EXPECT_EQ(default_image_name("/tmp/Win 11.iso.xz"), "Win-11.iso");
  EXPECT_EQ(new_image_name_error("Win-11.iso", true), "");
  EXPECT_EQ(next_image_name("web-2.qcow2"), "web-3.qcow2");
  EXPECT_EQ(next_image_name("debian-12.qcow2"), "debian-12-2.qcow2");
  for (const char* name : {"", "a.raw", "../a.qcow2", ".qcow2", "-a.qcow2", "a b.qcow2"})
    EXPECT_NE(new_image_name_error(name), "") << name;
}

}  // namespace
}  // namespace cierzo::importer_test
