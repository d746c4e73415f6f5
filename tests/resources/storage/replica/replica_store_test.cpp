// Replicas on a host, with real qemu-img, qemu-io and qemu-storage-daemon on the loopback address.
#include "resources/storage/replica/replica_store.hpp"

#include <gtest/gtest.h>
#include <poll.h>
#include <sys/syscall.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <regex>
#include <sstream>
#include <thread>

#include "resources/os/direct_io.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/pid_file.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/storage/local/disk_check.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/nbd/ciphers.hpp"
#include "resources/storage/nbd/digests.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::replica_store_test {
namespace {

namespace fs = std::filesystem;

ProgramResult run(const std::vector<std::string>& words) {
  return run_program(words, std::chrono::seconds(20));
}

class ReplicaStoreTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string name = (fs::temp_directory_path() / "cierzo-replicas-XXXXXX").string();
    directory_ = mkdtemp(name.data());
    fs::create_directories(directory_ / "images");
    ASSERT_TRUE(run({"qemu-img", "create", "-q", "-f", "qcow2", image(), "4M"}).ok);
    disks_.emplace(directory_ / "images", directory_ / "state");
    // Tests run in parallel, so each process listens on an address of its own.
    const auto pid = static_cast<unsigned>(getpid());
    address_ = "127.1." + std::to_string(pid >> 8 & 255) + "." + std::to_string(pid & 255);
    store_.emplace(*disks_, NbdListener{address_, 17700, 17799});
  }
  void TearDown() override {
    for (const Replica& replica : list()) store_->erase(replica.instance, replica.generation);
    fs::remove_all(directory_);
  }

  std::string image() const { return directory_ / "images" / "a.qcow2"; }
  std::vector<Replica> list() {
    ClassUsages usage;
    std::vector<Replica> replicas = store_->list(usage);
    promised_ = usage[""].promised_bytes;
    return replicas;
  }
  Replicate serving(std::uint64_t generation) const {
    return {Replicate::Step::serve,
            generation,
            ResourceName{"db"},
            "a.qcow2",
            {"db-main-1-0123",
             fingerprint_image(image()),
             {{"", 4 << 20}, {"data", 8 << 20}},
             1 << 30}};
  }
  // Runs a qemu-io command on an export. An empty key means no TLS.
  ProgramResult through_server(const std::string& volume, const std::string& key,
                               const std::string& command) {
    write_whole_file(directory_.string() + nbd_key_file, std::string(nbd_user) + ":" + key + "\n");
    return run({"qemu-io", "--object",
                "tls-creds-psk,id=tls,endpoint=client,username=cierzo,dir=" + directory_.string(),
                "--image-opts",
                "driver=nbd,host=" + address_ + ",port=" + std::to_string(list().back().port) +
                    ",export=" + nbd_export_name(volume) + (key.empty() ? "" : ",tls-creds=tls"),
                "-c", command});
  }

  // Returns the cipher suite that the server agrees on with a client whose CPU has these flags.
  std::string cipher_suite_for(const std::set<std::string>& cpu_flags) {
    const std::string keys = store_->directory_of(name_, list().back().generation).path;
    const std::string log =
        run({"sh", "-c", R"(GNUTLS_DEBUG_LEVEL=4 "$@" 2>&1 | grep 'Selected cipher suite')", "sh",
             "qemu-io", "--object",
             "tls-creds-psk,id=tls,endpoint=client,username=cierzo,dir=" + keys +
                 ",priority=" + nbd_tls_priority(cpu_flags),
             "--image-opts",
             "driver=nbd,host=" + address_ + ",port=" + std::to_string(list().back().port) +
                 ",export=root,tls-creds=tls",
             "-c", "flush"})
            .output;
    std::string suite;
    std::istringstream(log.substr(log.rfind(' ') + 1)) >> suite;
    return suite;
  }

  // Makes replica 2 with one block of sevens on its volume, and closes it.
  void make_closed_replica() {
    store_->serve(name_, serving(2));
    ASSERT_TRUE(through_server("data", list().at(0).key.reveal(), "write -P 7 0 64k").ok);
    store_->confirm(name_, 2);
    (void)list();
    store_->stop(name_, 2);
  }
  Replicate reusing(std::uint64_t old, std::uint64_t generation) const {
    Replicate step = serving(generation);
    step.reuses = old;
    step.generations = {old};
    return step;
  }
  static void wait_while(const std::function<bool()>& holds) {
    const auto until = std::chrono::steady_clock::now() + std::chrono::minutes(1);
    while (holds()) {
      ASSERT_LT(std::chrono::steady_clock::now(), until) << "the replica's server takes too long";
      std::this_thread::sleep_for(std::chrono::milliseconds(5));  // The store has no events.
    }
  }
  Replica await_server() {
    wait_while([&] { return list().back().preparing; });
    return list().back();
  }
  std::string volume_of(std::uint64_t generation) const {
    return store_->directory_of(name_, generation).file("data");
  }
  // Returns the blocks in which the newest replica says that it differs from that file.
  Extents differences_from(const std::string& file) {
    TaskControl control;
    const std::string own = directory_ / "digests";
    clear_digests(own, 8 << 20);
    if (!file.empty()) hash_disks({{file, own}}, 0, control);
    const Replica replica = await_server();
    NbdClient digests(
        {address_, replica.port, store_->directory_of(name_, replica.generation).path},
        nbd_digests_name("data"), control);
    return find_differences(digests, own, 8 << 20);
  }

  const InstanceName name_{"db-main-1"};
  const Incarnation incarnation_{{3, {1}}, 7};
  fs::path directory_;
  std::string address_;
  std::uint64_t promised_ = 0;
  std::optional<Disks> disks_;
  std::optional<ReplicaStore> store_;
};

