// The MPI program of the batch demo: mpi-sum STEPS
//
// Once a second, the ranks add their numbers, and each appends a line to its file rank-N.txt.
#include <mpi.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int main(int argc, char** argv) {
  const int steps = argc > 1 ? atoi(argv[1]) : 1;
  int rank, ranks, total = 0;
  char path[32], host[256];
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &ranks);
  gethostname(host, sizeof host);
  snprintf(path, sizeof path, "rank-%d.txt", rank);
  FILE* file = fopen(path, "a");
  for (int step = 1; step <= steps; ++step) {
    int number = rank + 1, sum;
    MPI_Allreduce(&number, &sum, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
    total += sum;
    if (!file || fprintf(file, "step %d on %s\n", step, host) < 0 || fflush(file) || fsync(fileno(file))) {
      perror(path);
      MPI_Abort(MPI_COMM_WORLD, 1);
    }
    sleep(1);
  }
  if (rank == 0) printf("%d ranks have added up %d in %d steps\n", ranks, total, steps);
  return MPI_Finalize();
}
