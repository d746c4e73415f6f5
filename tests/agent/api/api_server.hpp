// A control socket in a temporary directory, for tests of clients. The server and its handler run
// on a separate thread.
#pragma once

#include <filesystem>
#include <future>
#include <memory>
#include <string>
#include <thread>

#include "agent/api/http/server.hpp"
#include "agent/runtime/asio.hpp"
#include "tests/support/scratch_directory.hpp"

namespace cierzo::test {

class ApiServer {
 public:
  explicit ApiServer(api::Handler handler, api::Access access = {})
      : server_(
            std::make_unique<api::Server>(io_, socket(), std::move(access), std::move(handler))),
        thread_([this] { io_.run(); }) {}
  ~ApiServer() {
    on_loop([this] { server_.reset(); });
    work_.reset();
    thread_.join();
  }
  ApiServer(const ApiServer&) = delete;
  ApiServer& operator=(const ApiServer&) = delete;

  [[nodiscard]] std::string socket() const { return directory_.path + "/agent.sock"; }
  [[nodiscard]] asio::io_context& io() { return io_; }
  void close() {
    on_loop([this] { close_here(); });
  }
  void close_here() { server_->close(); }  // On the server's thread.

  // Runs the function on the server's thread and waits for it.
  template <class Function>
  void on_loop(Function function) {
    std::promise<void> done;
    asio::post(io_, [&] {
      function();
      done.set_value();
    });
    done.get_future().get();
  }

 private:
  ScratchDirectory directory_;
  asio::io_context io_{1};
  asio::executor_work_guard<asio::io_context::executor_type> work_ = asio::make_work_guard(io_);
  std::unique_ptr<api::Server> server_;
  std::thread thread_;
};

}  // namespace cierzo::test
