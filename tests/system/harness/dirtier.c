// Dirties 16 MiB of a guest's memory much faster than copying could, and checks that no write gets
// lost. It runs until the file in its argument is deleted, and then prints "intact" or "damaged".
#include <sched.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

enum { pages = 2048, pages_per_turn = 8 };  // For each of two processes.
static volatile unsigned memory[pages][1024];

// Each switch between the processes flushes the TLB, which old emulators need (PITFALLS.md L29).
int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const pid_t child = fork();
  int damaged = 0;
  for (unsigned pass = 0; access(argv[1], F_OK) == 0; ++pass) {
    for (int page = 0; page < pages; ++page) {
      if (memory[page][0]++ != pass) damaged = 1;
      if (page % pages_per_turn == 0) sched_yield();
    }
  }
  if (child == 0) return damaged;
  int status = 1;
  wait(&status);
  puts(damaged || status != 0 ? "damaged" : "intact");
  return 0;
}
