#include "agent/api/http/front_process.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <sstream>

#include "agent/runtime/asio_ip.hpp"
#include "agent/runtime/log.hpp"
#include "resources/os/files.hpp"

namespace cierzo::api {
namespace {

constexpr int unanswered_pings_max = 2;

// The agent's environment may have secrets for hooks, so the front gets only what it reads.
std::vector<std::string> front_environment() {
  std::vector<std::string> kept{"LC_ALL=C"};
  for (char** variable = environ; *variable != nullptr; ++variable) {
    for (const char* prefix : {"LD_LIBRARY_PATH=", "OPENSSL_", "CIERZO_BUGS="})
      if (std::string_view(*variable).starts_with(prefix)) kept.emplace_back(*variable);
  }
  return kept;
}

}  // namespace

// A build named agentd-SUFFIX prefers cierzo-front-SUFFIX.
std::string front_program() {
  std::error_code ignored;
  const std::filesystem::path own = std::filesystem::read_symlink("/proc/self/exe", ignored);
  const std::string name = own.filename(), plain = own.parent_path() / "cierzo-front";
  const std::string matching = plain + name.substr(std::min(name.find('-'), name.size()));
  return std::filesystem::exists(matching, ignored) ? matching : plain;
}

UniqueFd listen_on_tcp(const std::string& address, std::uint16_t port) {
  const std::string failure = "cannot listen on " + address + ":" + std::to_string(port);
  boost::system::error_code error;
  const asio::ip::tcp::endpoint endpoint(asio::ip::make_address(address, error), port);
  if (error) throw std::runtime_error(failure + ": not a valid IP address");
  UniqueFd socket(::socket(endpoint.protocol().family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int on = 1;
  if (!socket || ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
      ::bind(socket.get(), endpoint.data(), static_cast<socklen_t>(endpoint.size())) != 0 ||
      ::listen(socket.get(), SOMAXCONN) != 0) {
    throw std::system_error(errno, std::generic_category(), failure);
  }
  return socket;
}

FrontProcess::FrontProcess(asio::io_context& io, int port, FrameSink receive,
                           Channel::Ended failed) {
  std::array<int, 2> ends{};
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0)
    refuse_errno("socketpair");
  UniqueFd own(ends[0]), other(ends[1]);
  // With a low priority, busy VMs could make it look hung.
  child_.emplace(std::vector{front_program()}, ChildOptions{.use = ChildOptions::Use::background,
                                                            .environment = front_environment(),
                                                            .low_priority = false,
                                                            .descriptors = {other.get(), port}});
  channel_ = std::make_shared<Channel>(
      io, std::move(own), FrameSender::front,
      [this, receive = std::move(receive)](Frame frame) {
        unanswered_pings_ = 0;
        receive(std::move(frame));
      },
      std::move(failed));
  channel_->start();
  send({Frame::Kind::ping});  // The answer precedes any client, and shows that it has started.
}

FrontProcess::~FrontProcess() {
  channel_->close();
  log_output();
}

bool FrontProcess::ping() {
  log_output();
  send({Frame::Kind::ping});
  return unanswered_pings_++ < unanswered_pings_max;
}

void FrontProcess::log_output() {
  std::array<char, 64 * 1024> buffer;  // The capacity of the pipe.
  const std::size_t size = child_->read(buffer, Duration::zero()).value_or(0);
  if (size == 0) return;
  std::istringstream lines(std::string(buffer.data(), size));
  for (std::string line; std::getline(lines, line);) log::warning("cierzo-front: " + line);
}

}  // namespace cierzo::api
