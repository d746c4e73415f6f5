// Tests the questions that a client asks a running task.
#include <gtest/gtest.h>

#include <thread>

#include "agent/worker/jobs/task.hpp"

namespace cierzo::task_questions_test {
namespace {

TEST(TaskQuestions, AClientNeverGetsTheAnswerToAnEarlierQuestion) {
  RunningTask task{jobs::Task()};
  std::atomic<bool> is_busy = false;
  int count = 0;
  const auto answer = [&](const std::string& question) -> std::optional<std::string> {
    if (question == "close") return std::nullopt;
    if (question == "slow") {
      is_busy = true;
      while (is_busy) std::this_thread::yield();
    }
    return question + std::to_string(++count);
  };
  const std::jthread thread([&] { task.answer_questions(std::chrono::minutes(1), answer); });
  EXPECT_FALSE(task.poll_answer("slow"));
  while (!is_busy) std::this_thread::yield();
  EXPECT_FALSE(task.poll_answer("next"));
  is_busy = false;
  // No answer is kept, so an error can be retried.
  for (const char* expected : {"next2", "next3"}) {
    std::optional<std::string> got;
    while (!(got = task.poll_answer("next"))) std::this_thread::yield();
    EXPECT_EQ(*got, expected);
  }
  EXPECT_FALSE(task.poll_answer("close"));
}

}  // namespace
}  // namespace cierzo::task_questions_test
