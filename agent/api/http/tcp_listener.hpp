// The agent's page, metrics and API over TCP (`http:` in the configuration), on a thread of its
// own: whoever comes there, and however slowly he reads, the main loop only answers what it is
// asked.
#pragma once
#include <memory>

#include "agent/config/config.hpp"
#include "agent/proto/request.hpp"

namespace boost::asio {
class io_context;
}

namespace cierzo {

class TcpListener {
 public:
  // `handler` is called on `loop`. Where the address cannot be had, or a file cannot be read, that
  // is logged and tried again: an agent does not go down for its page.
  TcpListener(boost::asio::io_context& loop, const HttpConfig& config, api::Handler handler);
  ~TcpListener();  // Before `loop` and what `handler` needs.
  TcpListener(const TcpListener&) = delete;
  TcpListener& operator=(const TcpListener&) = delete;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace cierzo