TEST_F(ReplicaStoreTest, AesIsUsedOnlyIfBothHostsHaveItsInstructions) {
  store_->serve(name_, serving(2));
  const std::string chacha = "GNUTLS_CHACHA20_POLY1305_SHA256";
  const bool server_has_aes = host_processor().flags.contains("aes");
  EXPECT_EQ(cipher_suite_for({"aes", "pclmulqdq"}),
            server_has_aes ? "GNUTLS_AES_128_GCM_SHA256" : chacha);
  EXPECT_EQ(cipher_suite_for({"aes"}), chacha);
  EXPECT_EQ(cipher_suite_for({"pclmulqdq"}), chacha);
}

TEST_F(ReplicaStoreTest, TheServerBypassesThePageCacheEvenAfterItHasReopenedADisk) {
  store_->serve(name_, serving(2));
  const std::string directory = store_->directory_of(name_, 2).path;
  set_snapshot_discard_passthrough(directory, nbd_node_name(1), true);
  const std::string nodes =
      call_nbd_server(directory, "query-named-block-nodes", R"({"flat":true})");
  const std::regex direct(R"("direct":true)");
  const auto direct_files =
      std::distance(std::sregex_iterator(nodes.begin(), nodes.end(), direct), {});
  EXPECT_EQ(direct_files, suits_direct_io(volume_of(2)) ? 2 : 0)
      << nodes;  // The root and the volume.
}

TEST_F(ReplicaStoreTest, AReplicaWhoseMarkerCannotBeReadIsNeitherMissingNorDeleted) {
  make_closed_replica();
  const std::string marker = store_->directory_of(name_, 2).path + "/replica";
  const std::string saved = directory_ / "marker";
  fs::rename(marker, saved);
  fs::create_symlink(marker, marker);  // Unlike a lack of permissions, a loop also stops root.
  const auto expect_unreadable = [&] {
    ClassUsages usage;
    UnreadableFiles unreadable;
    EXPECT_TRUE(store_->list(usage, &unreadable).empty());
    EXPECT_TRUE(unreadable[name_].starts_with(marker)) << unreadable[name_];
    EXPECT_NO_THROW(store_->serve(name_, serving(3)));
    EXPECT_TRUE(path_exists(volume_of(2)));
    store_->erase(name_, 3);
    fs::remove(marker);
  };
  expect_unreadable();
  write_whole_file(marker, "garbage");
  expect_unreadable();

  write_whole_file(fs::path(marker).parent_path().parent_path() / "stray.1", "");
  EXPECT_TRUE(list().empty());
  fs::rename(saved, marker);
  EXPECT_TRUE(list().at(0).complete);
}

