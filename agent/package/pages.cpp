// Prints a page of the manual that is made from one of the program's tables: for make-pages.
#include <iostream>
#include <string_view>

#include "agent/config/config.hpp"
#include "agent/ctl/command_line.hpp"
#include "agent/ctl/manual.hpp"

int main(int count, char** words) {
  const std::string_view page = count == 2 ? words[1] : "";
  if (page == "agentctl") {
    std::cout << cierzo::ctl::manual_page(cierzo::ctl::command_table(), CIERZO_VERSION);
  } else if (page == "agentd.yaml") {
    std::cout << cierzo::config_manual(CIERZO_VERSION);
  } else {
    std::cerr << "usage: cierzo_pages agentctl|agentd.yaml\n";
    return 1;
  }
  return 0;
}
