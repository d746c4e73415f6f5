// Turns a program into its test build. Each line "KIND BUG SUBJECT" of the file that CIERZO_BUGS
// names injects a bug into the matching WorkScope, such as "planning abort myweb". BUG is
// `exception`, `abort`, `double-free`, `null`, `loop` or `leak`. `once` is an abort after which
// the file has no bugs.
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <list>
#include <stdexcept>
#include <string>

#include "resources/common/work_scope.hpp"

namespace cierzo {
namespace {

// The file is mapped, because a confined process cannot open it. Tests overwrite it in place.
constexpr std::size_t bugs_bytes = 4096;
const char* bugs = nullptr;

// glibc finds it while it holds the lock of an arena. The blocks are too large for its caches.
void free_twice() {
  void* volatile blocks[8];
  for (auto& block : blocks) block = std::malloc(60'000);
  std::free(blocks[4]);
  std::free(blocks[4]);
}

void inject(const WorkScope& scope) {
  const std::string lines = "\n" + std::string(bugs, ::strnlen(bugs, bugs_bytes));
  const auto has = [&](const std::string& bug) {
    return lines.find(std::string("\n") + to_string(scope.kind()) + " " + bug + " " +
                      std::string(scope.subject()) + "\n") != std::string::npos;
  };
  if (has("exception")) throw std::out_of_range("injected bug");
  if (has("abort")) std::abort();
  if (has("once") && ::write(::open(std::getenv("CIERZO_BUGS"), O_WRONLY), "", 1) == 1)
    std::abort();
  if (has("double-free")) free_twice();
  if (volatile int* volatile nothing = nullptr; has("null")) *nothing = 1;
  for (volatile bool loops = has("loop"); loops;) {
  }
  std::list<std::string> leaked;
  for (volatile bool leaks = has("leak"); leaks;) leaked.emplace_back(1000, 'x');
}

[[maybe_unused]] const bool installed = [] {
  const char* path = std::getenv("CIERZO_BUGS");
  const int file = path != nullptr ? ::open(path, O_RDONLY | O_CLOEXEC) : -1;
  if (file < 0) return false;
  bugs = static_cast<const char*>(::mmap(nullptr, bugs_bytes, PROT_READ, MAP_SHARED, file, 0));
  ::close(file);
  if (bugs == MAP_FAILED) std::abort();
  WorkScope::on_entry = inject;
  return true;
}();

}  // namespace
}  // namespace cierzo
