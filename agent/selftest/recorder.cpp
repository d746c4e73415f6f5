// cierzo-recorder, the server in the self-test's guest. protocol.hpp describes it. It moves to the
// background once it listens.
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/random.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>

#include "agent/selftest/protocol.hpp"

namespace cierzo::selftest {
namespace {

using Record = std::array<std::uint64_t, record_bytes / sizeof(std::uint64_t)>;

// Every word differs, so that a torn or a misplaced record is not taken for intact.
Record make_record(std::uint64_t number) {
  Record record;
  std::uint64_t index = number * record.size();
  for (std::uint64_t& word : record) word = ++index * 0x9e37'79b9'7f4a'7c15;
  return record;
}

off_t offset_of(std::uint64_t number) { return static_cast<off_t>(number * record_bytes); }

std::string describe_errno() { return std::string("error ") + std::strerror(errno); }

std::string write_record(int disk, std::uint64_t number, std::uint64_t boot) {
  alignas(4096) const Record record = make_record(number);
  const auto began = std::chrono::steady_clock::now();
  if (::pwrite(disk, &record, sizeof record, offset_of(number)) != sizeof record ||
      ::fdatasync(disk) != 0)
    return describe_errno();
  const auto took = (std::chrono::steady_clock::now() - began) / std::chrono::microseconds(1);
  return "ok " + std::to_string(boot) + " " + std::to_string(took);
}

std::string list_records(int disk, std::uint64_t last) {
  alignas(4096) static std::array<Record, 1024> records;
  std::string answer = "ok";
  bool is_in_run = false;
  for (std::uint64_t number = 0; number <= last; ++number) {
    if (number % records.size() == 0 &&
        ::pread(disk, &records, sizeof records, offset_of(number)) != sizeof records)
      return describe_errno();
    const bool is_intact = records[number % records.size()] == make_record(number);
    if (is_intact != is_in_run) answer += " " + std::to_string(is_intact ? number : number - 1);
    is_in_run = is_intact;
  }
  return is_in_run ? answer + " " + std::to_string(last) : answer;
}

void serve(int connection, int disk, std::uint64_t boot) {
  std::FILE* requests = ::fdopen(connection, "r");
  std::array<char, 8> command{};
  for (unsigned long number = 0; std::fscanf(requests, "%7s %9lu", command.data(), &number) == 2;) {
    const bool writes = std::string_view(command.data()) == "write";
    const std::string answer =
        writes ? write_record(disk, number, boot) : list_records(disk, number);
    ::dprintf(connection, "%s\n", answer.c_str());
  }
}

}  // namespace
}  // namespace cierzo::selftest

int main() {
  // On a host, /dev/vda may be the system's disk.
  if (::getppid() != 1 || std::getenv("cierzo_selftest") == nullptr) {
    std::fputs("cierzo-recorder runs only in the guest of agentctl selftest\n", stderr);
    return 2;
  }
  // Direct I/O makes a listing read the disk, and not the guest's cache.
  const int disk = ::open("/dev/vda", O_RDWR | O_DIRECT);
  const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
  const sockaddr_in any{AF_INET, htons(cierzo::selftest::recorder_port), {}, {}};
  std::uint64_t boot = 0;
  if (disk < 0 || ::getrandom(&boot, sizeof boot, GRND_INSECURE) < 0 ||
      ::bind(listener, reinterpret_cast<const sockaddr*>(&any), sizeof any) != 0 ||
      ::listen(listener, SOMAXCONN) != 0 || ::daemon(0, 1) != 0) {
    std::perror("cierzo-recorder");
    return 1;
  }
  std::signal(SIGCHLD, SIG_IGN);
  for (;;) {
    const int connection = ::accept(listener, nullptr, nullptr);
    if (connection >= 0 && ::fork() == 0) {
      cierzo::selftest::serve(connection, disk, boot);
      return 0;
    }
    ::close(connection);
  }
}
