// A fixture that runs agentctl against a scripted agent over a real socket.
#pragma once
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <deque>
#include <fstream>
#include <map>
#include <mutex>
#include <sstream>

#include "agent/ctl/command_line.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/declarations.hpp"
#include "agent/proto/json.hpp"
#include "tests/agent/api/api_server.hpp"

namespace cierzo::ctl {

using api::ApiResponse;

// Adds fields in protobuf's text format to a message.
inline void merge(google::protobuf::Message& into, const std::string& text) {
  EXPECT_TRUE(google::protobuf::TextFormat::MergeFromString(text, &into)) << text;
}

template <class Message>
Message message(const std::string& text) {
  Message result;
  merge(result, text);
  return result;
}

// Decodes the body of a request to /v1/apply or /v1/plan.
inline Declarations declarations_in(const std::string& body) {
  std::string error;
  const auto request = std::get<api::ApplyRequest>(api::from_json<api::ApplyRequest>(body));
  return read_declarations(request, error).value();
}

class Ctl : public testing::Test {
 protected:
  // Sets the responses to a request such as "GET /v1/status". The last one repeats. A request
  // without a query also stands for those with one.
  void script(const std::string& request, std::vector<ApiResponse> answers) {
    const std::lock_guard lock(mutex_);
    answers_[request] = {answers.begin(), answers.end()};
  }
  template <class View>
  void script(const std::string& request, const View& view) {
    script(request, {ApiResponse{200, api::to_json(view)}});
  }

  int run(std::vector<std::string> words, const std::string& input = {}, bool interactive = false) {
    words.insert(words.begin(), {"agentctl", "--socket", server_.socket()});
    return run_bare(words, input, interactive);
  }
  int run_bare(const std::vector<std::string>& words, const std::string& input = {},
               bool interactive = false) {
    std::vector<const char*> argv;
    for (const std::string& word : words) argv.push_back(word.c_str());
    std::istringstream in(input);
    std::ostringstream out, err;
    Terminal terminal{in, out, err, interactive, false, color_, std::chrono::milliseconds(1)};
    const int code = ctl::run(static_cast<int>(argv.size()), argv.data(), terminal);
    out_ = out.str();
    err_ = err.str();
    return code;
  }

  std::string file(const std::string& name, const std::string& text) {
    const std::string path = directory_.path + "/" + name;
    std::filesystem::create_directories(std::filesystem::path(path).parent_path());
    std::ofstream(path) << text;
    return path;
  }
  // Creates a test type, so that these tests do not depend on the built-in types.
  std::string types() {
    file("types/pair/type.yaml",
         "type: pair\nsummary: Two of something\nroles:\n"
         "  one: {count: 1, start: go}\n  other: {count: 0.., after: [one], start: go}\n");
    file("types/pair/go", "#!/bin/sh\nexit 0\n");
    return directory_.path + "/types";
  }
  std::string requests() {
    const std::lock_guard lock(mutex_);
    std::string all;
    for (const auto& request : requests_) all += request.method + " " + request.target + "\n";
    return all;
  }
  api::ApiRequest last_request() {
    const std::lock_guard lock(mutex_);
    return requests_.back();
  }

  std::string out_, err_;
  bool color_ = false;
  test::ScratchDirectory directory_;
  // Answers the requests for which it returns a response, instead of the script.
  std::function<std::optional<ApiResponse>(const api::ApiRequest&)> intercept_;

  ApiResponse scripted_answer(const api::ApiRequest& request) {
    const std::lock_guard lock(mutex_);
    requests_.push_back(request);
    const std::string key = request.method + " " + request.target;
    const auto found = answers_.find(answers_.contains(key) ? key : key.substr(0, key.find('?')));
    if (found == answers_.end()) return api::not_found("not in the script: " + request.target);
    const ApiResponse answer = found->second.front();
    if (found->second.size() > 1) found->second.pop_front();
    return answer;
  }

 private:
  std::mutex mutex_;
  std::map<std::string, std::deque<ApiResponse>> answers_;
  std::vector<api::ApiRequest> requests_;
  test::ApiServer server_{[this](const api::ApiRequest& request, const api::Answer& answer) {
    const auto intercepted = intercept_ ? intercept_(request) : std::nullopt;
    answer(intercepted ? *intercepted : scripted_answer(request));
  }};
};

}  // namespace cierzo::ctl