TEST_F(ReplicaStoreTest, ASuccessorKnowsWhichVolumesWereIdleUnlessTheyWereChanged) {
  make_closed_replica();
  Replicate step = reusing(2, 4);
  step.generations.clear();
  fs::last_write_time(store_->directory_of(name_, 2).path + "/" + flush_count_name,
                      fs::last_write_time(volume_of(2)));
  store_->serve(name_, step);
  EXPECT_EQ(await_server().history, (CopyHistory{2, {"", "data"}, {""}}));
  store_->erase(name_, 4);
  ASSERT_TRUE(run({"qemu-io", "-c", "write 0 4k", volume_of(2)}).ok);
  step.generation = 6;
  store_->serve(name_, step);
  EXPECT_EQ(await_server().history, CopyHistory{});
}

TEST_F(ReplicaStoreTest, a_replica_in_another_class_is_duplicated_and_never_used_up) {
  fs::create_directories(directory_ / "fast" / "cierzo-disks");
  store_.reset();
  disks_.emplace(directory_ / "images", directory_ / "state",
                 ClassDirectories{{"fast", (directory_ / "fast").string()}});
  store_.emplace(*disks_, NbdListener{address_, 17700, 17799});
  make_closed_replica();
  Replicate step = reusing(2, 4);
  step.storage_class = "fast";
  store_->serve(name_, step);
  const Replica made = await_server();
  EXPECT_EQ(made.storage_class, "fast");
  EXPECT_EQ(made.history.generation, 2U);
  EXPECT_TRUE(differences_from(volume_of(2)).empty());
  store_->erase(name_, 4);
  step.generation = 6;
  step.lacks_space = true;
  store_->serve(name_, step);
  EXPECT_EQ(list().at(0).generation, 2U);
}

TEST_F(ReplicaStoreTest, a_promoted_replica_has_the_data_and_the_identity_of_the_disk) {
  store_->serve(name_, serving(2));
  const std::string key = list().at(0).key.reveal();
  ASSERT_TRUE(through_server("", key, "write -P 7 0 4k").ok);
  ASSERT_TRUE(through_server("data", key, "write -P 9 0 4k").ok);
  store_->promote(name_, 2, incarnation_);
  EXPECT_TRUE(list().empty());
  EXPECT_EQ(disks_->overlays().at(name_), (DiskUse{incarnation_, false}));
  EXPECT_EQ(disks_->disk_id(name_), "db-main-1-0123");
  // qemu-io could not lock the files if the server still ran.
  EXPECT_TRUE(run({"qemu-io", disks_->overlay_path(name_), "-c", "read -P 7 0 4k"}).ok);
  EXPECT_TRUE(run({"qemu-io", disks_->volumes(name_).at("data"), "-c", "read -P 9 0 4k"}).ok);
}

TEST_F(ReplicaStoreTest, a_copy_from_before_a_takeover_keeps_only_its_volumes) {
  Replicate first = serving(2), second = reusing(2, 4), foreign = reusing(4, 6);
  first.layout.id = "db-main-1-aaaaaaaa11111111";
  second.layout.id = "db-main-1-aaaaaaaa22222222";
  foreign.layout.id = "db-main-1-bbbbbbbb22222222";
  store_->serve(name_, first);
  for (const char* volume : {"", "data"})
    ASSERT_TRUE(through_server(volume, list().at(0).key.reveal(), "write -P 7 0 64k").ok);
  store_->confirm(name_, 2);
  store_->serve(name_, second);
  const Replica replica = list().back();
  EXPECT_EQ(replica.method, SyncMethod::bitmap);
  EXPECT_EQ(replica.disk_id, second.layout.id);
  EXPECT_TRUE(through_server("", replica.key.reveal(), "read -P 0 0 64k").ok);
  EXPECT_TRUE(through_server("data", replica.key.reveal(), "read -P 7 0 64k").ok);
  store_->confirm(name_, 4);
  store_->serve(name_, foreign);
  EXPECT_EQ(await_server().method, SyncMethod::comparison);
}

TEST_F(ReplicaStoreTest, the_server_refuses_a_client_without_its_key) {
  store_->serve(name_, serving(2));
  const std::string key = list().at(0).key.reveal();
  EXPECT_FALSE(through_server("", "", "read 0 4k").ok);
  EXPECT_FALSE(through_server("", std::string(key.size(), '0'), "read 0 4k").ok);
  EXPECT_TRUE(through_server("", key, "read 0 4k").ok);
}

