// Which differences before a resync are damage, which copies may say so, and the remedy.
#include "resources/storage/resync_audit.hpp"

#include <gtest/gtest.h>

#include <random>

#include "resources/storage/damage.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::resync_audit_test {
namespace {

using enum LostWrites;

std::string changed(std::string data, std::size_t at, const std::string& bytes) {
  return data.replace(at, bytes.size(), bytes);
}

const DiskBlock block{"data", 0, 8192};
const std::string good(8192, 'g'), zeros(8192, '\0'), rotten = changed(good, 100, "XXXX");
const std::string overwritten = changed(good, 0, std::string(4096, 'w'));

ResyncAudit audit(LostWrites lost, const std::string& own, const std::vector<std::string>& others) {
  ResyncAudit made;
  std::uint64_t reference = 0;
  for (const std::string& other : others) {
    made.add(++reference, lost, block, own, other);
    made.compared.emplace(reference, block.volume);
  }
  return made;
}

constexpr ResyncFindings only_saved{7, 1}, suspected{7, 1, 1}, agreed{7, 1, 1, 1};

TEST(ResyncAudit, DamageIsSuspectUnlessAnotherCopySidesWithTheDisk) {
  EXPECT_EQ(audit(in_flight, good, {good, good}).findings(7), ResyncFindings{});
  EXPECT_EQ(audit(in_flight, rotten, {good}).findings(7), suspected);
  EXPECT_EQ(audit(in_flight, rotten, {good, good}).findings(7), agreed);
  EXPECT_EQ(audit(in_flight, good, {rotten, good}).findings(7), only_saved);
  EXPECT_EQ(audit(in_flight, good, {good, rotten}).findings(7), only_saved);
  EXPECT_EQ(audit(none, overwritten, {good}).findings(7), suspected);
  EXPECT_EQ(audit(none, zeros, {good}).findings(7), suspected);
}

TEST(ResyncAudit, ACrashedCopyNeedsASecondOneAndVotesOnce) {
  ResyncAudit made = audit(unflushed, rotten, {good});
  made.add(1, unflushed, block, rotten, good);
  EXPECT_EQ(made.findings(7), only_saved);
  made.add(2, unflushed, block, rotten, good);
  EXPECT_EQ(made.findings(7), agreed);
}

TEST(ResyncAudit, WhatLooksLikeAnInterruptedWriteIsSuspectToo) {
  const auto expect_doubt = [](const std::string& own, const std::string& other) {
    EXPECT_EQ(audit(in_flight, own, {other}).findings(7), suspected);
    EXPECT_EQ(audit(in_flight, own, {other}).blocks.at(0).verdict, SavedBlock::Verdict::ambiguous);
    EXPECT_EQ(audit(in_flight, own, {other, other}).findings(7), agreed);
  };
  const std::string padded = changed(good, 4, std::string(4, '\0'));
  expect_doubt(zeros, good);
  expect_doubt(overwritten, good);
  expect_doubt(changed(padded, 0, "abcd"), padded);  // A binary counter.
  expect_doubt(changed(good, 9, "199"), changed(good, 9, "200"));
  expect_doubt(changed(rotten, 4000, "row"), good);  // A header and a row.
}

TEST(ResyncAudit, OneCopyShowsGarbledSectorsOfABusyVolume) {
  using enum SavedBlock::Verdict;
  std::mt19937 random(1);
  const auto noise = [&](std::size_t size) {
    std::string bytes(size, '\0');
    for (char& byte : bytes) byte = static_cast<char>(random());
    return bytes;
  };
  const auto judge = [](const std::string& own, const std::string& other) {
    return audit(in_flight, own, {other}).blocks.at(0).verdict;
  };
  const std::string text(16384, 'g'), compressed = noise(16384);
  for (const std::string& data : {text, compressed}) {
    EXPECT_EQ(judge(changed(data, 1024, noise(512)), data), suspect);
    EXPECT_EQ(judge(changed(data, 4096, noise(4096)), data), data == text ? suspect : ambiguous);
    EXPECT_EQ(judge(changed(data, 4096, std::string(4096, '\xff')), data), suspect);
    EXPECT_EQ(judge(changed(data, 1024, std::string(512, '\0')), data), suspect);
  }
  EXPECT_EQ(judge(noise(16384), text), suspect);
  EXPECT_EQ(judge(noise(16384), compressed), ambiguous) << "a long write of an encrypted guest";
  EXPECT_EQ(judge(compressed, changed(compressed, 512, std::string(512, '\0'))), ambiguous)
      << "a first write";
}

TEST(ResyncAudit, AnAppendATrimAndALostClusterAreSavedWithoutAnAlarm) {
  const std::string log = changed(zeros, 0, "one");
  EXPECT_EQ(audit(none, changed(log, 3, "two"), {log, log}).findings(7), only_saved);
  EXPECT_EQ(audit(none, good, {zeros, zeros}).findings(7), only_saved);
  EXPECT_EQ(audit(any, rotten, {good, good}).findings(7), only_saved);
}

TEST(ResyncAudit, ManyLostWritesDoNotDisplaceDamage) {
  ResyncAudit made;
  for (std::uint64_t i = 1; i < 600; ++i) made.add(1, any, {"data", i << 16, 8192}, zeros, good);
  made.add(1, in_flight, block, rotten, good);
  made.limit(1);
  EXPECT_EQ(made.findings(7), (ResyncFindings{7, 1, 1, 0, true}));
}

struct OneCopy : DiskCopies {
  std::optional<std::string> read(std::size_t, const DiskBlock& part) override {
    return data.substr(part.offset, part.length);
  }
  void flush() override {}
  void wait(Duration) override {}
  void with_writes_held(const std::function<void()>& work) override { work(); }
  std::string save(const std::vector<BlockRepair>&) override { return {}; }
  void write(const std::vector<BlockRepair>& repairs) override {
    for (const BlockRepair& repair : repairs) {
      if (!loses_writes) data = changed(data, repair.block.offset, *repair.contents[repair.right]);
    }
  }
  std::string data;
  bool loses_writes = false;
};

TEST(ResyncAudit, ARestoreKeepsLaterWritesAndChecksItsOwn) {
  const std::string twice = changed(rotten, 5000, "XXXX");
  const std::vector<SavedBlock> saved = audit(none, twice, {good}).blocks;
  OneCopy disk;
  disk.data = changed(twice, 5000, "new!");
  disk.loses_writes = true;
  EXPECT_EQ(restore_saved_blocks(saved, false, disk, 1).failed, 1U);
  disk.loses_writes = false;
  for (int attempt = 0; attempt < 2; ++attempt) {
    const RestoredPages pages = restore_saved_blocks(saved, false, disk, 1);
    EXPECT_EQ(pages.restored, 1U);
    EXPECT_EQ(pages.rewritten, 1U);
    EXPECT_EQ(disk.data, changed(good, 5000, "new!"));
  }
}

TEST(ResyncAudit, ExplainedBlocksAreRestoredOnlyOnRequest) {
  OneCopy disk;
  disk.data = overwritten;
  for (const bool all : {false, true}) {
    (void)restore_saved_blocks(audit(unflushed, overwritten, {good}).blocks, all, disk, 1);
    EXPECT_EQ(disk.data, all ? good : overwritten);
  }
}

TEST(ResyncAudit, OutdatedCopiesRaiseTheProblemButNeverOverwriteTheDisk) {
  const ResyncAudit made = audit(acknowledged, rotten, {good, good});
  EXPECT_EQ(made.findings(7), (ResyncFindings{7, 1, 1, 1, false, true}));
  OneCopy disk;
  disk.data = rotten;
  for (const bool all : {false, true}) (void)restore_saved_blocks(made.blocks, all, disk, 1);
  EXPECT_EQ(disk.data, rotten);
}

TEST(KnownDamage, OnlyACopyThatWasCurrentUntilTheStartIsAReference) {
  const ClusterState cluster;
  const StateIndex index(cluster);
  DiskRecord record;
  record.incarnation.sequence = 1;
  record.replication.replicas = {{{2}, 2, true}, {{3}, 3, true}};
  drop_replica(cluster, index, record, {2});
  degrade_for_start(cluster, index, record, record.incarnation);
  EXPECT_EQ(record.replication.former.at(0).current_after, Incarnation{});
  EXPECT_EQ(record.replication.former.at(1).current_after, record.incarnation);
  record.incarnation.sequence = 2;  // That VM has written alone.
  degrade_for_start(cluster, index, record, record.incarnation);
  EXPECT_EQ(record.replication.former.at(1).current_after, Incarnation{});
  EXPECT_FALSE(record.replication.former.at(0).missed_a_run);
  EXPECT_TRUE(record.replication.former.at(1).missed_a_run);
  outdate_former_copies(record.replication);
  EXPECT_FALSE(record.replication.former.at(1).missed_a_run);
}

TEST(KnownDamage, OutlastsManyLaterSuspicions) {
  ScrubRecord record;
  for (std::uint64_t id = 1; id <= 20; ++id) record_resync_findings(record, {id, 1, 1}, "node1");
  ASSERT_EQ(record.resyncs.size(), 8U);
  EXPECT_EQ(record.resyncs.front().found.id, 1U);
  EXPECT_EQ(record.resyncs.back().found.id, 20U);
}

TEST(KnownDamage, IsDisplacedOnlyByAnotherSuspicion) {
  ScrubRecord record;
  for (std::uint64_t id = 1; id <= 8; ++id) record_resync_findings(record, {id, 1, 1}, "node1");
  for (std::uint64_t id = 9; id <= 12; ++id) record_resync_findings(record, {id, 1}, "node1");
  EXPECT_EQ(select_resyncs(record).size(), 8U);
  EXPECT_EQ(record.resyncs.size(), 9U);

  record_resync_findings(record, {12, 1, 1}, "node1");
  ASSERT_EQ(record.resyncs.size(), 8U);
  EXPECT_EQ(record.resyncs.at(6).found.id, 7U);
  EXPECT_EQ(record.resyncs.at(7).found.id, 12U);
}

TEST(KnownDamage, OutlastsLaterCrashesAndWarnsOfEachCopy) {
  ClusterState cluster;
  const InstanceName name{"db-1"};
  cluster.disk_records[name].replication.state = ReplicationState::in_sync;
  ScrubRecord& record = cluster.jobs.scrubs[name];
  EXPECT_TRUE(record_resync_findings(record, suspected, "node1"));
  EXPECT_TRUE(record_resync_findings(record, {9, 1}, "node2"));
  EXPECT_NE(
      advise_on_findings(name, select_resyncs(record).at(0), "node2")
          .find("agentctl migrate db-1 --to node1 && agentctl disk scrub db-1 --saved restore "),
      std::string::npos);
  EXPECT_NE(damage_warning(cluster, name), "");
  EXPECT_NE(damage_warning(cluster, name, Replicate{Replicate::Step::copy}), "");
  EXPECT_NE(damage_warning(cluster, name, Replicate{Replicate::Step::promote}), "");
  EXPECT_EQ(damage_warning(cluster, name, Replicate{Replicate::Step::stop}), "");
  record.resyncs[0].settled = true;
  EXPECT_FALSE(record_resync_findings(record, suspected, "node1"));
  EXPECT_EQ(damage_warning(cluster, name), "");
  record.disputed = 4;
  EXPECT_NE(damage_warning(cluster, name), "");
}

}  // namespace
}  // namespace cierzo::resync_audit_test
