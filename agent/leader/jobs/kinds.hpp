// The kinds of jobs that have no coordinator of their own. To add one, add its name to job.proto,
// write its step in a file of this directory, and declare the step and add its row here.
#pragma once
#include "agent/leader/jobs/coordinator.hpp"

namespace cierzo {

void advance_rebalance(JobRound& round, jobs::Job job);  // rebalance.cpp
void advance_image_job(JobRound& round, jobs::Job job);  // image.cpp
void advance_request(JobRound& round, jobs::Job job);    // instance.cpp
// Deletes each temporary resource that no running build uses.
void delete_unused_build_vms(JobRound& round);

struct JobKind {
  jobs::Kind kind;
  // Takes the next step of an open job, twice a second and after each commit. It stores its changes
  // with JobRound::put(), and must finish() the job soon after it has a cancel_reason().
  void (*advance)(JobRound& round, jobs::Job job);
};

inline constexpr JobKind job_kinds[] = {
    {jobs::REBALANCE, advance_rebalance}, {jobs::IMPORT, advance_image_job},
    {jobs::BUILD, advance_image_job},     {jobs::START, advance_request},
    {jobs::STOP, advance_request},        {jobs::RESTART, advance_request},
    {jobs::RESET, advance_request},       {jobs::MIGRATE, advance_request},
};

}  // namespace cierzo