TEST_F(ReplicaStoreTest, a_generation_is_served_only_once) {
  store_->serve(name_, serving(2));
  const std::vector<Replica> first = list();
  store_->serve(name_, serving(2));
  EXPECT_EQ(list(), first);
  store_->stop(name_, 2);
  store_->serve(name_, serving(2));
  EXPECT_EQ(list().at(0).port, 0);
  store_->serve(name_, serving(4));
  EXPECT_NE(list().at(1).port, 0);
  EXPECT_NE(list().at(1).key.reveal(), first.at(0).key.reveal());
}

TEST_F(ReplicaStoreTest, the_key_is_reported_only_until_the_replica_is_complete) {
  store_->serve(name_, serving(2));
  store_->confirm(name_, 2);
  EXPECT_TRUE(list().at(0).complete);
  EXPECT_EQ(list().at(0).key.reveal(), "");
}

TEST_F(ReplicaStoreTest, space_is_set_aside_while_the_replica_can_grow) {
  store_->serve(name_, serving(2));
  const std::uint64_t used = list().at(0).bytes;
  EXPECT_EQ(promised_ + used, 1U << 30);
  store_->stop(name_, 2);
  (void)list();
  EXPECT_EQ(promised_, 0U);
}

TEST_F(ReplicaStoreTest, another_image_is_refused_and_leaves_nothing) {
  Replicate step = serving(2);
  step.layout.image_sample = "0123";
  const std::string why = guarded([&] { store_->serve(name_, step); }).text;
  EXPECT_NE(why.find("a.qcow2 differs"), why.npos) << why;
  EXPECT_TRUE(fs::is_empty(directory_ / "state/disks/replicas"));
}

TEST_F(ReplicaStoreTest, names_cannot_lead_out_of_the_directory) {
  Replicate step = serving(2);
  EXPECT_FALSE(guarded([&] { store_->serve(InstanceName{"../db"}, step); }).ok());
  step.layout.sizes["../../x"] = 1 << 20;
  EXPECT_FALSE(guarded([&] { store_->serve(name_, step); }).ok());
  EXPECT_TRUE(list().empty());
}

TEST_F(ReplicaStoreTest, a_promotion_retains_the_disk_that_it_replaces) {
  store_->serve(name_, serving(2));
  store_->promote(name_, 2, incarnation_);
  store_->serve(name_, serving(5));
  store_->promote(name_, 5, {{4, {1}}, 1});
  ASSERT_EQ(disks_->retention().list().size(), 1U);
  EXPECT_EQ(disks_->retention().list()[0].last, incarnation_);
}

TEST_F(ReplicaStoreTest, an_interrupted_promotion_is_continued) {
  store_->serve(name_, serving(2));
  std::ofstream(disks_->overlay_path(name_)) << "a foreign file stops the promotion halfway";
  ASSERT_FALSE(guarded([&] { store_->promote(name_, 2, incarnation_); }).ok());
  fs::remove(disks_->overlay_path(name_));
  store_->promote(name_, 2, incarnation_);
  EXPECT_TRUE(disks_->overlays().contains(name_));
}

TEST_F(ReplicaStoreTest, a_retained_replica_is_never_evicted_early) {
  store_->serve(name_, serving(2));
  store_->retain(name_, 2);
  EXPECT_TRUE(list().empty());
  ASSERT_EQ(disks_->retention().list().size(), 1U);
  EXPECT_TRUE(disks_->retention().list()[0].stateful);
}

TEST_F(ReplicaStoreTest, a_replica_that_was_damaged_or_changed_at_rest_has_no_samples) {
  store_->serve(name_, serving(2));
  ASSERT_TRUE(through_server("data", list().at(0).key.reveal(), "write -P 9 0 1M").ok);
  store_->inspect(name_, 2);
  EXPECT_EQ(list().at(0).samples.at("data").clusters, 16U);
  const fs::path replica = directory_ / "state/disks/replicas/db-main-1.2";
  const fs::path volume = replica / "volumes/data.qcow2";
  const auto inspect = [&] { return guarded([&] { store_->inspect(name_, 2); }).kind; };
  ASSERT_TRUE(run({"cp", "-a", volume, directory_ / "moved"}).ok);
  fs::rename(directory_ / "moved", volume);
  EXPECT_EQ(inspect(), FailureKind::none) << "a move to another file system changes nothing";
  ASSERT_TRUE(run({"qemu-io", volume, "-c", "write -P 1 0 4k"}).ok);
  EXPECT_TRUE(list().at(0).samples.empty());
  EXPECT_EQ(inspect(), FailureKind::unfit);
  fs::remove(replica / "closed");
  fs::resize_file(volume, fs::file_size(volume) / 2);
  EXPECT_EQ(inspect(), FailureKind::unfit);
}

