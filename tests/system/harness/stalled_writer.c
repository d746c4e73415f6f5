// Stays inside a write to FILE until a client connects to TCP port 7001. A freeze of that file
// system meanwhile blocks all other writers and the guest agent, as a deadlock in the guest does.
//
//     stalled_writer FILE
#define _GNU_SOURCE
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

int main(int argc, char** argv) {
  int ends[2];
  if (argc != 2 || pipe(ends) != 0) return 2;
  if (fork() == 0) {
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    const struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7001)};
    return bind(listener, (const struct sockaddr*)&address, sizeof address) != 0 ||
           listen(listener, 1) != 0 || accept(listener, NULL, NULL) < 0;
  }
  close(ends[1]);
  // The kernel counts the writer before it waits for the empty pipe.
  return splice(ends[0], NULL, open(argv[1], O_WRONLY | O_CREAT, 0600), NULL, 1, 0) != 0;
}
