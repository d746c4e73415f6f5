#include "resources/providers/libvirt/guest/vm_logs.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>

#include "resources/os/files.hpp"

namespace cierzo::libvirt {

void limit_vm_logs(const std::string& domain, const std::string& pid_directory,
                   const std::string& log_root, std::size_t kept) {
  const std::string logs = log_root + "/libvirt/qemu/", marks = logs + ".cierzo/";
  (void)guarded([&] {
    make_private_directory(marks);
    std::ofstream(marks + domain).close();
    std::multimap<std::filesystem::file_time_type, std::string> ended;
    for (const std::filesystem::path& mark : list_directory(marks)) {
      const std::string name = mark.filename().string();
      if (name == domain || path_exists(pid_directory + "/" + name + ".pid")) continue;
      std::error_code ignored;  // A missing file has the lowest time.
      const auto written = std::filesystem::last_write_time(logs + name + ".log", ignored);
      const auto marked = std::filesystem::last_write_time(mark, ignored);
      ended.emplace(std::max(written, marked), name);
    }
    for (; ended.size() > kept; ended.erase(ended.begin())) {
      const std::string& name = ended.begin()->second;
      for (const std::filesystem::path& file : list_directory(logs)) {
        // A rotated log has a further suffix.
        if ((file.filename().string() + ".").starts_with(name + ".log.")) remove_file(file);
      }
      remove_file(log_root + "/swtpm/libvirt/qemu/" + name + "-swtpm.log");
      remove_file(marks + name);
    }
  });
}

}  // namespace cierzo::libvirt