TEST_F(ReplicaStoreTest, a_replica_that_a_bitmap_covers_catches_up_in_place) {
  make_closed_replica();
  store_->serve(name_, reusing(2, 4));
  ASSERT_EQ(list().size(), 1U);
  EXPECT_EQ(list()[0].method, SyncMethod::bitmap);
  EXPECT_EQ(list()[0].base, 2U);
  EXPECT_FALSE(list()[0].complete);
  EXPECT_TRUE(through_server("data", list()[0].key.reveal(), "read -P 7 0 64k").ok);
  store_->confirm(name_, 4);
  store_->stop(name_, 4);
  EXPECT_EQ(list()[0].base, 4U);
  EXPECT_TRUE(read_metadata_of(volume_of(4)).snapshots.empty());
}

TEST_F(ReplicaStoreTest, a_catch_up_that_is_confirmed_after_its_server_has_ended_is_kept) {
  make_closed_replica();
  store_->serve(name_, reusing(2, 4));
  ASSERT_TRUE(through_server("data", list()[0].key.reveal(), "write -P 8 0 128k").ok);
  stop_nbd_server(store_->directory_of(name_, 4).path);
  store_->confirm(name_, 4);
  store_->serve(name_, reusing(4, 6));
  EXPECT_EQ(list().at(0).method, SyncMethod::bitmap);
  store_->revert(name_, 6);
  EXPECT_TRUE(run({"qemu-io", "-r", volume_of(6), "-c", "read -P 8 0 128k"}).ok);
}

TEST_F(ReplicaStoreTest, an_unfinished_catch_up_is_undone_and_can_be_repeated) {
  make_closed_replica();
  store_->serve(name_, reusing(2, 4));
  ASSERT_TRUE(through_server("data", list()[0].key.reveal(), "write -P 8 0 128k").ok);
  store_->revert(name_, 4);
  EXPECT_TRUE(list()[0].complete);
  EXPECT_TRUE(run({"qemu-io", "-r", volume_of(4), "-c", "read -P 7 0 64k"}).ok);
  EXPECT_TRUE(run({"qemu-io", "-r", volume_of(4), "-c", "read -P 0 64k 64k"}).ok);
  Replicate again = reusing(4, 6);
  again.generations = {2};
  store_->serve(name_, again);
  EXPECT_EQ(list().at(0).method, SyncMethod::bitmap);
}

// Replica 4 catches up, and has overwritten its sevens. Only the length of its file is large.
class LargeReplicaTest : public ReplicaStoreTest {
 protected:
  void SetUp() override {
    ReplicaStoreTest::SetUp();
    make_closed_replica();
    fs::resize_file(volume_of(2), 129ULL << 30);
    store_->directory_of(name_, 2).reopen();
    store_->serve(name_, reusing(2, 4));
    ASSERT_EQ(list().at(0).method, SyncMethod::bitmap);
    ASSERT_TRUE(through_server("data", list()[0].key.reveal(), "write -P 8 0 128k").ok);
  }
  void kill_server(const std::string& subdirectory) const {
    const std::string file = store_->directory_of(name_, 4).path + subdirectory + "/run/server.pid";
    const pid_t server = pid_file_holder(file);
    ASSERT_GT(server, 0);
    ::kill(server, SIGKILL);
  }
  bool reads(const std::string& what) const {
    return run({"qemu-io", "-r", "-U", volume_of(4), "-c", "read -P " + what}).ok;
  }
};

TEST_F(LargeReplicaTest, a_catch_up_is_undone_without_a_snapshot) {
  store_->stop(name_, 4);
  EXPECT_TRUE(read_metadata_of(volume_of(4)).snapshots.empty());
  store_->revert(name_, 4);
  EXPECT_TRUE(list().at(0).complete);
  EXPECT_TRUE(reads("7 0 64k") && reads("0 64k 64k"));
}

TEST_F(LargeReplicaTest, a_confirmed_catch_up_stays_and_allows_snapshots) {
  store_->confirm(name_, 4);
  EXPECT_TRUE(list().at(0).complete);
  store_->revert(name_, 4);
  EXPECT_TRUE(reads("8 0 128k"));
  EXPECT_NO_THROW(call_nbd_server(store_->directory_of(name_, 4).path,
                                  "blockdev-snapshot-internal-sync",
                                  R"({"device":"disk-0","name":"a"})"));
}

