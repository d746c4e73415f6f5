// A minimal database for the guests of storage tests: record N is sector N of a file, and holds N.
// It answers each line on TCP port 7000 with one line, and closes the connection after an error.
//
//     write FILE N   writes record N, and answers N once fdatasync has returned
//     list FILE 0    answers the numbers of all records in the file
//     time FILE N    writes and flushes one 4 KiB block N times, and answers the microseconds
//     fill DISK N    writes N MiB of data, beginning 1 GiB into a disk, and flushes them
//     bulk DISK N    does the same much faster, with the same data in each MiB
//     change DISK N  rewrites 1 % of those N MiB in scattered pieces of 64 KiB, and flushes them
//     churn DISK N   makes 16 writes of random sizes within those N MiB, and flushes nothing
//     panic - 0      answers an empty line, and then makes the kernel panic without a reboot
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/magic.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

enum { port = 7000, sector = 512, page = 4096 };

static _Alignas(page) long buffer[128 * sector / sizeof(long)];

static long microseconds(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static int store(int file, long size, long offset) {
  return pwrite(file, buffer, size, offset) == size && fdatasync(file) == 0;
}

// Each call writes other data. Most of it stays the same, because an emulated CPU is slow.
static int scribble(int file, long size, long offset) {
  for (long at = 0; at < size; at += page) buffer[at / sizeof(long)] = random() ^ microseconds();
  return pwrite(file, buffer, size, (1L << 30) + offset) == size;
}

static int write_data(const char* command, int file, long mib) {
  const long piece = sizeof buffer, pieces = (mib << 20) / piece;
  const int fills = strcmp(command, "fill") == 0, churns = strcmp(command, "churn") == 0;
  srandom(microseconds());
  for (long i = 0; i < (fills ? pieces : churns ? 16 : pieces / 100); ++i) {
    const long offset = (fills ? i : random() % pieces) * piece + (churns ? random() % 16 * page : 0);
    if (!scribble(file, churns ? (1 + random() % 16) * page : piece, offset)) return 0;
  }
  return churns || fdatasync(file) == 0;
}

static int write_bulk(int file, long mib) {
  static _Alignas(page) char block[1 << 20];
  memset(block, (int)(microseconds() | 1), sizeof block);
  for (long i = 0; i < mib; ++i) {
    if (pwrite(file, block, sizeof block, (1L << 30) + (i << 20)) != sizeof block) return 0;
  }
  return fdatasync(file) == 0;
}

static int answer(FILE* out, const char* command, int file, long number) {
  if (strcmp(command, "write") == 0) {
    buffer[0] = number;
    if (!store(file, sector, number * sector)) return 0;
    fprintf(out, "%ld", number);
  } else if (strcmp(command, "list") == 0) {
    for (long size, at = 0; (size = read(file, buffer, sizeof buffer)) > 0;) {
      for (long offset = 0; offset < size; offset += sector, ++at) {
        if (at > 0 && buffer[offset / sizeof(long)] == at) fprintf(out, "%ld ", at);
      }
    }
  } else if (strcmp(command, "bulk") == 0) {
    if (!write_bulk(file, number)) return 0;
  } else if (strcmp(command, "time") != 0) {
    if (!write_data(command, file, number)) return 0;
  } else {
    const long began = microseconds();
    while (number-- > 0) {
      buffer[0] = number + 1;  // QEMU would not write a page of zeros to a replicated disk.
      if (!store(file, page, 0)) return 0;
    }
    fprintf(out, "%ld", microseconds() - began);
  }
  return fputc('\n', out) != EOF && fflush(out) == 0;
}

// A guest that shuts down unmounts /data, and since Linux 6.6 the tmpfs below it accepts O_DIRECT.
static int is_in_memory(int file) {
  struct stat status;
  struct statfs system;
  return fstat(file, &status) == 0 && S_ISREG(status.st_mode) && fstatfs(file, &system) == 0 &&
         system.f_type == TMPFS_MAGIC;
}

static void serve(int connection) {
  FILE *in = fdopen(connection, "r"), *out = fdopen(connection, "w");
  char command[16], path[256];
  long number;
  while (fscanf(in, "%15s %255s %ld", command, path, &number) == 3) {
    if (strcmp(command, "panic") == 0) {
      fputc('\n', out);
      fflush(out);
      exit(system("echo 0 >/proc/sys/kernel/panic; echo c >/proc/sysrq-trigger"));
    }
    const int file = open(path, O_RDWR | O_CREAT | O_DIRECT, 0600);
    if (file < 0 || is_in_memory(file) || !answer(out, command, file, number)) return;
    close(file);
  }
}

int main(void) {
  const struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
  const int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, (const struct sockaddr*)&address, sizeof address) != 0) return 1;
  listen(listener, 64);
  signal(SIGCHLD, SIG_IGN);
  for (;;) {
    const int connection = accept(listener, NULL, NULL);
    if (fork() == 0) {
      serve(connection);
      return 0;
    }
    close(connection);
  }
}
