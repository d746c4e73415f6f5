#include "agent/doctor/service.hpp"

#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/os/error.hpp"

namespace cierzo::doctor {
namespace {

// Both rounds together must stay below the 10 s that a forwarded request has.
constexpr Duration listen_round_limit = std::chrono::milliseconds(2500);
constexpr Duration probe_limit = std::chrono::seconds(6);
constexpr Duration probe_round_limit = probe_limit + std::chrono::seconds(1);
constexpr std::size_t requests_max = 32;

void add_failure(Facts& facts, const std::string& check, const std::string& error) {
  ProbeFailure& failure = *facts.add_failures();
  failure.set_check(check);
  failure.set_error(error);
}

Facts run_probe(const Probe& probe, const Question& question) {
  Facts facts;
  const Outcome outcome = guarded([&] { probe.run(question, facts); });
  if (!outcome.ok()) add_failure(facts, probe.check, outcome.text);
  return facts;
}

Question question_for(Question::Step step) {
  Question question;
  question.set_step(step);
  return question;
}

}  // namespace

bool Service::measure(const election::Members& members, Done done) {
  if (waiting_.size() >= requests_max) return false;
  waiting_.push_back(std::move(done));
  if (waiting_.size() > 1) return true;
  std::set<HostId> hosts;
  for (const election::Member& member : members.all()) hosts.insert(member.id);
  ask(hosts, question_for(Question::LISTEN),
      std::bind_front(&Service::measure_listening_hosts, this, members));
  return true;
}

void Service::measure_listening_hosts(const election::Members& members, const Answers& listening) {
  Question question = question_for(Question::MEASURE);
  std::set<HostId> hosts;
  for (const election::Member& member : members.all()) {
    Target& target = *question.add_targets();
    target.set_host(member.id.value);
    for (const std::string& address : member.addresses()) target.add_addresses(address);
    target.set_data_port(value_or(listening, member.id).data_port());
    if (listening.contains(member.id)) hosts.insert(member.id);
  }
  ask(hosts, question, [this, listening](Answers measured) {
    for (auto& [host, facts] : measured) facts.MergeFrom(listening.at(host));
    for (const Done& done : std::exchange(waiting_, {})) done(measured);
  });
}

bool Service::read_logs(HostId host, Done done) {
  if (rounds_.size() >= requests_max) return false;
  ask({host}, question_for(Question::READ_LOGS), std::move(done));
  return true;
}

void Service::ask(std::set<HostId> hosts, const Question& question, Done done) {
  Message message;
  message.set_id(run_ + "." + std::to_string(++asked_));
  *message.mutable_question() = question;
  const PeerMessage sent = DoctorMessage{message.SerializeAsString()};
  std::erase_if(hosts, [&](HostId host) { return !peers_.send(host, sent); });
  const Duration limit =
      question.step() == Question::LISTEN ? listen_round_limit : probe_round_limit;
  executor_.after(hosts.empty() ? Duration() : limit, [this, id = message.id()] { finish(id); });
  rounds_[message.id()] = {std::move(hosts), std::move(done)};
}

void Service::finish(const std::string& id) {
  if (const auto ended = rounds_.extract(id)) ended.mapped().done(ended.mapped().answers);
}

void Service::received(HostId from, const DoctorMessage& bytes) {
  // The codec's limit on the number of fields does not look into these bytes.
  constexpr std::size_t bytes_max = 512 * 1024;
  Message message;
  if (bytes.bytes.size() > bytes_max || !message.ParseFromString(bytes.bytes)) return;
  if (!message.has_question()) {
    Round* round = find_value(rounds_, message.id());
    if (round == nullptr || round->awaited.erase(from) == 0) return;
    round->answers[from] = message.answer();
    if (round->awaited.empty()) finish(message.id());
    return;
  }
  const auto answer = [this, from, id = message.id()](const Facts& facts) {
    Message reply;
    reply.set_id(id);
    *reply.mutable_answer() = facts;
    peers_.send(from, DoctorMessage{reply.SerializeAsString()});
  };
  if (message.question().step() == Question::LISTEN) return answer(open_data_port());
  if (answering_ < requests_max) run_probes(message.question(), answer);
}

// The earlier listener is closed first, so that repeated checks never hold two ports.
Facts Service::open_data_port() {
  Facts facts;
  listener_ = UniqueFd();
  const Outcome outcome = guarded([&] { listener_ = probes_.listen(facts); });
  if (!outcome.ok()) add_failure(facts, "ports", outcome.text);
  executor_.after(listen_round_limit + probe_round_limit, [this, number = ++opened_] {
    if (number == opened_) listener_ = UniqueFd();
  });
  return facts;
}

// Each probe has its own strand, so one that hangs keeps one thread and delays no other.
void Service::run_probes(const Question& question, const std::function<void(const Facts&)>& done) {
  const auto all = std::make_shared<Facts>();
  const auto left = std::make_shared<std::ptrdiff_t>(
      std::ranges::count(probes_.table, question.step(), &Probe::step));
  if (*left == 0) return;
  ++answering_;
  for (const Probe& probe : probes_.table) {
    if (probe.step != question.step()) continue;
    offload<Facts>(executor_, {Pool::doctor, "doctor " + probe.check}, probe_limit,
                   std::bind_front(run_probe, probe, question),
                   [this, all, left, done, check = probe.check](std::optional<Facts> part) {
                     if (!part) {
                       add_failure(part.emplace(), check,
                                   "no result within " + format_duration(probe_limit));
                     }
                     all->MergeFrom(*part);
                     if (--*left > 0) return;
                     --answering_;
                     done(*all);
                   });
  }
}

}  // namespace cierzo::doctor