TEST_F(LargeReplicaTest, a_catch_up_is_undone_after_a_crash_of_both_servers) {
  kill_server("/undo");
  EXPECT_FALSE(through_server("data", list()[0].key.reveal(), "write -P 9 128k 64k").ok);
  kill_server("");
  store_->revert(name_, 4);
  EXPECT_TRUE(list().at(0).complete);
  EXPECT_TRUE(reads("7 0 64k") && reads("0 64k 128k"));
}

TEST_F(LargeReplicaTest, a_partly_undone_catch_up_stays_incomplete) {
  const std::string undo = store_->directory_of(name_, 4).path + "/undo";
  for (const std::string& lost : {undo + "/volume-data", undo}) {
    fs::remove_all(lost);
    EXPECT_THROW(store_->revert(name_, 4), Refused);
    EXPECT_FALSE(list().at(0).complete);
  }
}

TEST_F(LargeReplicaTest, a_promotion_leaves_the_bitmap_to_the_first_vm_on_the_unchanged_file) {
  store_->promote(name_, 4, incarnation_);
  const std::string file = disks_->volumes(name_).at("data");
  EXPECT_TRUE(read_metadata_of(file).bitmaps.empty());
  DeferredBitmaps& deferred = store_->deferred_bitmaps;
  const DeferredBitmap bitmap = deferred.take(name_).at(0);
  EXPECT_EQ(bitmap.generation, 4U);
  EXPECT_TRUE(deferred.take(name_).empty());
  deferred.add(name_, file, 4);
  ASSERT_TRUE(run({"qemu-io", file, "-c", "read -P 8 0 128k", "-c", "write 0 4k"}).ok);
  EXPECT_TRUE(deferred.take(name_).empty());
  EXPECT_TRUE(bitmap.has_same_file());
  fs::rename(disks_->overlay_path(name_), file);
  EXPECT_FALSE(bitmap.has_same_file());
}

TEST_F(ReplicaStoreTest, a_replica_without_a_bitmap_is_compared_and_stays_as_it_is) {
  make_closed_replica();
  Replicate step = reusing(2, 4);
  step.generations = {3};
  store_->serve(name_, step);
  const std::string disk = directory_ / "primary.qcow2";
  ASSERT_TRUE(run({"cp", volume_of(2), disk}).ok);
  ASSERT_TRUE(run({"qemu-io", disk, "-c", "write -P 1 1028k 512", "-c", "write -P 0 2M 64k"}).ok);
  EXPECT_EQ(differences_from(disk), (Extents{{1 << 20, 64 << 10}}));
  ASSERT_TRUE(run({"qemu-io", disk, "-c", "write -z -u 0 64k"}).ok);
  EXPECT_EQ(differences_from(disk).size(), 2U) << "a block that only the replica has";
  ASSERT_TRUE(through_server("data", list().back().key.reveal(), "write -P 8 0 64k").ok);
  EXPECT_TRUE(list().at(0).complete);
  EXPECT_TRUE(run({"qemu-io", "-r", volume_of(2), "-c", "read -P 7 0 64k"}).ok);
}

TEST_F(ReplicaStoreTest, a_replica_that_was_changed_or_damaged_at_rest_is_not_trusted) {
  make_closed_replica();
  fs::resize_file(volume_of(2), 4 << 16);
  store_->serve(name_, reusing(2, 4));
  EXPECT_EQ(await_server().method, SyncMethod::comparison);
  EXPECT_TRUE(run({"qemu-img", "check", "-U", volume_of(4)}).ok);
}

TEST_F(ReplicaStoreTest, a_copy_with_subclusters_can_be_promoted_but_is_not_passed_on) {
  store_->serve(name_, serving(2));
  store_->confirm(name_, 2);
  stop_nbd_server(store_->directory_of(name_, 2).path);
  const std::string layout = "cluster_size=512k,extended_l2=on";
  ASSERT_TRUE(run({"qemu-img", "create", "-f", "qcow2", "-o", layout, volume_of(2), "8M"}).ok);
  EXPECT_TRUE(store_->verify(name_, 2));
  store_->serve(name_, reusing(2, 4));
  EXPECT_EQ(await_server().method, SyncMethod::comparison);
  EXPECT_TRUE(has_standard_layout(volume_of(4)));
}

