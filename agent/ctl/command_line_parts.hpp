// What the files of agentctl's command line share. Gate files: CLI11's types stay in them.
#pragma once

#include <CLI/CLI.hpp>
#include <string>

#include "agent/ctl/command.hpp"

namespace cierzo::ctl {

// A verb below `app`: what it is for, and one line or several that show it.
CLI::App* add(CLI::App& app, const std::string& name, const std::string& help,
              const std::string& example);
// Of verbs that change something, and wait until the site is so.
void add_waiting(CLI::App* verb, Options& options, int& seconds);

void add_host_verb(CLI::App& app, Options& options);
void add_disk_commands(CLI::App& app, Options& options, int& seconds);
void add_site_verb(CLI::App& app, Options& options);
// What an administrator does with hosts before and after he works on them.
void add_upkeep_verbs(CLI::App& app, Options& options, int& seconds);

}  // namespace cierzo::ctl
