// A running program with pipes for its standard input and output, for streams that are too large
// for run_program(). It has its own process group and a low priority. One thread uses it.
#pragma once
#include <sys/types.h>

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "resources/os/task_control.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {

class Child {
 public:
  // An empty `environment` is inherited. Throws Refused, with `not_found` for a missing program.
  explicit Child(const std::vector<std::string>& words,
                 const std::vector<std::string>& environment = {});
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;
  // Interrupts a program that still runs, and kills it after 3 s. Its input stays open until then,
  // so it never takes a truncated stream for a complete one.
  ~Child();

  // These wait up to 0.1 s, and return the number of bytes, which may be 0. They return none once
  // the program has closed its end.
  [[nodiscard]] std::optional<std::size_t> read(std::span<char> buffer);
  [[nodiscard]] std::optional<std::size_t> write(std::span<const char> bytes);
  void close_input() { input_ = UniqueFd(); }

  // Returns the exit status, or -1 after a signal. Returns none if it still runs after `limit`.
  [[nodiscard]] std::optional<int> wait(Duration limit);
  // The last 4 KiB of its standard error.
  [[nodiscard]] std::string errors() const;
  // How much it has read and written so far, in files, pipes and sockets.
  [[nodiscard]] std::uint64_t io_bytes() const;

 private:
  UniqueFd input_, output_, errors_, process_;
  pid_t pid_ = 0;
  std::optional<int> status_;
};

// Runs a program to its end, however long that takes. Throws Refused if it fails or the task is
// canceled, or if `directory` is given and require_free_space() fails for it.
void run_to_end(const std::vector<std::string>& words, const TaskControl& control,
                const std::string& directory = {});

// Throws Refused (`no_capacity`) unless the directory's file system can take `bytes` and keep a
// reserve for the running VMs. The reserve is 5 % of its size, and at most 2 GiB.
void require_free_space(const std::string& directory, std::uint64_t bytes = 0);

}  // namespace cierzo
