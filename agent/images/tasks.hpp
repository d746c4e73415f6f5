// The tasks that import and build images (docs/design/JOBS.md). Each runs on the thread of its
// task, reads the task's input, and uses the cluster through the control socket of its own agent.
// They block, and throw Refused or TaskError.
#pragma once
#include <string>

#include "agent/worker/jobs/task.hpp"

namespace cierzo::images {

void perform_import(RunningTask& running, const std::string& socket);  // import.cpp
void perform_build(RunningTask& running, const std::string& socket);   // build.cpp

}  // namespace cierzo::images
