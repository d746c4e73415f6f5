// The interface through which the parts of a worker keep the host's report current. Main loop only.
#pragma once

namespace cierzo {

class ReportTrigger {
 public:
  virtual ~ReportTrigger() = default;

  // Something that the host reports has changed. Calls in quick succession make one report.
  virtual void report_soon() = 0;
  // The host's images, disks or VMs have changed, so the drivers should be polled.
  virtual void poll_soon() = 0;
};

}  // namespace cierzo
