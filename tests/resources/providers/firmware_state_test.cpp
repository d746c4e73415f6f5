// The format of the firmware volume, and libvirt's working copies of it.
#include <gtest/gtest.h>

#include <filesystem>

#include "resources/firmware/libvirt_files.hpp"
#include "resources/firmware/unsaved_variables.hpp"
#include "resources/model/resource.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"

namespace cierzo::firmware::firmware_state_test {
namespace {

State sample_state() {
  return {{variables_part, "Boot0001" + std::string(540'000, '\xff')}, {tpm2_part, "se\ncret"}};
}

TEST(FirmwareState, a_volume_returns_what_was_stored) {
  const Stored stored = decode_volume(encode_volume(sample_state()));
  EXPECT_EQ(stored.slot, 1);
  EXPECT_TRUE(stored.state == sample_state());
  EXPECT_LE(encode_record(sample_state()).size(), 8192U) << "erased flash takes no space";
}

TEST(FirmwareState, only_a_volume_without_a_commit_is_blank) {
  std::string volume(firmware_volume_bytes, '\0');
  EXPECT_TRUE(decode_volume(volume).state == State{});
  volume[slot_bytes] = '\xff';  // The first write was interrupted.
  EXPECT_TRUE(decode_volume(volume).state == State{});
  volume[2 * slot_bytes] = 'c';
  EXPECT_FALSE(decode_volume(volume).state);
  EXPECT_FALSE(decode_volume("").state);
  EXPECT_FALSE(decode_volume(encode_volume(sample_state()).replace(0, 4096, 4096, '\0')).state);
}

TEST(FirmwareState, a_damaged_record_is_not_replaced_by_the_earlier_one) {
  std::string volume = encode_volume({{tpm2_part, "earlier"}});
  const std::string record = encode_record(sample_state());
  volume.replace(2 * slot_bytes, record.size(), record).replace(0, mark_bytes, mark_bytes, '\2');
  ASSERT_TRUE(decode_volume(volume).state == sample_state());
  for (const std::size_t at : {std::size_t{0}, mark_bytes - 1, 2 * slot_bytes, 2 * slot_bytes + 20,
                               2 * slot_bytes + 84, 2 * slot_bytes + 200}) {
    std::string damaged = volume;
    damaged[at] = static_cast<char>(damaged[at] ^ 3);
    EXPECT_FALSE(decode_volume(damaged).state) << at;
  }
}

TEST(FirmwareState, a_record_from_a_backup_names_no_file) {
  EXPECT_FALSE(decode_record(encode_record({{"../../etc/passwd", "root"}})));
}

TEST(FirmwareState, a_patch_fits_only_the_variables_that_the_volume_may_have) {
  const std::string saved(540'001, '\xff');
  std::string saving = saved, last = saved;
  saving[9] = 'a';
  last[70'000] = last.back() = '\n';
  const std::string patch = make_patch("uuid", {saving, saved, ""}, last);
  EXPECT_LE(patch.size(), 2048U);
  EXPECT_TRUE(apply_patch(patch, "uuid", saved) == last);
  EXPECT_TRUE(apply_patch(patch, "uuid", saving) == last);
  EXPECT_FALSE(apply_patch(patch, "another", saved));
  saving[10] = 'b';  // A later VM has written to a sector of the patch.
  EXPECT_FALSE(apply_patch(patch, "uuid", saving));
  EXPECT_FALSE(apply_patch(patch.substr(0, patch.size() - 1), "uuid", saved));
  EXPECT_FALSE(apply_patch(patch + "540001\nx", "uuid", saved));
  EXPECT_FALSE(apply_patch("", "uuid", saved));
  EXPECT_EQ(make_patch("uuid", {last, ""}, last), "");
}

TEST(FirmwareState, working_files_are_replaced_and_unused_parts_stay) {
  const std::string directory = ::testing::TempDir() + "firmware-" + random_hex(8);
  std::filesystem::create_directories(directory);
  const WorkingFiles files{directory + "/variables.fd", directory + "/tpm", tpm2_part};
  write_working_files(files, sample_state());
  EXPECT_TRUE(read_working_files(files, {}) == sample_state());
  EXPECT_EQ(read_working_files({files.variables}, {{tpm2_part, "kept"}})->at(tpm2_part), "kept");
  EXPECT_TRUE(decode_volume(import_firmware(files.variables, "", false)).state->size() == 1);

  write_working_files(files, {});
  EXPECT_TRUE(read_working_files(files, {}) == State{}) << "those of an earlier disk are gone";
  EXPECT_THROW((void)import_firmware(files.variables, "", false), Refused);
  EXPECT_THROW((void)import_firmware("", "no-such-uuid", true), Refused);
  std::filesystem::create_symlink("/etc/passwd", files.variables);
  EXPECT_THROW((void)read_working_files(files, {}), Refused);
  std::filesystem::remove_all(directory);
}

}  // namespace
}  // namespace cierzo::firmware::firmware_state_test
