#include "agent/leader/controllers/autoscale_host.hpp"

#include <unistd.h>

#include "resources/common/script_output.hpp"
#include "resources/common/text.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/schema/type_fields.hpp"

namespace cierzo {

ProgramCount run_scaling_program(const std::string& directory, const std::string& name,
                                 const std::string& json) {
  const std::string path = directory + "/" + name;
  if (::access(path.c_str(), X_OK) != 0) {
    return {{}, path + " is missing or not executable; install it on every voter"};
  }
  if (others_may_write(path) || others_may_write(directory)) {
    return {{},
            path +
                " or its directory is writable by users other than root; fix that with chown root "
                "and chmod go-w"};
  }
  const ProgramResult result = run_program(
      {path}, scaling_program_limit, json,
      {.environment = {"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                       "LANG=C.UTF-8"},
       .low_priority = true});
  if (result.timed_out) {
    return {{}, path + " was killed after " + format_duration(scaling_program_limit)};
  }
  const std::string printed =
      result.output.empty() ? "no output" : quote_output(brief(result.output));
  if (!result.ok) {
    return {{},
            path + " failed with exit status " + std::to_string(result.status) + ": " + printed};
  }
  // The output is cut at 4 KiB, and the last line of a longer one is not the program's last line.
  std::string line = result.output.size() < 4096 ? result.output : "";
  line.erase(line.find_last_not_of(" \t\r\n") + 1);
  line.erase(0, line.rfind('\n') + 1);
  line.erase(0, line.find_first_not_of(" \t"));
  if (const auto count = parse_small_number(line)) return {count};
  return {{}, path + " must print a count from 0 to 9999, but printed: " + printed};
}

}  // namespace cierzo
