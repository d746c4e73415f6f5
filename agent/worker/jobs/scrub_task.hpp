// The tasks of a scrub.
#pragma once

namespace cierzo {

class RunningTask;
class ScrubDriver;

// Performs one step on the task's thread. Throws Refused.
void perform_scrub(RunningTask& running, ScrubDriver& driver);

}  // namespace cierzo
