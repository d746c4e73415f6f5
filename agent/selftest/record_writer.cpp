#include "agent/selftest/record_writer.hpp"

#include <sstream>
#include <utility>

#include "resources/common/text.hpp"

namespace cierzo::selftest {

RecordWriter::RecordWriter(const GuestClient& client, std::string address)
    : client_(client),
      address_(std::move(address)),
      thread_([this](const std::stop_token& stop) { (void)guarded([&] { keep_writing(stop); }); }) {
}

RecordWriter::Progress RecordWriter::progress() const {
  const std::lock_guard lock(mutex_);
  return progress_;
}

std::string RecordWriter::take_error() {
  const std::lock_guard lock(mutex_);
  return std::exchange(error_, {});
}

void RecordWriter::keep_writing(const std::stop_token& stop) {
  UniqueFd connection;
  while (!stop.stop_requested()) {
    if (!connection || !write_next(connection)) connection = client_.connect(address_);
    // This sleep is a rate limit, because writes at full speed would slow down the disks of other
    // VMs. At this rate, the test disk lasts for three hours.
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
}

// Returns false if the connection has failed.
bool RecordWriter::write_next(const UniqueFd& connection) {
  std::unique_lock lock(mutex_);
  AcknowledgedWrite write{++progress_.sent};
  lock.unlock();
  const auto answer = ask_recorder(connection, "write " + std::to_string(write.number));
  if (!answer) return false;
  write.at = std::chrono::steady_clock::now().time_since_epoch();
  std::string status;
  std::uint32_t microseconds = 0;
  std::istringstream(*answer) >> status >> write.boot >> microseconds;
  write.flush = std::chrono::microseconds(microseconds);
  lock.lock();
  if (status == "ok") {
    progress_.writes.push_back(write);
  } else {
    error_ = brief(strip_control_characters(answer->substr(answer->find(' ') + 1)));
  }
  return true;
}

}  // namespace cierzo::selftest
