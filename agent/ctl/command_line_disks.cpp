// The subcommands of `agentctl disk`.
#include "agent/ctl/command_line_parts.hpp"

namespace cierzo::ctl {

void add_disk_commands(CLI::App& app, Options& options, int& seconds) {
  CLI::App* disk = add(app, "disk", "list, restore and purge retained disks, or abandon a lost one",
                       "agentctl disk list");
  disk->require_subcommand(1);
  const auto add_instance = [&](CLI::App* command, const char* help) {
    return command->add_option("INSTANCE", options.disk.instance, help)->type_name("");
  };
  const auto add_confirmation = [&](CLI::App* command) {
    command->add_flag("--yes", options.yes, "do not ask for confirmation");
    command->add_flag("--dry-run", options.dry_run, "show what would happen, and change nothing");
  };

  CLI::App* command = add(*disk, "list", "list the superseded disks that hosts retain",
                          "agentctl disk list myweb-database-1");
  add_instance(command, "list the disks of this instance only");

  command =
      add(*disk, "restore", "restart a VM on a retained disk; its current disk is retained in turn",
          "agentctl disk restore myweb-database-1");
  add_instance(command, "the instance whose disk to restore")->required();
  command->add_option("--id", options.disk.id, "the disk to restore (default: the newest)")
      ->type_name("ID");
  add_confirmation(command);
  add_waiting(command, options, seconds);

  command = add(*disk, "purge", "delete retained disks permanently",
                "agentctl disk purge myweb-database-1 --id 3fa9c1d2");
  CLI::Option* instance = add_instance(command, "delete all retained disks of this instance");
  command->add_option("--id", options.disk.id, "delete this disk only")
      ->type_name("ID")
      ->needs(instance);
  command->add_flag("--all", options.all, "delete the retained disks of all instances")
      ->excludes(instance);
  add_confirmation(command);

  command = add(*disk, "abandon",
                "give up the disk that a VM waits for, so that it starts without that data",
                "agentctl disk abandon myweb-database-1");
  add_instance(
      command,
      "the instance whose disk to give up; if its host returns, the disk is retained there")
      ->required();
  add_confirmation(command);
}

}  // namespace cierzo::ctl
