# agentctl: a library, so that tests can run its verbs, and the program.
find_package(CLI11 REQUIRED)
add_library(cierzo_ctl STATIC
  apply.cpp
  backup.cpp
  changing.cpp
  command_line.cpp
  command_line_disks.cpp
  command_line_hosts.cpp
  complete.cpp
  confirm_lost.cpp
  console.cpp
  convert.cpp
  declared.cpp
  delete.cpp
  disk.cpp
  drain.cpp
  describe.cpp
  events.cpp
  exchange.cpp
  exec.cpp
  fold.cpp
  graph.cpp
  host.cpp
  host_invite.cpp
  host_join.cpp
  hosts.cpp
  images.cpp
  keygen.cpp
  leader.cpp
  maintenance.cpp
  logs.cpp
  manual.cpp
  outputs.cpp
  plan.cpp
  rebalance.cpp
  progress.cpp
  reset.cpp
  rollback.cpp
  scale.cpp
  show.cpp
  show_status.cpp
  since.cpp
  setup.cpp
  site.cpp
  site_init.cpp
  site_timing.cpp
  start.cpp
  status.cpp
  stop.cpp
  table.cpp
  trouble.cpp
  this_host.cpp
  types.cpp
  validate.cpp
  version.cpp
  wait.cpp
  watch.cpp)
target_link_libraries(cierzo_ctl PUBLIC cierzo_agent PRIVATE CLI11::CLI11)

add_executable(agentctl main.cpp)
# Not the libraries of the agent that it does not use: it starts for every question.
target_link_options(agentctl PRIVATE -Wl,--as-needed)
target_link_libraries(agentctl PRIVATE cierzo_ctl)
