#include "agent/net/join_listener.hpp"

#include "agent/config/address.hpp"
#include "agent/net/sockets.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr std::chrono::seconds reached_within{5};
constexpr std::chrono::seconds answer_timeout{60};
constexpr std::chrono::seconds linger{2};  // Time for the reply to be sent.

bool push(zmq::socket_t& socket, int status, const std::string& body) {
  // libzmq queues all frames of a message once it has queued the first.
  return try_send(socket, std::to_string(status), zmq::send_flags::sndmore) &&
         try_send(socket, body);
}

}  // namespace

bool JoinListener::on_request(const std::string& key, const Endpoint::Frames& frames, Instant now) {
  if (frames.size() != 1 || frames.front().size() > bytes_max) return false;
  auto parsed = api::from_json<api::JoinRequest>(frames.front().to_string_view());
  auto* request = std::get_if<api::JoinRequest>(&parsed);
  if (request == nullptr) return false;
  const auto endpoint = endpoint_of(request->address());
  if (!endpoint || host_of(*endpoint) == "*" || key_error(request->key())) return false;
  // The client repeats its request until it gets a reply. If several hosts use one token, the
  // first host is served first.
  if (joiners_.contains(key) || joiners_.size() >= joiners_max) return true;
  request->set_invitation(key);  // Use the authenticated key, not the request's claim.
  try {
    zmq::socket_t socket = shared_.socket_to(*endpoint, request->key());
    socket.connect(*endpoint);
    joiners_.emplace(key,
                     Joiner{std::make_shared<api::JoinRequest>(*request), std::move(socket), now});
  } catch (const zmq::error_t& error) {
    shared_.log("warning: cannot connect to a joining host: " + std::string(error.what()));
  }
  return true;
}

void JoinListener::tick(Instant now) {
  for (auto entry = joiners_.begin(); entry != joiners_.end();) {
    Joiner& joiner = entry->second;
    const auto age = now - joiner.since;
    if (!joiner.asked && push(joiner.reply_socket, status_processing, "{}")) {
      joiner.asked = true;
      joiner.since = now;
      asked_(*joiner.request,
             lifetime_.bind(std::bind_front(&JoinListener::answer, this, entry->first)));
    } else if (!joiner.asked && age > reached_within) {
      shared_.log("cannot reach a joining host at " + joiner.request->address() +
                  "; check its address and its firewall");
      entry = joiners_.erase(entry);
      continue;
    }
    const auto timeout = joiner.answered ? linger : answer_timeout;
    entry = joiner.asked && now - joiner.since > timeout ? joiners_.erase(entry) : std::next(entry);
  }
}

// A client that missed the reply asks again and gets the same result.
void JoinListener::answer(const std::string& key, int status, const std::string& body) {
  const auto found = joiners_.find(key);
  if (found == joiners_.end() || found->second.answered) return;
  found->second.answered = push(found->second.reply_socket, status, body);
  found->second.since = std::chrono::steady_clock::now();
}

}  // namespace cierzo
