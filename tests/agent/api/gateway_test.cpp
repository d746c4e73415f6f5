// What a compromised front process can and cannot make the agent do.
#include "agent/api/http/gateway.hpp"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include "agent/api/http/request_queue.hpp"
#include "agent/http/channel.hpp"

namespace cierzo::api::gateway_test {
namespace {

using Kind = Frame::Kind;

class HostileFront : public testing::Test {
 protected:
  void begin(ExchangeId id, const std::string& client = "192.0.2.1") {
    gateway_.receive({Kind::request, id, {client, "POST", "/v1/apply", "", "", "", "", ""}});
  }
  void finish(ExchangeId id, const std::string& body = "{}") {
    gateway_.receive({Kind::input, id, {body}});
    gateway_.receive({Kind::confirm, id});
  }

  Authorization authorization_ = Identity{Role::operating, "ana"};
  Frame last_;
  int served_ = 0;
  Gateway gateway_{{[this](Frame frame) { last_ = std::move(frame); },
                    [this](ExchangeId, const WebRequest&) { return authorization_; },
                    [this](const ApiRequest&, const Answer&) { ++served_; }}};
};

TEST_F(HostileFront, CannotRepeatARequest) {
  begin(1);
  finish(1);
  finish(1);
  EXPECT_EQ(served_, 1);
}

TEST_F(HostileFront, CannotIgnoreARefusalOrKeepAnAuthorization) {
  begin(1);
  authorization_ = ApiResponse{401, "{}"};
  begin(2);
  finish(2);
  finish(1);
  EXPECT_EQ(served_, 0);
}

TEST_F(HostileFront, CannotPoseAsTheControlSocket) {
  begin(1, "socket");
  finish(1);
  EXPECT_EQ(served_, 0);
}

TEST_F(HostileFront, CannotSendALargeBodyForAStranger) {
  authorization_ = Identity{Role::none};
  begin(1);
  finish(1, std::string(untrusted_body_max + 1, ' '));
  EXPECT_EQ(served_, 0);
}

TEST_F(HostileFront, CannotFillTheMemoryOfTheAgent) {
  for (ExchangeId id = 0; id <= exchanges_max; ++id) begin(id);
  EXPECT_EQ(last_.number, 429U);
  const std::string body(body_max, ' ');
  for (ExchangeId id = 0; id <= unconfirmed_bytes_max / body_max; ++id)
    gateway_.receive({Kind::input, id, {body}});
  EXPECT_EQ(last_.number, 429U);

  RequestQueue queue;
  int status = 0;
  for (std::size_t i = 0; i <= user_body_bytes_max / body_max; ++i)
    queue.push({{"POST", "/", body}, [&](const ApiResponse& refusal) { status = refusal.status; }});
  EXPECT_EQ(status, 429);
}

TEST_F(HostileFront, IsRefusedByTheStartOfAnInvalidFrame) {
  for (const Frame& frame :
       {Frame{Kind::input, 1, {std::string(body_max + 1, ' ')}}, Frame{Kind::serve, 1, {"", ""}}}) {
    const std::string bytes = encode_frame(frame).substr(0, 32);
    std::string_view input = bytes;
    EXPECT_THROW((void)decode_frame(input, FrameSender::front), std::runtime_error);
  }
}

TEST_F(HostileFront, IsServedOnlyWhileItReads) {
  asio::io_context io(1);
  int ends[2];
  ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
  std::shared_ptr<Channel> agent;
  const auto answer = [&](const Frame&) {
    ++served_;
    agent->send({Kind::text, 1, {std::string(4 * channel_backlog_max, ' ')}});
  };
  agent = std::make_shared<Channel>(io, UniqueFd(ends[0]), FrameSender::front, answer, nullptr);
  const auto front = std::make_shared<Channel>(
      io, UniqueFd(ends[1]), FrameSender::agent, [](const Frame&) {}, nullptr);
  agent->start();
  for (int i = 0; i < 5; ++i) front->send({Kind::ping});
  io.poll();
  EXPECT_EQ(served_, 1);
  front->start();
  while (served_ < 5 && io.run_one_for(std::chrono::seconds(20)) > 0) {
  }
  EXPECT_EQ(served_, 5);
}

}  // namespace
}  // namespace cierzo::api::gateway_test
