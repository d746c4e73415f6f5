// The requests that begin and end sessions. Anybody on the network can send a login, so its
// refusals reveal nothing about accounts, labs or the cluster.
#include "agent/api/access/login.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "agent/api/access/seats.hpp"
#include "agent/api/route_table.hpp"
#include "agent/login/urls.hpp"
#include "agent/runtime/clock.hpp"
#include "agent/runtime/log.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/text.hpp"

namespace cierzo::api {
namespace {

constexpr std::size_t login_name_max = 256, login_password_max = 512;  // Bytes.
constexpr std::size_t password_checks_max = 32;  // Running, or waiting for a thread.
// Every refusal of an account takes this long, so that its time does not reveal its reason.
constexpr Duration refusal_time = std::chrono::seconds(2);
constexpr const char* link_hint = "get a login link on the host with: agentctl ui";

ApiResponse no_console(const Call& call) {
  const Config& config = call.host.config();
  if (config.http.address.empty()) {
    return refused("the web console of " + config.name + " is off", {},
                   "set http.listen in agentd.yaml, and restart agentd");
  }
  return refused("the web console of " + config.name + " cannot listen on " + config.http.listen,
                 {}, "see: journalctl -u agentd");
}

SessionView session_view(const Call& call, const Identity& identity) {
  SessionView view;
  view.set_user(identity.user);
  view.set_role(role_name(identity.role));
  view.set_host(call.host.config().name);
  return view;
}

void begin_session(const Call& call, const Identity& identity) {
  SessionView view = session_view(call, identity);
  view.set_token("cierzo_session_" + call.host.random_secret());
  view.set_expires_at(
      wall_clock(std::chrono::seconds(call.host.wall_seconds()) + login::session_lifetime));
  call.logins->sessions.add_session(view.token(), identity);
  call.reply(view);
}

void log_in_with_code(const Call& call, const std::string& code) {
  if (const auto owner = call.logins->sessions.redeem(code)) return begin_session(call, *owner);
  call.answer(
      failure(401, "this link has expired, was already used, or is for another host", link_hint));
}

// A card's password cannot be guessed at the listener's rate. A limit on attempts would only let
// one student lock out the others, who often share an address.
void log_in_to_seat(const Call& call, const LoginRequest& request) {
  const Identity claim{Role::seat, {}, {}, seat_proof(request.seat(), request.password())};
  call.logins->ask({"GET", "/v1/seat", "", {}, claim}, call.guard([call, claim](
                                                                      const ApiResponse& response) {
    if (response.status == 401) {
      return call.answer(failure(401, "the user or the password is wrong, or the lab has ended",
                                 "type both as they are on your card"));
    }
    OwnSeatView seat;
    if (response.status != 200 || parse_json(response.body, seat)) {
      return call.answer(
          failure(status_unavailable, "lab cards cannot be checked now", "try again in a minute"));
    }
    begin_session(call, {Role::seat, "seat " + seat.lab() + "/" + seat.user(), {}, claim.token});
  }));
}

void finish_account_login(const Call& call, const std::string& typed_name,
                          const login::PasswordCheck& check, Time began) {
  using Result = login::PasswordCheck::Result;
  const std::string& address = call.request.identity.source;
  const bool is_accepted = check.result == Result::accepted;
  const Role role = role_of({.uid = check.uid, .groups = check.groups}, call.logins->access);
  if (is_accepted && role != Role::none) {
    call.logins->attempts.forgive(typed_name, address);
    return begin_session(call, {role, check.user});
  }
  // The typed name is not logged, because it may be a password in the wrong field.
  log::warning("refused a login from " + address + ": " +
               (is_accepted ? check.user + " is in no group that has a role" : check.reason));
  const ApiResponse refusal =
      check.result == Result::failed
          ? failure(status_unavailable, "this host cannot check passwords now", link_hint)
          : failure(401, "the user or the password is wrong, or the account may not log in",
                    std::string("use an account in the group of a role, or ") + link_hint);
  call.executor.after(std::max(Duration::zero(), began + refusal_time - call.executor.now()),
                      [answer = call.answer, refusal] { answer(refusal); });
}

void log_in_to_account(const Call& call, const LoginRequest& request) {
  Logins& logins = *call.logins;
  const login::Credentials given{request.user(), request.password(), call.request.identity.source};
  // Some directory services ignore spaces, which would give a user many names to guess under.
  if (given.user.size() > login_name_max ||
      std::ranges::any_of(given.user, [](unsigned char c) { return c <= ' '; })) {
    return call.answer(usage("a user name has at most 256 bytes, and no spaces"));
  }
  if (given.password.empty() || given.password.size() > login_password_max ||
      given.password.contains('\0')) {
    return call.answer(usage("a password has 1 to 512 bytes, and no NUL"));
  }
  if (logins.pending_checks >= password_checks_max)
    return call.answer(failure(429, "too many logins are in progress", link_hint));
  const Time began = call.executor.now();
  if (const Duration wait = logins.attempts.begin(given.user, given.address, began);
      wait > Duration::zero()) {
    return call.answer(failure(429, "too many failed logins",
                               "try again in " + format_duration(wait) + ", or " + link_hint));
  }
  ++logins.pending_checks;
  offload<login::PasswordCheck>(
      call.executor, {Pool::login, "login " + call.host.random_id()}, 2 * login::pam_time_limit,
      std::bind_front(logins.check_password, given),
      [call, name = given.user, began](const std::optional<login::PasswordCheck>& check) {
        --call.logins->pending_checks;
        call.guard(finish_account_login)(
            call, name, check.value_or(login::PasswordCheck{.reason = "timed out"}), began);
      });
}

}  // namespace

std::string own_console_url(const Call& call) {
  const Config& config = call.host.config();
  const election::Member* self = call.cluster.members().find(config.self);
  return login::console_url(config.http, self != nullptr ? self->address : config.name);
}

void create_login_link(const Call& call, const LoginLinkRequest& request) {
  const Identity& client = call.request.identity;
  // Otherwise a session could renew itself, and a token could outlive its revocation.
  if (client.source != "socket")
    return call.answer(failure(403, "only the control socket issues login links", link_hint));
  // A link to a port that another program has taken would give that program the code.
  if (call.logins == nullptr || !call.logins->fingerprint) return call.answer(no_console(call));
  const Role role = request.role().empty() ? client.role : role_named(request.role());
  if (role < Role::reader) return call.answer(usage("the role must be reader, operator or admin"));
  if (role > client.role) {
    return call.answer(failure(403, client.user + " does not have the role " + request.role(),
                               "omit the role, or run it as root"));
  }
  LoginLinkView view;
  view.set_code(call.host.random_id());
  view.set_url(login::link_url(own_console_url(call), view.code()));
  view.set_user(client.user);
  view.set_role(role_name(role));
  view.set_ttl_seconds(login::code_lifetime / std::chrono::seconds(1));
  view.set_fingerprint(*call.logins->fingerprint);
  if (const HttpConfig& http = call.host.config().http; http.is_loopback()) {
    view.set_tunnel(fmt::format("ssh -L {0}:{1}:{0} {2}", http.port,
                                is_ipv6(http.address) ? "[::1]" : http.address,
                                call.host.config().name));
  }
  call.logins->sessions.add_code(view.code(), {role, client.user});
  call.reply(view);
}

// The configuration allows no listener without TLS except on loopback, so a password is never
// readable on the network.
void log_in(const Call& call, const LoginRequest& request) {
  if (call.logins == nullptr) return call.answer(no_console(call));
  if (!request.code().empty() + !request.seat().empty() + !request.user().empty() != 1)
    return call.answer(usage("a login has exactly one of the fields code, user and seat"));
  if (!request.code().empty()) return log_in_with_code(call, request.code());
  request.seat().empty() ? log_in_to_account(call, request) : log_in_to_seat(call, request);
}

void get_session(const Call& call) {
  const Identity& client = call.request.identity;
  const SessionView view = session_view(call, client);
  if (client.role != Role::seat || call.logins == nullptr) return call.reply(view);
  call.logins->ask({"GET", "/v1/seat", "", {}, client},
                   call.guard([call, view](const ApiResponse& response) {
                     if (response.status != 401) return call.reply(view);
                     call.logins->sessions.end(call.request.identity.session);
                     call.answer(response);
                   }));
}

void log_out(const Call& call) {
  const std::string& session = call.request.identity.session;
  if (session.empty() || call.logins == nullptr) {
    return call.answer(refused("this request belongs to no session", {},
                               "to end an API token, run: agentctl token revoke NAME"));
  }
  call.logins->sessions.end(session);
  call.reply(EmptyRequest());
}

}  // namespace cierzo::api
