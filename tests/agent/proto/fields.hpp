// Visits every field of the encoded structures, so that the codec test cannot miss one. A new field
// fails to compile here until its count is corrected, and then the test fails until it is encoded.
#pragma once
#include <sstream>
#include <tuple>
#include <utility>

#include "agent/proto/codec.hpp"

namespace cierzo::fields {

template <class T>
inline constexpr int count = 0;

template <>
inline constexpr int count<Term> = 2;
template <>
inline constexpr int count<Stamp> = 2;
template <>
inline constexpr int count<BootTime> = 2;
template <>
inline constexpr int count<election::Timing> = 7;
template <>
inline constexpr int count<election::LongestLeases> = 3;
template <>
inline constexpr int count<election::CatalogChange> = 2;
template <>
inline constexpr int count<election::Catalog> = 2;
template <>
inline constexpr int count<election::CatalogDelta> = 4;
template <>
inline constexpr int count<election::Configuration> = 4;
template <>
inline constexpr int count<election::Election> = 3;
template <>
inline constexpr int count<election::Answer> = 3;
template <>
inline constexpr int count<election::Coordinator> = 3;
template <>
inline constexpr int count<election::Accept> = 7;
template <>
inline constexpr int count<election::Refuse> = 4;
template <>
inline constexpr int count<election::Heartbeat> = 6;
template <>
inline constexpr int count<election::HeartbeatAck> = 13;
template <>
inline constexpr int count<election::Store> = 3;
template <>
inline constexpr int count<election::Stored> = 3;
template <>
inline constexpr int count<election::Release> = 2;
template <>
inline constexpr int count<election::Fetch> = 1;
template <>
inline constexpr int count<election::FetchReply> = 2;
template <>
inline constexpr int count<election::StateQuery> = 3;
template <>
inline constexpr int count<election::StateAnswer> = 5;
template <>
inline constexpr int count<election::Found> = 1;
template <>
inline constexpr int count<election::MembersNews> = 3;
template <>
inline constexpr int count<election::Message> = 2;
template <>
inline constexpr int count<election::Record> = 12;
template <>
inline constexpr int count<VmSettings> = 15;
template <>
inline constexpr int count<GuestTimeouts> = 3;
template <>
inline constexpr int count<Volume> = 2;
template <>
inline constexpr int count<Instance> = 14;  // The base class counts as one field.
template <>
inline constexpr int count<SeatIsolation> = 2;
template <>
inline constexpr int count<ExternalDisk> = 2;
template <>
inline constexpr int count<PoolContents> = 3;
template <>
inline constexpr int count<RetainedDisk> = 13;
template <>
inline constexpr int count<DiskRecord> = 14;
template <>
inline constexpr int count<ReplicationRecord> = 5;
template <>
inline constexpr int count<DiskLayout> = 4;
template <>
inline constexpr int count<DiskSample> = 2;
template <>
inline constexpr int count<ReplicaLink> = 7;
template <>
inline constexpr int count<Replica> = 9;
template <>
inline constexpr int count<Replicate> = 12;
template <>
inline constexpr int count<RemoveDisk> = 4;
template <>
inline constexpr int count<RestoreDisk> = 2;
template <>
inline constexpr int count<ScriptInput> = 3;
template <>
inline constexpr int count<StartVm> = 5;
template <>
inline constexpr int count<StopVm> = 5;
template <>
inline constexpr int count<ResetVm> = 2;
template <>
inline constexpr int count<Resume> = 3;
template <>
inline constexpr int count<Configure> = 7;
template <>
inline constexpr int count<Member> = 4;
template <>
inline constexpr int count<RunScript> = 7;
template <>
inline constexpr int count<RoleCheck> = 8;
template <>
inline constexpr int count<SetHealthChecks> = 4;
template <>
inline constexpr int count<ForgetFailures> = 2;
template <>
inline constexpr int count<ImageFile> = 3;
template <>
inline constexpr int count<ImageContent> = 4;
template <>
inline constexpr int count<CopyImage> = 4;
template <>
inline constexpr int count<ImageCopy> = 6;
template <>
inline constexpr int count<MigrateVm> = 4;
template <>
inline constexpr int count<Leave> = 6;
template <>
inline constexpr int count<ExpectVm> = 3;
template <>
inline constexpr int count<VmExpected> = 4;
template <>
inline constexpr int count<ImageRequest> = 3;
template <>
inline constexpr int count<ImageBytes> = 5;
template <>
inline constexpr int count<TunnelPart> = 8;
template <>
inline constexpr int count<BackupMessage> = 1;
template <>
inline constexpr int count<CircuitBreaker> = 6;
template <>
inline constexpr int count<Action> = 4;
template <>
inline constexpr int count<Failure> = 3;
template <>
inline constexpr int count<RoleObserved> = 16;
template <>
inline constexpr int count<Joined> = 4;
template <>
inline constexpr int count<Observed> = 36;
template <>
inline constexpr int count<Silence> = 4;
template <>
inline constexpr int count<Reachability> = 4;
template <>
inline constexpr int count<NetworkState> = 4;
template <>
inline constexpr int count<Unfinished> = 2;
template <>
inline constexpr int count<HostCapacity> = 8;
template <>
inline constexpr int count<Report> = 37;
template <>
inline constexpr int count<FilterReport> = 4;
template <>
inline constexpr int count<OriginalVm> = 4;
template <>
inline constexpr int count<Hello> = 5;
template <>
inline constexpr int count<FailedLink> = 2;
template <>
inline constexpr int count<LinkReport> = 1;
template <>
inline constexpr int count<AddressTest> = 3;
template <>
inline constexpr int count<AddressTested> = 2;
template <>
inline constexpr int count<Command> = 5;
template <>
inline constexpr int count<CommandResult> = 4;
template <>
inline constexpr int count<ReportRequest> = 5;
template <>
inline constexpr int count<Forward> = 10;
template <>
inline constexpr int count<ForwardAnswer> = 5;
template <>
inline constexpr int count<Event> = 7;
template <>
inline constexpr int count<EventsKnown> = 2;
template <>
inline constexpr int count<ReplicatedEvents> = 4;
template <>
inline constexpr int count<Slot> = 4;
template <>
inline constexpr int count<CloudInit> = 2;
template <>
inline constexpr int count<Ssh> = 2;
template <>
inline constexpr int count<Resource> = 24;  // The base class counts as one field.
template <>
inline constexpr int count<RoleRules> = 3;
template <>
inline constexpr int count<MetricRef> = 2;
template <>
inline constexpr int count<TimeWindow> = 5;
template <>
inline constexpr int count<AutoscalePolicy> = 13;
template <>
inline constexpr int count<PauseVm> = 1;
template <>
inline constexpr int count<Overflow> = 6;
template <>
inline constexpr int count<GatewayPeer> = 8;
template <>
inline constexpr int count<SetGateway> = 3;
template <>
inline constexpr int count<GatewayReport> = 3;
template <>
inline constexpr int count<Move> = 4;
template <>
inline constexpr int count<StoppedHostRecord> = 2;

// A structured binding cannot take apart a class that has both a base class and fields. all() lists
// the fields of Resource and Instance by name, and these assertions notice a new one.
struct AnyField {
  template <class T>
  operator T() const;
};
template <class T, std::size_t... I>
constexpr bool takes_initializers(std::index_sequence<I...>) {
  return requires { T{(void(I), AnyField{})...}; };
}
static_assert(takes_initializers<Resource>(std::make_index_sequence<count<Resource>>()));
static_assert(!takes_initializers<Resource>(std::make_index_sequence<count<Resource> + 1>()));
static_assert(takes_initializers<Instance>(std::make_index_sequence<count<Instance>>()));
static_assert(!takes_initializers<Instance>(std::make_index_sequence<count<Instance> + 1>()));

template <class T>
auto& settings_of(T& x) {
  return static_cast<std::conditional_t<std::is_const_v<T>, const VmSettings, VmSettings>&>(x);
}

// The fields as a tuple of references.
template <class T>
auto all(T& x) {
  constexpr int n = count<std::remove_const_t<T>>;
  // clang-format off
  if constexpr (std::is_same_v<std::remove_const_t<T>, StartVm>) {
    return std::tie(x.instance, x.incarnation, x.new_disk,
                    x.existing_disk, x.replica);  // `replaces` is not sent.
  } else if constexpr (std::is_same_v<std::remove_const_t<T>, Instance>) {
    return std::tie(settings_of(x), x.name, x.resource, x.roles, x.positions, x.address, x.mac,
                    x.image, x.spec_digest, x.stateful, x.external_disks, x.requirements,
                    x.seat, x.isolation);
  } else if constexpr (std::is_same_v<std::remove_const_t<T>, Resource>) {
    return std::tie(settings_of(x), x.name, x.type, x.type_digest, x.ensure, x.slots, x.count,
                    x.scaled, x.spared, x.leaving, x.first_mac, x.update, x.rules, x.priority,
                    x.revision, x.attributes, x.secrets, x.default_disk, x.autoscale, x.overflow,
                    x.in_cloud, x.backup, x.temporary, x.imported_from);
  // `repairs` is not sent.
  } else if constexpr (std::is_same_v<std::remove_const_t<T>, RunScript>) {
    return std::tie(x.incarnation, x.role, x.kind, x.text, x.input, x.timeout, x.member);
  } else if constexpr (n == 1) { auto& [a] = x; return std::tie(a); }
  else if constexpr (n == 2) { auto& [a, b] = x; return std::tie(a, b); }
  else if constexpr (n == 3) { auto& [a, b, c] = x; return std::tie(a, b, c); }
  else if constexpr (n == 4) { auto& [a, b, c, d] = x; return std::tie(a, b, c, d); }
  else if constexpr (n == 5) { auto& [a, b, c, d, e] = x; return std::tie(a, b, c, d, e); }
  else if constexpr (n == 6) { auto& [a, b, c, d, e, f] = x; return std::tie(a, b, c, d, e, f); }
  else if constexpr (n == 7) {
    auto& [a, b, c, d, e, f, g] = x;
    return std::tie(a, b, c, d, e, f, g);
  } else if constexpr (n == 8) {
    auto& [a, b, c, d, e, f, g, h] = x;
    return std::tie(a, b, c, d, e, f, g, h);
  } else if constexpr (n == 9) {
    auto& [a, b, c, d, e, f, g, h, i] = x;
    return std::tie(a, b, c, d, e, f, g, h, i);
  } else if constexpr (n == 10) {
    auto& [a, b, c, d, e, f, g, h, i, j] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j);
  } else if constexpr (n == 11) {
    auto& [a, b, c, d, e, f, g, h, i, j, k] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k);
  } else if constexpr (n == 12) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l);
  } else if constexpr (n == 13) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m);
  } else if constexpr (n == 14) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o);
  } else if constexpr (n == 15) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p);
  } else if constexpr (n == 16) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q);
  } else if constexpr (n == 19) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t);
  } else if constexpr (n == 20) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u);
  } else if constexpr (n == 22) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w);
  } else if constexpr (n == 26) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3);
  } else if constexpr (n == 28) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3, z4,
           z5] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3,
                    z4, z5);
  } else if constexpr (n == 29) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3, z4, z5,
           z6] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3,
                    z4, z5, z6);
  } else if constexpr (n == 31) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3, z4, z5,
           z6, z7, z8] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3,
                    z4, z5, z6, z7, z8);
  } else if constexpr (n == 32) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3, z4, z5,
           z6, z7, z8, z9] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3,
                    z4, z5, z6, z7, z8, z9);
  } else if constexpr (n == 36) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3, z4, z5,
           z6, z7, z8, z9, z10, z11, z12, z13] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3,
                    z4, z5, z6, z7, z8, z9, z10, z11, z12, z13);
  } else {
    static_assert(n == 37);
    auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3, z4, z5,
           z6, z7, z8, z9, z10, z11, z12, z13, z14] = x;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, o, p, q, r, s, t, u, v, w, y, z, z2, z3,
                    z4, z5, z6, z7, z8, z9, z10, z11, z12, z13, z14);
  }
  // clang-format on
}

