#include "resources/storage/local/nocloud_image.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <fstream>
#include <iterator>
#include <vector>

#include "resources/guest/nocloud_seed.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr off_t floppy_bytes = 1440 * 1024;  // mtools knows the geometry of a floppy disk.
constexpr auto seed_tool_limit = 10s;        // Each call takes about 5 ms.

void run(const std::vector<std::string>& words, const std::string& input = {}) {
  run_checked(words, seed_tool_limit,
              words.front() + " (package mtools) failed to create the cloud-init seed", input);
}

}  // namespace

void make_seed_image(const std::string& path, const std::map<std::string, std::string>& files) {
  (void)std::remove(path.c_str());
  // The file is private from the start, because the seed may contain secrets.
  const UniqueFd file(open(path.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600));
  if (!file || ftruncate(file.get(), floppy_bytes) != 0) refuse_errno(path);
  run({"mformat", "-i", path, "-f", "1440", "-v", seed_label, "::"});
  // Standard input keeps the contents out of temporary files.
  for (const auto& [name, text] : files) run({"mcopy", "-i", path, "-", "::" + name}, text);
}

void rename_in_seed(const std::string& path, const std::string& from, const std::string& to) {
  if (from.size() != to.size()) refuse(path + ": the disk ID " + to + " has the wrong length");
  std::fstream seed(path, std::ios::binary | std::ios::in | std::ios::out);
  const std::string bytes{std::istreambuf_iterator<char>(seed), {}};
  seed.clear();
  for (std::size_t at = bytes.find(from); at != std::string::npos; at = bytes.find(from, at + 1)) {
    seed.seekp(static_cast<std::streamoff>(at));
    seed << to;
  }
  seed.close();
  if (!seed) refuse("cannot write " + path);
}

}  // namespace cierzo
