// Dirties 16 MiB of a guest's memory much faster than copying could, and checks that no write gets
// lost. It runs until FILE is deleted, and then prints "intact" or "damaged".
//
//     dirtier FILE [SECONDS]
//
// With SECONDS, it writes to only a few pages for that long after each pass. Those pages stay in
// the TLB, through which old emulators lose writes (PITFALLS.md L29).
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { pages = 4096, hot_stride = 129 };
static volatile unsigned memory[pages][1024];

int main(int argc, char** argv) {
  if (argc < 2) return 2;
  const int seconds = argc > 2 ? atoi(argv[2]) : 0;
  int damaged = 0;
  unsigned turn = 0;
  for (unsigned pass = 0; access(argv[1], F_OK) == 0; ++pass) {
    for (int page = 0; page < pages; ++page) damaged |= memory[page][0]++ != pass;
    for (const time_t end = time(NULL) + seconds; time(NULL) < end; ++turn) {
      for (int page = 0; page < pages; page += hot_stride) damaged |= memory[page][1]++ != turn;
    }
  }
  puts(damaged ? "damaged" : "intact");
  return 0;
}