// Gives every field a unique value that is not its default.
class Filler {
 public:
  void fill(bool& x) { x = true; }
  void fill(double& x) { x = 0.25; }
  void fill(std::string& x) { x = "text-" + std::to_string(++last_); }
  void fill(Duration& x) { x = Duration(++last_); }
  // The decoder accepts only valid timings.
  void fill(election::Timing& x) {
    x = election::fast_timing();
    x.host_lease += Duration(++last_);
    x.destroy_after += Duration(++last_);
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
    for (T& one : x) fill(one);
  }
  template <class T>
  void fill(std::set<T>& x) {
    T one{};
    fill(one);
    x.insert(one);
  }
  template <class Key, class T>
  void fill(std::map<Key, T>& x) {
    for (int i = 0; i < 2; ++i) {
      Key key{};
      fill(key);
      fill(x[key]);
    }
  }
  template <class... T>
  void fill(std::variant<T...>& x) {
    std::visit([&](auto& one) { fill(one); }, x);
  }
  template <class T>
  requires(count<T> > 0) void fill(T& x) {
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
    for (const auto& one : x) add(one);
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
    std::visit([&](const auto& one) { add(one); }, x);
  }
  template <class T>
  requires(count<T> > 0) void add(const T& x) {
    out_ << "{ ";
    std::apply([&](const auto&... field) { (add(field), ...); }, all(x));
    out_ << "} ";
  }

  std::ostringstream out_;
};

}  // namespace cierzo::fields
