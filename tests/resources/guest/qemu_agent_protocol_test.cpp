// Tests the encoding of the guest agent's requests and the decoding of its responses.
#include "resources/guest/qemu_agent_protocol.hpp"
#include "manifests/utf8.hpp"

#include <gtest/gtest.h>

#include "resources/common/base64.hpp"
#include "resources/common/json.hpp"

namespace cierzo::qemu_agent_protocol_test {
namespace {

TEST(GuestAgent, strings_are_escaped) {
  EXPECT_EQ(json_string("a\"b\\c\n\x01\x7f$é"), "\"a\\\"b\\\\c\\n\\u0001\\u007f$é\"");
}

TEST(GuestAgent, used_memory_excludes_the_cache_and_is_unknown_if_implausible) {
  const auto used = [](const std::string& meminfo) {
    return read_used_memory(R"({"return":{"buf-b64":")" + encode_base64(meminfo) + "\"}}");
  };
  EXPECT_EQ(used("MemTotal:  1000 kB\nMemFree:  100 kB\nMemAvailable:  800 kB\n"), 200 * 1024);
  EXPECT_FALSE(used("MemTotal:  1000 kB\nMemFree:  100 kB\n"));
  EXPECT_FALSE(used("MemTotal:  1000 kB\nMemAvailable:  2000 kB\n"));
  EXPECT_FALSE(used("MemTotal:  1000 kB\nMemAvailable:  -1 kB\n"));
  EXPECT_FALSE(read_used_memory("rubbish"));
  EXPECT_EQ(read_file_handle(R"({"return":1000})"), 1000);
  EXPECT_FALSE(read_file_handle(R"({"return":{}})"));
}

TEST(GuestAgent, responses_are_parsed) {
  EXPECT_EQ(read_exec(R"({"return":{"pid":2395}})"), 2395);
  EXPECT_FALSE(read_exec(R"({"error":{"class":"GenericError","desc":"no"}})"));
  EXPECT_FALSE(read_exec(R"({"return":{"pid":"2395"}})"));
  EXPECT_FALSE(read_exec("rubbish"));
  EXPECT_FALSE(read_exec(""));

  auto status = read_status(R"({"return":{"exited":false}})");
  ASSERT_TRUE(status);
  EXPECT_FALSE(status->exited);
  status = read_status(R"({"return":{"exitcode":3,"out-data":"aGVsbG8K","exited":true}})");
  ASSERT_TRUE(status);
  EXPECT_TRUE(status->exited);
  EXPECT_EQ(status->exit_code, 3);
  EXPECT_EQ(status->output, "hello\n");
  status = read_status(R"({"return":{"signal":9,"exited":true}})");
  ASSERT_TRUE(status);
  EXPECT_EQ(status->exit_code, 137);
  EXPECT_FALSE(read_status(R"({"return":{"exited":true,"exitcode":0,"out-data":"!"}})"));
}

// The guest is untrusted. Truncated to an int, the first two would mean success, and the third
// would overflow.
TEST(GuestAgent, an_impossible_exit_status_is_rejected) {
  for (const char* lie : {"\"exitcode\":4294967296", "\"exitcode\":-4294967296",
                          "\"signal\":2147483647", "\"signal\":-128", "\"exitcode\":256"}) {
    EXPECT_FALSE(read_status("{\"return\":{\"exited\":true," + std::string(lie) + "}}")) << lie;
  }
}

TEST(GuestAgent, an_oversized_or_malformed_response_is_rejected) {
  const auto with = [](const std::string& value) {
    return read_exec(R"({"return":{"pid":1,"x":)" + value + "}}");
  };
  EXPECT_EQ(with("[[]]"), 1);
  EXPECT_FALSE(with(std::string(100'000, '[') + std::string(100'000, ']')));
  EXPECT_FALSE(with('"' + std::string(1024 * 1024, 'a') + '"'));
  EXPECT_FALSE(with("\"\xff\""));
  EXPECT_FALSE(read_exec(R"({"return":{"pid":18446744073709551615}})"));
  EXPECT_FALSE(read_exec(R"({"return":[1]})"));
  EXPECT_FALSE(read_status(R"({"return":{"exited":true,"exitcode":0,"out-data":[]}})"));
}

TEST(GuestAgent, requests_are_json_objects) {
  EXPECT_EQ(status_request(7), R"({"arguments":{"pid":7},"execute":"guest-exec-status"})");
  EXPECT_EQ(set_time_request(5), R"({"arguments":{"time":5},"execute":"guest-set-time"})");
  const auto request = exec_request({"true", {}, "log", std::chrono::seconds(1)}, "token");
  EXPECT_TRUE(request.starts_with(R"({"arguments":{"arg":["-c","\nname=)")) << request;
  EXPECT_TRUE(request.ends_with(R"("],"path":"/bin/sh"},"execute":"guest-exec"})")) << request;
}

TEST(GuestAgent, base64) {
  EXPECT_EQ(decode_base64(""), "");
  EXPECT_EQ(decode_base64("YQ=="), "a");
  EXPECT_EQ(decode_base64("YWI="), "ab");
  EXPECT_EQ(decode_base64("YWJj"), "abc");
  for (const std::string text : {"", "a", "ab", "abc", "\xff\x01\x80z"}) {
    EXPECT_EQ(decode_base64(encode_base64(text)), text);
  }
  EXPECT_EQ(encode_base64("ab"), "YWI=");
  EXPECT_FALSE(decode_base64("YWJ"));
  for (const char* text :
       {"YW=j", "Y===", "====", "    YWJj", "YWJj\n\n\n\n", "YW J", "YWJj----"}) {
    EXPECT_FALSE(decode_base64(text)) << text;
  }
}

TEST(GuestAgent, output_with_another_token_is_rejected) {
  EXPECT_EQ(output_of({true, 0, "token\nhello\n"}, "token"), "hello\n");
  EXPECT_EQ(output_of({true, 0, "token\n"}, "token"), "");
  EXPECT_FALSE(output_of({true, 0, "token2\nhello\n"}, "token"));
  EXPECT_FALSE(output_of({true, 0, ""}, "token"));
}

TEST(GuestAgent, last_lines_are_bounded_and_valid_utf8) {
  EXPECT_EQ(last_lines("one\ntwo\n\n"), "one\ntwo");
  EXPECT_EQ(last_lines(""), "");
  std::string many;
  for (int i = 1; i <= 30; ++i) many += "line " + std::to_string(i) + "\n";
  const auto kept = last_lines(many);
  EXPECT_EQ(kept.substr(0, 8), "line 11\n");
  EXPECT_EQ(kept.substr(kept.size() - 7), "line 30");
  // A two-byte character that is cut in half is dropped.
  std::string long_line;
  for (int i = 0; i < 3000; ++i) long_line += "é";
  const auto cut = last_lines(long_line + "x");
  EXPECT_LE(cut.size(), 4096U);
  EXPECT_TRUE(manifests::is_utf8(cut));
  EXPECT_EQ(cut.substr(0, 2), "é");
  EXPECT_EQ(last_lines("a\xff"
                       "b\x1b[31m\0c"),
            "a?b?[31m");
  EXPECT_FALSE(manifests::is_utf8("\xed\xa0\x80")) << "a surrogate";
  EXPECT_FALSE(manifests::is_utf8("\xc0\xaf")) << "overlong";
}

TEST(GuestAgent, invalid_commands_are_rejected) {
  const GuestCommand good{"true", {}, "node-start", std::chrono::seconds(1)};
  EXPECT_FALSE(command_error(good));
  for (const auto* log : {"a/b", "..", "a b", "a'b"}) {
    GuestCommand command = good;
    command.log = log;
    EXPECT_TRUE(command_error(command)) << log;
  }
  GuestCommand command = good;
  command.script = "\xff";
  EXPECT_TRUE(command_error(command));
  command.script = std::string(request_max, 'x');
  EXPECT_TRUE(command_error(command));
  command = good;
  command.environment["A=B"] = "c";
  EXPECT_TRUE(command_error(command));
}

// Each part is one environment string, which Linux limits to 128 KiB.
TEST(GuestAgent, a_long_script_is_sent_in_parts) {
  GuestCommand command{"", {}, "log", std::chrono::seconds(1)};
  while (command.script.size() < 180 * 1024) command.script += "é";
  ASSERT_FALSE(command_error(command));
  const auto request = exec_request(command, "token");
  EXPECT_TRUE(manifests::is_utf8(request));
  EXPECT_NE(request.find("CIERZO_SCRIPT_1="), std::string::npos);
  EXPECT_EQ(request.find("CIERZO_SCRIPT_2="), std::string::npos) << "the wrapper reads two parts";
}

// Every user of the guest can read process arguments.
TEST(GuestAgent, secrets_are_not_in_process_arguments) {
  const GuestCommand command{"echo hidden1", {{"P", "hidden2"}}, "log", std::chrono::seconds(1)};
  const auto request = exec_request(command, "token");
  const auto arguments = request.substr(0, request.find("\"env\":"));
  EXPECT_EQ(arguments.find("hidden"), std::string::npos) << arguments;
  EXPECT_NE(request.find("hidden1"), std::string::npos);
}

TEST(ScriptOutput, LosesEachLineOfEachSecret) {
  const std::string key(5000, 'k');
  const GuestHandle handle{.token = "token", .secrets = {"abc", "hunter", "hunter2\r\n" + key}};
  const ExecStatus status{true, 1, "token\nabc hunter2 hunter\nkey=" + key + "\n", ""};
  EXPECT_EQ(progress_of(status, handle).last_lines, "abc *** ***\nkey=***");
}

}  // namespace
}  // namespace cierzo::qemu_agent_protocol_test
