// Prints a man page or a reference page that is generated from the tables in the code.
#include <iostream>
#include <string_view>

#include "agent/config/config.hpp"
#include "agent/ctl/command_line.hpp"
#include "agent/ctl/manual.hpp"

int main(int argc, char** argv) {
  const std::string_view page = argc == 2 ? argv[1] : "";
  if (page == "agentctl.1") {
    std::cout << cierzo::ctl::manual_page(cierzo::ctl::command_table(), CIERZO_VERSION);
  } else if (page == "agentd.yaml.5") {
    std::cout << cierzo::config_manual(CIERZO_VERSION);
  } else if (page == "agentctl.md") {
    std::cout << cierzo::ctl::subcommand_reference(cierzo::ctl::command_table());
  } else if (page == "configuration.md") {
    std::cout << cierzo::ctl::configuration_reference();
  } else {
    std::cerr << "usage: cierzo_pages agentctl.1|agentd.yaml.5|agentctl.md|configuration.md\n";
    return 1;
  }
  return 0;
}
