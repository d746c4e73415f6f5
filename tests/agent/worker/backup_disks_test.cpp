// Full and incremental backups of a disk in memory, with the real restic and qemu-img.
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <algorithm>
#include <filesystem>
#include <random>
#include <thread>

#include "agent/worker/backup/disks.hpp"
#include "agent/worker/backup/file_offer.hpp"
#include "agent/worker/backup/tasks.hpp"
#include "resources/backup/extract/mounted_disk.hpp"
#include "resources/os/files.hpp"
#include "tests/support/privileges.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::backup_disks_test {
namespace {

namespace fs = std::filesystem;
constexpr std::uint64_t cluster = layer_cluster_bytes;

class MemoryCapture final : public DiskCapture {
 public:
  MemoryCapture() { disks.push_back({"", content.size(), "first"}); }

  void write(std::uint64_t offset, std::uint64_t bytes, bool zeros = false) {
    for (char& byte : std::span(content).subspan(offset, bytes))
      byte = zeros ? '\0' : static_cast<char>(random_());
    changes.set(offset, bytes, zeros ? LayerMap::Content::zeros : LayerMap::Content::data);
  }
  void check() override {}
  LayerMap find_data(const CapturedDisk&) override {
    LayerMap map(content.size());
    for (std::uint64_t at = 0; at < content.size(); at += cluster) {
      if (!is_all_zeros(std::string_view(content).substr(at, cluster)))
        map.set(at, 1, LayerMap::Content::data);
    }
    return map;
  }
  LayerMap find_changes(const CapturedDisk&) override { return changes; }
  void read(const CapturedDisk&, std::uint64_t offset, std::span<char> buffer) override {
    content.copy(buffer.data(), buffer.size(), offset);
  }

  std::string content = std::string(200 * cluster + 512, '\0');
  LayerMap changes{content.size()};

 private:
  std::mt19937 random_;
};

class BackupDisks : public ::testing::Test {
 protected:
  BackupDisks() {
    // A key from `restic init` takes half a second to derive, in every call. This one has scrypt's
    // lowest cost.
    fs::copy(source_path("tests/agent/corpus/empty_repository"), root_ + "/nas",
             fs::copy_options::recursive);
    shell("cd nas; mkdir data index locks snapshots");
    repository_.open_or_create();
    capture_.write(0, 40 * cluster);
    capture_.write(200 * cluster, 512);
  }
  ~BackupDisks() override { fs::remove_all(root_); }

  static std::string make_root() {
    std::string name = fs::temp_directory_path() / "cierzo-disks-XXXXXX";
    return ::mkdtemp(name.data());
  }
  StoredDisk back_up() {
    StoredDisk stored;
    repository_.with_pack_check([&] {
      stored =
          store_disk(repository_,
                     {capture_, capture_.disks[0], "db", "storing", {"name=db"}, root_ + "/stage"},
                     last_, control_);
    });
    (*last_.mutable_disks())[""] = stored.chain;
    capture_.changes = LayerMap(capture_.content.size());
    return stored;
  }
  // Returns the disk of the last backup.
  std::string fetch() {
    const backup::Chain::Disk& chain = last_.disks().at("");
    backup::Manifest::Disk disk;
    disk.set_snapshot(chain.snapshot());
    disk.set_bytes(chain.bytes());
    for (int i = 0; i < chain.layers_size(); ++i) disk.add_layers(layer_name("db", i));
    remove_file(root_ + "/fetched");
    EXPECT_TRUE(fetch_disk(repository_, disk, root_ + "/fetched", control_));
    return file_text(root_ + "/fetched");
  }
  void shell(const std::string& script) {
    const ProgramResult result = run_program(
        {"sh", "-ec",
         "cd " + root_ + "; export RESTIC_REPOSITORY=nas RESTIC_PASSWORD=secret\n" + script},
        std::chrono::minutes(2));
    ASSERT_TRUE(result.ok) << result.output;
  }