TEST_F(ReplicaStoreTest, a_replica_that_was_rolled_back_after_a_crash_is_not_trusted) {
  store_->serve(name_, serving(2));
  const std::string key = list().at(0).key.reveal();
  store_->confirm(name_, 2);
  ASSERT_TRUE(through_server("data", key, "write -P 7 0 64k").ok);
  (void)list();
  fs::copy_file(volume_of(2), directory_ / "older");
  store_->directory_of(name_, 2).note_progress();
  fs::last_write_time(volume_of(2), fs::file_time_type::clock::now() + std::chrono::seconds(1));
  (void)list();
  stop_nbd_server(store_->directory_of(name_, 2).path);
  EXPECT_FALSE(store_->directory_of(name_, 2).is_rolled_back());
  fs::copy_file(directory_ / "older", volume_of(2), fs::copy_options::overwrite_existing);
  store_->serve(name_, reusing(2, 4));
  EXPECT_EQ(await_server().method, SyncMethod::comparison);
}

TEST_F(ReplicaStoreTest, the_disk_of_a_former_primary_lists_its_own_changes) {
  make_closed_replica();
  store_->promote(name_, 2, incarnation_);
  ASSERT_TRUE(run({"qemu-io", disks_->volumes(name_).at("data"), "-c", "write 3M 4k"}).ok);
  Replicate step = reusing(2, 4);
  step.reuses_disk = true;
  store_->serve(name_, step);
  EXPECT_TRUE(disks_->overlays().empty());
  EXPECT_EQ(list().at(0).method, SyncMethod::bitmap);
  EXPECT_EQ(differences_from(""), (Extents{{3 << 20, 64 << 10}}));
}

TEST_F(ReplicaStoreTest, the_disk_of_a_crashed_primary_is_used_up_only_for_lack_of_space) {
  make_closed_replica();
  store_->promote(name_, 2, incarnation_);
  ASSERT_TRUE(make_qemu_ignore_bitmaps(disks_->overlay_path(name_)));
  Replicate step = reusing(2, 4);
  step.reuses_disk = true;
  store_->serve(name_, step);
  EXPECT_EQ(await_server().method, SyncMethod::comparison);
  EXPECT_TRUE(disks_->overlays().contains(name_));
  store_->erase(name_, 4);
  step.generation = 6;
  step.lacks_space = true;
  store_->serve(name_, step);
  EXPECT_TRUE(through_server("data", await_server().key.reveal(), "read -P 7 0 64k").ok);
  EXPECT_TRUE(disks_->overlays().empty());
}

TEST(Extents, are_coarsened_at_their_smallest_gaps) {
  const std::uint64_t b = block_bytes;
  const Extents three{{0, b}, {2 * b, b}, {100 * b, b}};
  EXPECT_EQ(coarsen(three, 3), three);
  EXPECT_EQ(coarsen(three, 2), (Extents{{0, 3 * b}, {100 * b, b}}));
}

TEST_F(ReplicaStoreTest, only_a_server_that_stays_frozen_is_killed) {
  store_->serve(name_, serving(2));
  const std::string replica = directory_ / "state/disks/replicas/db-main-1.2";
  const int pid = std::stoi(file_text(replica + "/run/server.pid"));
  const std::string proc = "/proc/" + std::to_string(pid);
  EXPECT_EQ(file_text(proc + "/status").find("Uid:\t0"), std::string::npos);
  EXPECT_EQ(path_exists(proc + "/root/etc"), ::geteuid() != 0) << "root confines the server";
  const UniqueFd process(static_cast<int>(::syscall(SYS_pidfd_open, pid, 0)));
  pollfd ended{process.get(), POLLIN, 0};
  FrozenServers frozen;
  FrozenServers::Clock::time_point now;
  const auto survives_checks = [&](int count) {
    for (; count > 0; --count) {
      frozen.check(replica, now += FrozenServers::limit);
      if (::poll(&ended, 1, 20) > 0) return false;
    }
    return true;
  };
  EXPECT_TRUE(survives_checks(5));
  ::kill(pid, SIGSTOP);
  EXPECT_FALSE(survives_checks(250));
}

