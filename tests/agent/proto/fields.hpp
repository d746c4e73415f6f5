// Visits every field of the encoded structures, so that the codec test cannot miss one. A new field
// fails the test until it is encoded.
#pragma once
#include <sstream>
#include <tuple>
#include <utility>

#include "agent/proto/codec.hpp"

namespace cierzo::fields {

struct AnyField {
  template <class T>
  operator T() const;
};

// The number of initializers that an aggregate takes. A base class counts as one.
template <class T, class... Fields>
constexpr int count_initializers() {
  if constexpr (requires { T{Fields{}..., AnyField{}}; }) {
    return count_initializers<T, Fields..., AnyField>();
  } else {
    return sizeof...(Fields);
  }
}

template <class T>
concept Struct = std::is_aggregate_v<T> && !requires(T x) {
  x.begin();
};

template <class Base, class T>
auto& base_of(T& x) {
  return static_cast<std::conditional_t<std::is_const_v<T>, const Base, Base>&>(x);
}

// clang-format off
#define CIERZO_BIND(number, ...) \
  if constexpr (n == number) { auto& [__VA_ARGS__] = x; return std::tie(__VA_ARGS__); } else

// The fields as a tuple of references. A structured binding cannot take apart a class that has both
// a base class and fields, so those list their fields by name, and assertions notice a new one.
template <class T>
auto all(T& x) {
  using Plain = std::remove_const_t<T>;
  constexpr int n = count_initializers<Plain>();
  if constexpr (std::is_same_v<Plain, StartVm>) {  // `replaces` is not sent.
    static_assert(n == 9);
    return std::tie(x.instance, x.incarnation, x.new_disk, x.existing_disk, x.replica,
                    x.unsaved_variables, x.standby, x.last_rewind);
  } else if constexpr (std::is_same_v<Plain, RunScript>) {  // `repairs` is not sent.
    static_assert(n == 10);
    return std::tie(x.incarnation, x.role, x.kind, x.text, x.input, x.timeout, x.member,
                    x.replaces_service, x.stop_text);
  } else if constexpr (std::is_same_v<Plain, JobMessage>) {  // Its flags are not sent.
    static_assert(n == 3);
    return std::tie(x.bytes);
  } else if constexpr (std::is_same_v<Plain, Instance>) {
    static_assert(n == 19);
    return std::tie(base_of<VmSettings>(x), x.name, x.resource, x.roles, x.positions, x.address,
                    x.mac, x.image, x.spec, x.stateful, x.external_disks, x.requirements,
                    x.seat, x.isolation, x.since,
                    x.interfaces, x.grants, x.pinned_machine_version, x.common_cpu);
  } else if constexpr (std::is_same_v<Plain, Resource>) {
    static_assert(n == 31);
    return std::tie(base_of<VmSettings>(x), x.name, x.type, x.type_digest, x.ensure, x.leaving,
                    x.roles, x.first_mac, x.update, x.priority, x.revision, x.attributes, x.secrets,
                    x.default_disk, x.in_cloud, x.backup, x.temporary, x.imported_from,
                    x.removed, x.renamed_from, x.former_names, x.default_scsi, x.recover_within,
                    x.leases, x.grants, x.pinned_machine_version, x.purge, x.is_protected,
                    x.inherited_disks, x.rollout, x.deferred);
  } else if constexpr (std::is_same_v<Plain, Report>) {
    static_assert(n == 25);
    return std::tie(base_of<HostInventory>(x), x.host, x.boot, x.state_id, x.process, x.number,
                    x.term, x.lease_epoch, x.last_accepted, x.unfinished, x.polled,
                    x.disks_unreadable, x.instances, x.software, x.wall_seconds, x.failovers,
                    x.shared_digest, x.certificate_problem, x.safe_mode, x.crashed_for,
                    x.crashed_despite_quarantine, x.console_url, x.http_problem, x.digest,
                    x.highest_format_level);
  } else
  CIERZO_BIND(1, a)
  CIERZO_BIND(2, a, b)
  CIERZO_BIND(3, a, b, c)
  CIERZO_BIND(4, a, b, c, d)
  CIERZO_BIND(5, a, b, c, d, e)
  CIERZO_BIND(6, a, b, c, d, e, f)
  CIERZO_BIND(7, a, b, c, d, e, f, g)
  CIERZO_BIND(8, a, b, c, d, e, f, g, h)
  CIERZO_BIND(9, a, b, c, d, e, f, g, h, i)
  CIERZO_BIND(10, a, b, c, d, e, f, g, h, i, j)
  CIERZO_BIND(11, a, b, c, d, e, f, g, h, i, j, k)
  CIERZO_BIND(12, a, b, c, d, e, f, g, h, i, j, k, l)
  CIERZO_BIND(13, a, b, c, d, e, f, g, h, i, j, k, l, m)
  CIERZO_BIND(14, a, b, c, d, e, f, g, h, i, j, k, l, m, o)
  CIERZO_BIND(15, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p)
  CIERZO_BIND(16, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q)
  CIERZO_BIND(17, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r)
  CIERZO_BIND(18, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s)
  CIERZO_BIND(19, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t)
  CIERZO_BIND(20, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u)
  CIERZO_BIND(21, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v)
  CIERZO_BIND(22, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w)
  CIERZO_BIND(23, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y)
  CIERZO_BIND(24, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z)
  CIERZO_BIND(25, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, A)
  CIERZO_BIND(26, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, A, B)
  CIERZO_BIND(27, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, A, B, C)
  CIERZO_BIND(28, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D)
  CIERZO_BIND(29, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E)
  CIERZO_BIND(30, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F)
  CIERZO_BIND(31, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G)
  CIERZO_BIND(32, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H)
  CIERZO_BIND(33, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I)
  CIERZO_BIND(34, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J)
  CIERZO_BIND(35, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K)
  CIERZO_BIND(36, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L)
  CIERZO_BIND(37, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M)
  CIERZO_BIND(38, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N)
  CIERZO_BIND(39, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O)
  CIERZO_BIND(40, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P)
  CIERZO_BIND(41, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q)
  CIERZO_BIND(42, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R)
  CIERZO_BIND(48, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R, S, U, V, W, X, Y)
  CIERZO_BIND(49, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R, S, U, V, W, X, Y, Z)
  CIERZO_BIND(50, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R, S, U, V, W, X, Y, Z, AA)
  CIERZO_BIND(51, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R, S, U, V, W, X, Y, Z, AA, AB)
  CIERZO_BIND(52, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R, S, U, V, W, X, Y, Z, AA, AB, AC)
  CIERZO_BIND(53, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R, S, U, V, W, X, Y, Z, AA, AB, AC,
              AD)
  CIERZO_BIND(54, a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z,
              A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R, S, U, V, W, X, Y, Z, AA, AB, AC,
              AD, AE)
  static_assert(n < 0, "add a line for this number of fields");
}
#undef CIERZO_BIND
// clang-format on

// Gives every field a unique value that is not its default.
class Filler {
 public:
  void fill(bool& x) { x = true; }
  void fill(double& x) { x = 0.25; }
  void fill(std::string& x) { x = "text-" + std::to_string(++last_); }
  void fill(Secret& x) { x = "secret-" + std::to_string(++last_); }
  void fill(Duration& x) { x = Duration(++last_); }
  // The decoder accepts only valid timings.
  void fill(election::Timing& x) {
    x = election::fast_timing();
    x.host_lease += Duration(++last_);
    x.destroy_after += Duration(++last_);
    x.failover_delay += Duration(++last_);
    x.guard_delay += Duration(++last_);
    x.drift = 0.02;
  }
  // Only join and leave scripts have a member.
  void fill(ScriptKind& x) { x = ScriptKind::join; }
  template <class T>
  requires std::is_integral_v<T>
  void fill(T& x) { x = static_cast<T>(++last_); }
  // All of these enumerations have the value 1, and it is never their default.
  template <class T>
  requires std::is_enum_v<T>
  void fill(T& x) { x = static_cast<T>(1); }
  template <class Tag, class T>
  void fill(Id<Tag, T>& x) {
    fill(x.value);
  }
  template <class T>
  void fill(std::optional<T>& x) {
    fill(x.emplace());
  }
  template <class T>
  void fill(std::vector<T>& x) {
    x.resize(2);
    for (T& element : x) fill(element);
  }
  template <class T>
  void fill(std::set<T>& x) {
    T element{};
    fill(element);
    x.insert(element);
  }
  template <class Key, class T>
  void fill(std::map<Key, T>& x) {
    for (int i = 0; i < 2; ++i) {
      Key key{};
      fill(key);
      fill(x[key]);
    }
  }
  template <class T, std::size_t N>
  void fill(std::array<T, N>& x) {
    for (T& element : x) fill(element);
  }
  template <class A, class B>
  void fill(std::pair<A, B>& x) {
    fill(x.first);
    fill(x.second);
  }
  template <class... T>
  void fill(std::variant<T...>& x) {
    std::visit([&](auto& alternative) { fill(alternative); }, x);
  }
  template <Struct T>
  void fill(T& x) {
    std::apply([&](auto&... field) { (fill(field), ...); }, all(x));
  }

