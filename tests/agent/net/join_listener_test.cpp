// Tests the join protocol over real sockets, and the limits on an invitation's key.
#include <unistd.h>

#include <thread>

#include "agent/net/join_client.hpp"
#include "agent/proto/json.hpp"
#include "tests/agent/net/transport_fixture.hpp"
#include "tests/support/api_messages.hpp"

namespace cierzo::join_listener_test {
namespace {

// An address unique to this process, because these tests may run in parallel.
std::string where(int port) {
  const int own = ::getpid();
  return "127." + std::to_string(1 + own / 250 / 250 % 250) + "." +
         std::to_string(own / 250 % 250) + "." + std::to_string(1 + own % 250) + ":" +
         std::to_string(port);
}

class JoinListenerTest : public TransportTest {
 protected:
  JoinListenerTest() {
    TransportConfig config;
    config.self = one;
    config.listen = {"127.0.0.1:0"};
    config.secret_key = keys_one_.secret_key;
    config.peers = {peer(two, keys_two_)};
    Transport::Events events;
    events.message = [this](HostId, const PeerMessage&) { ++messages_; };
    events.log = [](const std::string&) {};
    events.join_request = [this](const api::JoinRequest& request, const JoinReply& answer) {
      asked_.push_back(request);
      answer(status_, "{}");
    };
    transport_ = std::make_unique<Transport>(io_, std::move(config), std::move(events));
    transport_->set_invited({invitation_.public_key});
    token_ = test::make<api::JoinToken>(
        invitation_.secret_key, "",
        test::make<api::MemberRow>(1, "node1", transport_->endpoint(), keys_one_.public_key, true));
  }

  // Sends a join request like `agentctl host join`.
  api::ApiResponse ask(const KeyPair& own, const std::string& address = where(17400)) {
    std::optional<api::ApiResponse> answer;
    std::atomic<bool> done = false;
    std::thread other([&] {
      answer =
          ask_to_join(token_, test::make<api::JoinRequest>("", "node3", address, own.public_key),
                      where(17400), own, [](const std::string&) {});
      done = true;
    });
    EXPECT_TRUE(eventually(
        io_, [&] { return done.load(); }, 90s));
    other.join();
    return *answer;
  }

  // Sends bytes with the invitation's key and waits for the effect.
  void send_as_invited(const std::string& bytes) {
    zmq::socket_t socket(context_, zmq::socket_type::push);
    socket.set(zmq::sockopt::linger, 0);
    socket.set(zmq::sockopt::curve_serverkey, keys_one_.public_key);
    socket.set(zmq::sockopt::curve_publickey, invitation_.public_key);
    socket.set(zmq::sockopt::curve_secretkey, invitation_.secret_key);
    socket.connect(transport_->endpoint());
    send_raw(socket, bytes);
    run_for(io_, 700ms);
  }

  const KeyPair invitation_ = generate_keys(), machine_ = generate_keys();
  api::JoinToken token_;
  int status_ = 200, messages_ = 0;
  std::vector<api::JoinRequest> asked_;
  std::unique_ptr<Transport> transport_;
};

TEST_F(JoinListenerTest, a_host_with_a_token_is_answered) {
  EXPECT_EQ(ask(machine_).status, 200);
  ASSERT_EQ(asked_.size(), 1U);
  EXPECT_EQ(asked_[0].invitation(), invitation_.public_key) << "the authenticated key";
  EXPECT_EQ(asked_[0].key(), machine_.public_key);
}

TEST_F(JoinListenerTest, a_token_without_an_open_invitation_is_rejected) {
  transport_->set_invited({});
  const auto answer = ask(machine_);
  EXPECT_EQ(answer.status, 409);
  EXPECT_NE(answer.body.find("rejected the join token"), std::string::npos) << answer.body;
  EXPECT_TRUE(asked_.empty());
}

// The host's agent would be unreachable too, so the leader is not asked.
TEST_F(JoinListenerTest, a_host_with_a_wrong_address_is_rejected) {
  const auto answer = ask(machine_, where(17401));
  EXPECT_EQ(answer.status, 503);
  EXPECT_NE(answer.body.find("cannot reach this host"), std::string::npos) << answer.body;
  EXPECT_TRUE(asked_.empty());
}

// A host that names another host's key fails the handshake of the reply connection.
TEST_F(JoinListenerTest, a_host_joins_only_under_a_key_that_it_has) {
  const auto request =
      test::make<api::JoinRequest>("", "node3", where(17400), keys_two_.public_key);
  send_as_invited(api::to_json(request));
  EXPECT_TRUE(asked_.empty());
}

TEST_F(JoinListenerTest, an_invited_key_may_send_only_join_requests) {
  send_as_invited(encode(result("as if it were a host")));
  send_as_invited("{\"name\": 7");
  send_as_invited(std::string(100'000, ' '));
  EXPECT_EQ(messages_, 0);
  EXPECT_TRUE(asked_.empty());
}

// Any client can connect to the joining host, but only the token's members may answer.
TEST_F(JoinListenerTest, a_stranger_cannot_answer_in_the_clusters_place) {
  token_.mutable_members(0)->set_key(generate_keys().public_key);
  const auto answer = ask(machine_);
  EXPECT_EQ(answer.status, 503) << answer.body;
  EXPECT_TRUE(asked_.empty());
}

}  // namespace
}  // namespace cierzo::join_listener_test