TEST_F(ReplicaStoreTest, AScrubHashesAroundAnUnreadableBlock) {
  const std::string file = directory_ / "damaged.qcow2";
  ASSERT_TRUE(run({"qemu-img", "create", "-q", "-f", "qcow2", file, "8M"}).ok);
  ASSERT_TRUE(run({"qemu-io", "-c", "write -c -P 7 64k 64k", "-c", "write -P 7 0 64k", file}).ok);
  // The compressed cluster follows the header, the reference counts, and the L1 and L2 tables.
  std::fstream(file, std::ios::in | std::ios::out).seekp(5 << 16) << std::string(64, '\xff');
  ASSERT_FALSE(run({"qemu-io", "-c", "read 64k 64k", file}).ok);
  TaskControl control;
  std::vector<std::string> digests;
  for (const char* name : {"one", "two"}) {
    hash_readable_blocks(
        {{file, directory_ / name}}, [](std::uint64_t) {}, control);
    digests.push_back(file_text(directory_ / name));
  }
  EXPECT_EQ(digests[0].substr(0, 32), digests[1].substr(0, 32));
  EXPECT_NE(digests[0].substr(0, 32), std::string(32, '\0'));
  EXPECT_NE(digests[0].substr(32, 32), digests[1].substr(32, 32));
}

TEST_F(ReplicaStoreTest, ALateScrubCannotReachTheDigestsOfTheNextGeneration) {
  make_closed_replica();
  std::fstream late(digests_path(store_->directory_of(name_, 2).path, "data"));
  store_->serve(name_, reusing(2, 3));
  ASSERT_TRUE(late << "digest" << std::flush);
  EXPECT_EQ(differences_from(""), Extents{});
}

TEST_F(ReplicaStoreTest, AReplicaWhoseServerDiedIsUnverifiedUntilAScrub) {
  store_->serve(name_, serving(2));
  store_->confirm(name_, 2);
  stop_nbd_server(store_->directory_of(name_, 2).path);  // As the shutdown of its host does.
  store_->serve(name_, reusing(2, 3));
  store_->confirm(name_, 3);
  EXPECT_FALSE(list().at(0).unverified);

  const std::string replica = store_->directory_of(name_, 3).path;
  ::kill(std::stoi(file_text(replica + "/run/server.pid")), SIGKILL);
  wait_while([&] { return is_nbd_server_running(replica); });
  store_->serve(name_, reusing(3, 4));
  EXPECT_THROW(store_->mark_verified(name_, 4), Refused);
  store_->confirm(name_, 4);
  EXPECT_TRUE(list().at(0).unverified);
  store_->mark_verified(name_, 4);
  EXPECT_FALSE(list().at(0).unverified);
}

TEST_F(ReplicaStoreTest, AVolumeThatNamesAFileOfTheHostIsNeitherPromotedNorReused) {
  const std::string secret = directory_ / "secret";
  write_whole_file(secret, std::string(4096, 's'));
  store_->serve(name_, serving(2));
  store_->confirm(name_, 2);
  stop_nbd_server(store_->directory_of(name_, 2).path);
  ASSERT_TRUE(
      run({"qemu-img", "rebase", "-u", "-f", "qcow2", "-F", "raw", "-b", secret, volume_of(2)}).ok);
  ASSERT_THROW(store_->promote(name_, 2, incarnation_), Refused);
  store_->serve(name_, reusing(2, 3));
  const Replica replica = await_server();
  EXPECT_EQ(replica.method, SyncMethod::comparison);
  EXPECT_TRUE(through_server("data", replica.key.reveal(), "read -P 0 0 4k").ok);
  EXPECT_EQ(file_text(volume_of(3)).find(secret), std::string::npos);
}

TEST_F(ReplicaStoreTest, AServerCannotPutALinkAmongTheFilesOfItsReplica) {
  SKIP_WITHOUT_ROOT();
  store_->serve(name_, serving(2));
  const std::string replica = store_->directory_of(name_, 2).path;
  const std::string root =
      "/proc/" + std::to_string(std::stoi(file_text(replica + "/run/server.pid"))) + "/root";
  fs::create_symlink(image(), root + replica + "/volumes/more.qcow2");
  EXPECT_FALSE(fs::exists(replica + "/volumes/more.qcow2"));
  EXPECT_FALSE(fs::exists(root + replica + "/owner"));
}

}  // namespace
}  // namespace cierzo::replica_store_test