 private:
  int last_ = 0;
};

// Prints all fields of a value.
class Dump {
 public:
  template <class T>
  static std::string of(const T& x) {
    Dump dump;
    dump.add(x);
    return dump.out_.str();
  }

 private:
  void add(const std::string& x) { out_ << '"' << x << "\" "; }
  void add(const Secret& x) { add(x.reveal()); }
  void add(const Duration& x) { out_ << x.count() << "ns "; }
  template <class T>
  requires std::is_arithmetic_v<T>
  void add(const T& x) { out_ << x << ' '; }
  template <class T>
  requires std::is_enum_v<T>
  void add(const T& x) { out_ << static_cast<int>(x) << ' '; }
  template <class Tag, class T>
  void add(const Id<Tag, T>& x) {
    add(x.value);
  }
  template <class T>
  void add(const std::optional<T>& x) {
    out_ << "? ";
    if (x) add(*x);
  }
  template <class T>
  requires requires(const T& x) { x.begin(); }
  void add(const T& x) {
    out_ << "[ ";
    for (const auto& element : x) add(element);
    out_ << "] ";
  }
  template <class A, class B>
  void add(const std::pair<A, B>& x) {
    add(x.first);
    add(x.second);
  }
  template <class... T>
  void add(const std::variant<T...>& x) {
    out_ << '#' << x.index() << ' ';
    std::visit([&](const auto& alternative) { add(alternative); }, x);
  }
  template <Struct T>
  void add(const T& x) {
    out_ << "{ ";
    std::apply([&](const auto&... field) { (add(field), ...); }, all(x));
    out_ << "} ";
  }

  std::ostringstream out_;
};

}  // namespace cierzo::fields
