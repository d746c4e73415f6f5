// What the work on an image needs of the agent: requests, waiting, and the input and the result of
// its task. Everything blocks, and throws Refused once the work is canceled.
#pragma once
#include <chrono>
#include <optional>
#include <string>

#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "agent/worker/jobs/task.hpp"

namespace cierzo::images {

// Long enough for an election, and for a quorum to store a change.
inline constexpr Duration request_limit = std::chrono::seconds(30);

// Paces a polling loop: for (Polling polling(control, limit);;) { ...; if (!polling.again()) ... }
class Polling {
 public:
  // A `limit` of zero waits forever.
  Polling(const TaskControl& control, Duration limit) : control_(control), limit_(limit) {}

  [[nodiscard]] Duration elapsed() const { return std::chrono::steady_clock::now() - begin_; }
  // Sleeps until the next poll. Returns false if the time is over.
  [[nodiscard]] bool again() const;

 private:
  const TaskControl& control_;
  const Duration limit_;
  const std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
};

struct AgentClient {
  struct Failure : TaskError {
    bool is_transient = false;  // The same request may succeed, for example after an election.
  };

  std::string socket;
  const TaskControl& control;

  // Sends one request, and reads its response into `view`.
  [[nodiscard]] std::optional<Failure> try_ask(const std::string& method, const std::string& target,
                                               const std::string& body,
                                               google::protobuf::Message& view,
                                               Duration deadline = request_limit) const;
  // Repeats the request for request_limit while its failure is transient, so it must be idempotent.
  // Throws TaskError.
  template <class View>
  View ask(const std::string& method, const std::string& target,
           const std::string& body = {}) const {
    for (Polling polling(control, request_limit);;) {
      View view;
      const auto failure = try_ask(method, target, body, view);
      if (!failure) return view;
      if (!failure->is_transient || !polling.again()) throw TaskError(*failure);
    }
  }
};

// Converts the seconds of an input. It returns at most a year.
[[nodiscard]] Duration to_duration(double seconds);
// Reads the first file of the task's input, which is JSON.
void read_json_input(RunningTask& running, google::protobuf::Message& input);
// Sets the task's result. `verb` is "imported" or "built".
void set_image_result(RunningTask& running, const api::ImageView& view, const std::string& verb);

}  // namespace cierzo::images
