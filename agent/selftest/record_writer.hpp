// Writes numbered records to the test VM on a thread of its own, as the client of a database would.
// The writer reconnects until its destruction. Thread-safe.
#pragma once
#include <mutex>
#include <vector>

#include "agent/selftest/guest_client.hpp"
#include "agent/selftest/write_log.hpp"

namespace cierzo::selftest {

class RecordWriter {
 public:
  struct Progress {
    std::vector<AcknowledgedWrite> writes;
    std::uint64_t sent = 0;  // The number of the last record that was sent.
  };

  // The client must outlive the writer.
  RecordWriter(const GuestClient& client, std::string address);

  [[nodiscard]] Progress progress() const;
  // Returns the guest's last I/O error since the previous call; usually empty.
  [[nodiscard]] std::string take_error();

 private:
  void keep_writing(const std::stop_token& stop);
  [[nodiscard]] bool write_next(const UniqueFd& connection);

  const GuestClient& client_;
  const std::string address_;
  mutable std::mutex mutex_;
  Progress progress_;
  std::string error_;
  std::jthread thread_;
};

}  // namespace cierzo::selftest
