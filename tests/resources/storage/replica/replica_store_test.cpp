// Replicas on a host, with real qemu-img, qemu-io and qemu-storage-daemon on the loopback address.
#include "resources/storage/replica/replica_store.hpp"

#include <gtest/gtest.h>
#include <poll.h>
#include <sys/syscall.h>

#include <csignal>
#include <filesystem>
#include <fstream>

#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {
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
    store_.emplace(*disks_, directory_ / "state", NbdListener{address_, 17700, 17799});
  }
  void TearDown() override {
    for (const Replica& replica : list()) store_->erase(replica.instance, replica.generation);
    fs::remove_all(directory_);
  }

  std::string image() const { return directory_ / "images" / "a.qcow2"; }
  std::vector<Replica> list() {
    promised_ = 0;
    return store_->list(promised_);
  }
  Replicate serving(std::uint64_t generation) const {
    return {Replicate::Step::serve,
            generation,
            ResourceName{"db"},
            "a.qcow2",
            {"db-main-1-0123", sample_of(image()), {{"", 4 << 20}, {"data", 8 << 20}}, 1 << 30}};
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

  const InstanceName name_{"db-main-1"};
  const Incarnation incarnation_{{3, {1}}, 7};
  fs::path directory_;
  std::string address_;
  std::uint64_t promised_ = 0;
  std::optional<Disks> disks_;
  std::optional<ReplicaStore> store_;
};

TEST_F(ReplicaStoreTest, a_promoted_replica_has_the_data_and_the_identity_of_the_disk) {
  store_->serve(name_, serving(2));
  const std::string key = list().at(0).key;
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

TEST_F(ReplicaStoreTest, the_server_refuses_a_client_without_its_key) {
  store_->serve(name_, serving(2));
  const std::string key = list().at(0).key;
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
  EXPECT_NE(list().at(1).key, first.at(0).key);
}

TEST_F(ReplicaStoreTest, the_key_is_reported_only_until_the_replica_is_complete) {
  store_->serve(name_, serving(2));
  store_->confirm(name_, 2);
  EXPECT_TRUE(list().at(0).complete);
  EXPECT_EQ(list().at(0).key, "");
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
  ASSERT_TRUE(through_server("data", list().at(0).key, "write -P 9 0 1M").ok);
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

TEST_F(ReplicaStoreTest, only_a_server_that_stays_frozen_is_killed) {
  store_->serve(name_, serving(2));
  const std::string replica = directory_ / "state/disks/replicas/db-main-1.2";
  const int pid = std::stoi(file_text(replica + "/server.pid"));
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

}  // namespace
}  // namespace cierzo