  const std::string root_ = make_root();
  TaskControl control_;
  Restic repository_{{"nas", root_ + "/nas", "secret"}, root_, control_};
  MemoryCapture capture_;
  backup::Chain last_;
};

TEST_F(BackupDisks, AnIncrementReadsOnlyTheChangesAndOutlivesTheEarlierBackups) {
  const StoredDisk first = back_up();
  EXPECT_EQ(first.read_bytes, 41 * cluster);
  capture_.write(3 * cluster, cluster, true);
  capture_.write(150 * cluster, 100);
  const StoredDisk second = back_up();
  EXPECT_EQ(second.full_reason, "");
  EXPECT_EQ(second.read_bytes, cluster);
  capture_.write(150 * cluster + 50, cluster);
  EXPECT_EQ(back_up().full_reason, "");

  repository_.remove({first.chain.snapshot(), second.chain.snapshot()});
  EXPECT_TRUE(fetch() == capture_.content);
  shell(R"(restic --no-cache restore latest --tag name=db --target layers
           for layer in layers/*; do qemu-img check -q -f qcow2 "$layer"; done
           qemu-img convert -f qcow2 -O raw "$layer" converted)");
  EXPECT_TRUE(file_text(root_ + "/converted") == capture_.content);
}

// With a repaired index, restic reads the placeholder of the first layer, and would store its
// zeros.
TEST_F(BackupDisks, ALostPackOrAPrunedParentEndsInAFullBackup) {
  (void)back_up();
  shell("rm $(ls -S nas/data/*/* | head -1)");
  capture_.write(0, 1);
  const Outcome refused = guarded([&] { (void)back_up(); });
  EXPECT_EQ(refused.kind, FailureKind::damaged);
  EXPECT_TRUE(refused.text.ends_with("its index is now repaired, so make the backup again"))
      << refused.text;
  const StoredDisk healed = back_up();
  EXPECT_NE(healed.full_reason, "");
  EXPECT_TRUE(fetch() == capture_.content);

  shell("restic --no-cache forget " + healed.chain.snapshot());
  EXPECT_EQ(back_up().full_reason, "the repository no longer has all data of the previous backup");
}

TEST_F(BackupDisks, ALayerThatLinksToAFileOfTheHostIsNotMounted) {
  SKIP_WITHOUT_ROOT();
  (void)back_up();
  shell(R"(restic --no-cache restore latest --target layers; cd layers; mv db.* regular
           ln -s "$PWD/regular" link; restic --no-cache -r ../nas backup --tag crafted .)");
  std::string damage, snapshot;
  for (const StoredSnapshot& stored : repository_.snapshots(damage)) {
    if (stored.tags == Restic::Words{"crafted"}) snapshot = stored.id;
  }
  const auto error_of = [&](const std::string& layer) {
    const LayeredDisk disk{"crafted", snapshot, {layer}, capture_.content.size()};
    make_private_directory(root_ + "/" + layer);
    return guarded([&] { (void)MountedDisk(repository_, disk, root_ + "/" + layer, control_); })
        .text;
  };
  EXPECT_EQ(error_of("regular"), "");
  EXPECT_EQ(error_of("link"), "a layer of the disk is not valid");
}

TEST_F(BackupDisks, AnotherDiskOrAnUntrackedOneIsStoredInFull) {
  (void)back_up();
  capture_.disks[0].identity = "second";
  EXPECT_EQ(back_up().full_reason, "the disk or its image was replaced");
  capture_.disks[0].untracked = "its bitmap is gone";
  EXPECT_EQ(back_up().full_reason, "its bitmap is gone");
  (*last_.mutable_disks())[""].set_bytes(cluster);
  EXPECT_EQ(back_up().full_reason, "its size has changed");
}

TEST_F(BackupDisks, EachRepositoryHasAMarkOfItsOwn) {
  const auto open = [&](const char* url) { return ChainRecord(root_ + "/chains", "db", url); };
  const ChainRecord near = open("/near");
  near.replace({});
  const ChainRecord far = open("/far");
  EXPECT_EQ(far.tracking().since, "");
  far.replace({});
  const ChangeTracking again = open("/near").tracking();
  EXPECT_EQ(again.since, near.tracking().next);
  EXPECT_EQ(again.kept, (std::set{near.tracking().next, far.tracking().next}));
  write_whole_file(root_ + "/chains/db", "damaged");
  EXPECT_EQ(open("/near").tracking().since, "");
}

TEST_F(BackupDisks, TheChangesOnAllEarlierHostsAreCarriedOrTheDiskIsLeftOut) {
  const auto record = [&](const std::string& host) {
    return ChainRecord(root_ + host, "db", "/nas");
  };
  const auto migrate = [&](const std::string& from, const std::string& to,
                           const DepartedDisks::Changes& changes) {
    adopt_chains(root_ + to, "db",
                 pack_chains(root_ + from, "db", {"to" + to, "", {{"", changes}}}),
                 {{"", "on" + to}});
    return record(to).last().disks().size();
  };
  const std::uint64_t bytes = 9 * cluster + 512;
  backup::Chain chain;
  (*chain.mutable_disks())[""].set_identity("on/a");
  (*chain.mutable_disks())[""].set_bytes(bytes);
  record("/a").replace(chain);
  const ChangedRanges first{{0, 4 * cluster}, {9 * cluster, 512}};
  const ChangedRanges second{{cluster, cluster}, {3 * cluster, 2 * cluster}};
  migrate("/a", "/b", {"on/a", bytes, {{record("/a").tracking().since, first}}});
  migrate("/b", "/c", {"on/b", bytes, {{"to/b", second}}});
  EXPECT_EQ(record("/c").tracking().since, "to/c");
  EXPECT_EQ(record("/c").tracking().carried.at(""),
            (ChangedRanges{{0, 5 * cluster}, {9 * cluster, cluster}}));
  EXPECT_EQ(migrate("/b", "/c", {"on/b", bytes, {{"another mark", second}}}), 0U);
  EXPECT_EQ(migrate("/b", "/c", {"another disk", bytes, {{"to/b", second}}}), 0U);
  EXPECT_EQ(migrate("/b", "/c", {"on/b", 2 * bytes, {{"to/b", second}}}), 0U);
}

TEST(SavedDeclaration, AChildProcessValidatesIt) {
  DesiredResource saved;
  saved.resource = std::make_shared<const Resource>();
  saved.type = std::make_shared<const Type>();
  rusage before{}, after{};
  ::getrusage(RUSAGE_CHILDREN, &before);
  const Outcome outcome = guarded([&] { require_valid_record(saved); });
  ::getrusage(RUSAGE_CHILDREN, &after);
  EXPECT_TRUE(outcome.text.starts_with("the declaration in the backup is invalid")) << outcome.text;
  EXPECT_GT(after.ru_minflt, before.ru_minflt);
}

TEST_F(BackupDisks, ACopyHasEveryByteUpToAnUnalignedEnd) {
  copy_disk(capture_, capture_.disks[0], root_ + "/copy.raw", "copying", control_);
  EXPECT_TRUE(file_text(root_ + "/copy.raw") == capture_.content);
}

TEST_F(BackupDisks, ASparseCopyReachesAnotherHostDespiteRepeatedSignals) {
  copy_disk(capture_, capture_.disks[0], root_ + "/copy.raw", "copying", control_);
  jobs::FileOffer offer;
  add_offered_file(offer, "", root_ + "/copy.raw");
  jobs::Task task;
  for (const std::uint32_t part : {0U, 1U}) (*task.mutable_partners())[part].set_host(part + 1);
  RunningTask first(task), provider(task);
  first.send_signal = provider.send_signal = [&](HostId to, const jobs::Signal& sent) {
    for (int i = 0; i < 2; ++i)
      (to.value == 1 ? first : provider).add_signal({HostId{3 - to.value}, sent.text()});
  };
  Transfers transfers;
  const std::jthread serving(
      [&] { (void)guarded([&] { serve_files(provider, transfers, [&] { return offer; }); }); });
  FileFetcher fetcher(first, root_);
  std::string path;
  EXPECT_NO_THROW(path = fetcher.fetch(1, fetcher.await_offer(1), "", "the disk"));
  provider.control.cancel("the test has ended");
  EXPECT_NE(path, root_ + "/copy.raw");
  EXPECT_TRUE(file_text(path) == capture_.content);
}

}  // namespace
}  // namespace cierzo::backup_disks_test
