// Prints a man page or a reference page that is generated from the tables in the code, or writes
// the Puppet module for the built-in types.
#include <iostream>
#include <string_view>

#include "agent/config/config.hpp"
#include "agent/ctl/command_line.hpp"
#include "agent/ctl/manual.hpp"
#include "agent/puppet/module.hpp"
#include "resources/schema/type_loader.hpp"

int main(int argc, char** argv) {
  // `agentctl puppet-module` would add the types in /etc/cierzo/types of the build host.
  if (argc == 3 && std::string_view(argv[1]) == "puppet-module") {
    const auto types = cierzo::load_types({cierzo::builtin_types_directory()}).types;
    const std::string error =
        cierzo::puppet::write_module(cierzo::puppet::generate_module(types, {}), argv[2]);
    if (!error.empty()) std::cerr << error << "\n";
    return error.empty() ? 0 : 1;
  }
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
    std::cerr << "usage: cierzo_pages agentctl.1|agentd.yaml.5|agentctl.md|configuration.md\n"
                 "       cierzo_pages puppet-module DIRECTORY\n";
    return 1;
  }
  return 0;
}
