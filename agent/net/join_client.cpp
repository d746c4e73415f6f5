#include "agent/net/join_client.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <set>

#include "agent/config/address.hpp"
#include "agent/net/join_listener.hpp"
#include "agent/net/sockets.hpp"
#include "agent/net/zap.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr std::chrono::seconds connected_within{3};
// JoinListener has 5 s to connect back.
constexpr std::chrono::seconds reply_connection_timeout{7};
constexpr std::chrono::seconds answered_within{45};
constexpr std::chrono::seconds ask_every{1};
constexpr Duration join_link_timeout = 2s;
// Retry, because a voter may not have received a new invitation yet.
constexpr int rounds = 3;
constexpr std::chrono::seconds round_pause{1};

// Parses the two frames of a reply. Ignores peer messages from members that already know this host.
std::optional<api::ApiResponse> answer_of(const Endpoint::Frames& frames) {
  if (frames.size() != 2 || frames[0].size() != 3) return std::nullopt;
  const std::string digits = frames[0].to_string();
  if (digits.find_first_not_of("0123456789") != std::string::npos) return std::nullopt;
  return api::ApiResponse{std::stoi(digits), frames[1].to_string()};
}

class JoinClient {
 public:
  JoinClient(const api::JoinToken& token, const std::string& listen, const KeyPair& own)
      : context_(new_context()),
        zap_(io_, context_, [](const std::string&, const std::string&) {}) {
    std::set<std::string> keys;
    for (const api::MemberRow& member : token.members()) keys.insert(member.key());
    zap_.allow(std::move(keys));
    const std::string endpoint = endpoint_of(listen).value_or("");
    zmq::socket_t socket = receiving_socket(context_, endpoint, own.secret_key);
    socket.bind(endpoint);
    inbox_ = std::make_shared<Endpoint>(io_, std::move(socket), [this](Endpoint::Frames frames) {
      auto answer = answer_of(frames);
      if (!answer) return;
      reached_ = true;
      if (answer->status != JoinListener::status_processing) answer_ = std::move(answer);
    });
    inbox_->start();
  }
  ~JoinClient() {
    inbox_->stop();
    zap_.stop();
  }
  JoinClient(const JoinClient&) = delete;
  JoinClient& operator=(const JoinClient&) = delete;

  enum class Outcome { answered, refused, silent, unreachable, no_reply_connection };

  Outcome ask(const api::MemberRow& member, const KeyPair& invitation, const std::string& text) {
    const std::string endpoint = endpoint_of(member.address()).value_or("");
    reached_ = refused_ = false;
    answer_.reset();
    zmq::socket_t socket =
        sending_socket(context_, endpoint, member.key(), invitation, join_link_timeout);
    const auto watch = start_monitor(io_, context_, socket, ZMQ_EVENT_HANDSHAKE_FAILED_AUTH,
                                     [this](const Endpoint::Frames&) { refused_ = true; });
    socket.connect(endpoint);
    const Outcome outcome = wait(socket, text);
    // Stop the monitor before its reader. (pitfall Z10: blocking socket monitor)
    zmq_socket_monitor(socket.handle(), nullptr, 0);
    if (watch) watch->stop();
    return outcome;
  }

  [[nodiscard]] const api::ApiResponse& answer() const { return *answer_; }

  void run(std::chrono::milliseconds time) {
    io_.restart();
    io_.run_for(time);
  }

 private:
  using Clock = std::chrono::steady_clock;

  Outcome wait(zmq::socket_t& socket, const std::string& text) {
    const Clock::time_point began = Clock::now();
    std::optional<Clock::time_point> sent, again;
    while (true) {
      const Clock::time_point now = Clock::now();
      if (answer_) return Outcome::answered;
      if (refused_ && !reached_) return Outcome::refused;
      if (!sent && now - began > connected_within) return Outcome::unreachable;
      if (sent && !reached_ && now - *sent > reply_connection_timeout)
        return Outcome::no_reply_connection;
      if (sent && now - *sent > answered_within) return Outcome::silent;
      if (!again || now >= *again) {
        const bool went = try_send(socket, text);
        if (went && !sent) sent = now;
        if (went) again = now + ask_every;
      }
      run(20ms);
    }
  }

  asio::io_context io_{1};
  zmq::context_t context_;
  Zap zap_;
  std::shared_ptr<Endpoint> inbox_;
  std::optional<api::ApiResponse> answer_;
  bool reached_ = false, refused_ = false;
};

}  // namespace

api::ApiResponse ask_to_join(const api::JoinToken& token, const api::JoinRequest& request,
                             const std::string& listen, const KeyPair& own,
                             const std::function<void(const std::string&)>& progress) {
  using Outcome = JoinClient::Outcome;
  const KeyPair invitation{public_key_of(token.secret_key()), token.secret_key()};
  const std::string text = api::to_json(request);
  std::set<Outcome> seen;
  std::optional<api::ApiResponse> last;
  try {
    JoinClient client(token, listen, own);
    for (int round = 0; round < rounds; ++round) {
      if (round > 0) client.run(round_pause);
      for (const api::MemberRow& member : token.members()) {
        if (round == 0) progress("contacting " + member.name() + " (" + member.address() + ")");
        const Outcome outcome = client.ask(member, invitation, text);
        if (outcome != Outcome::answered) {
          seen.insert(outcome);
          continue;
        }
        last = client.answer();
        // Retry if there is no leader or the outcome is unknown; the request is idempotent.
        if (last->status != api::status_unavailable && last->status != api::status_outcome_unknown)
          return *last;
      }
    }
  } catch (const zmq::error_t& error) {
    return api::failure(
        409, "this host cannot listen on " + listen + ": " + error.what(),
        "stop the program that uses this port; for an old agent, run: systemctl stop agentd");
  }
  if (last) return *last;
  if (seen.contains(Outcome::no_reply_connection)) {
    return api::failure(503, "the cluster cannot reach this host at " + request.address(),
                        "check --address and this host's firewall");
  }
  if (seen.contains(Outcome::silent)) {
    return api::failure(
        503, "the cluster did not answer the join request in time",
        "check the quorum with agentctl host list on a cluster host, then try again");
  }
  if (seen.contains(Outcome::refused)) {
    return api::failure(
        409, "the cluster rejected the join token: it is used, expired or from another cluster",
        "create a new token on a cluster host: agentctl host invite");
  }
  const std::string addresses = manifests::join(token.members(), ", ", &api::MemberRow::address);
  return api::failure(503, "cannot reach any cluster host at " + addresses,
                      "check the network and the firewalls of those hosts");
}

}  // namespace cierzo
