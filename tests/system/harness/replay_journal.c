// Makes the guest's kernel replay the ext4 journal of /data many times, as it does once after a
// power cut. Each replay is a burst of small reads. /data stays unmounted afterward.
//
//     replay_journal COUNT
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <unistd.h>

enum { block = 1024, superblock_at = 1024, transactions = 120 };

static const char* const device = "/dev/vda";
static const char journal_magic[8] = {0xc0, 0x3b, 0x39, 0x98, 0, 0, 0, 4};  // Of its superblock.

static void require(int succeeded, const char* what) {
  if (!succeeded) err(1, "%s", what);
}

// Commits transactions, and then ends the file system without a checkpoint.
static void leave_journal_dirty(void) {
  static _Alignas(4096) char data[block];
  const int file = open("/data/journaled", O_WRONLY | O_CREAT | O_DIRECT, 0600);
  for (long i = 0; i < transactions; ++i) {
    require(pwrite(file, data, block, i * block) == block && fdatasync(file) == 0, "write");
  }
  const unsigned without_log_flush = 2;
  require(ioctl(file, _IOR('X', 125, unsigned), &without_log_flush) == 0, "EXT4_IOC_SHUTDOWN");
  close(file);
  require(umount("/data") == 0, "umount");
}

int main(int count, char** words) {
  if (count != 2) errx(2, "usage: replay_journal COUNT");
  leave_journal_dirty();

  // A replay marks both superblocks as clean, so their dirty state is put back before each one.
  char superblock[block], journal[block];
  const int disk = open(device, O_RDWR);
  require(pread(disk, superblock, block, superblock_at) == block, "read the superblock");
  off_t journal_at = 0;
  do {
    journal_at += block;
    require(pread(disk, journal, block, journal_at) == block, "find the journal");
  } while (memcmp(journal, journal_magic, sizeof journal_magic) != 0);

  for (int left = atoi(words[1]); left > 0; --left) {
    require(pwrite(disk, superblock, block, superblock_at) == block &&
                pwrite(disk, journal, block, journal_at) == block && fsync(disk) == 0,
            "restore the superblocks");
    require(ioctl(disk, BLKFLSBUF) == 0, "drop the cache");
    require(mount(device, "/data", "ext4", MS_RDONLY, NULL) == 0 && umount("/data") == 0, "mount");
  }
  return 0;
}
