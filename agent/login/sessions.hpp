// The login sessions and one-time codes of this host. They exist only in its memory, so they need
// no quorum and end with the agent. Any thread may use the table. (docs/design/SECURITY.md)
#pragma once
#include <functional>
#include <list>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "agent/proto/request.hpp"

namespace cierzo::login {

inline constexpr Duration session_lifetime = std::chrono::hours(12);
inline constexpr Duration code_lifetime = std::chrono::minutes(5);
// A further session replaces the user's oldest one. Codes are counted separately.
inline constexpr std::size_t user_sessions_max = 32;
// A further entry replaces the oldest one of the lowest role, so students cannot log admins out.
inline constexpr std::size_t sessions_max = 4096;

class SessionTable {
 public:
  // `clock` is monotonic. One thread at a time calls it.
  explicit SessionTable(std::function<Time()> clock) : clock_(std::move(clock)) {}

  // The table keeps only the SHA-256 of a secret, which is the entry's key.
  void add_session(std::string_view secret, api::Identity identity);
  void add_code(std::string_view secret, api::Identity identity);

  // Returns the owner of a session that has not ended, with the key as Identity::session.
  [[nodiscard]] std::optional<api::Identity> find(const std::string& key) const;
  // Returns the owner of a valid code, and invalidates the code.
  [[nodiscard]] std::optional<api::Identity> redeem(std::string_view secret);
  // Does nothing for an unknown key.
  void end(const std::string& key);
  void end_all();  // Also invalidates the codes.

 private:
  enum class Kind { session, code };
  struct Entry {
    Kind kind;
    api::Identity identity;
    Time expires;
  };
  using Entries = std::list<Entry>;

  void add(Kind kind, std::string_view secret, api::Identity identity, Duration lifetime);
  [[nodiscard]] Entries::const_iterator find_valid(Kind kind, const std::string& key) const;

  mutable std::mutex mutex_;
  const std::function<Time()> clock_;
  Entries entries_;  // The oldest is first.
};

}  // namespace cierzo::login
