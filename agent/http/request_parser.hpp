// Parses one HTTP request from untrusted bytes. It closes the gaps of Beast's parser, which limits
// neither a trailer nor the header of a chunk, and which throws or asserts on some inputs. Pure.
#pragma once
#include "agent/runtime/asio.hpp"

#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <string_view>

namespace cierzo::api {

class RequestParser : public boost::beast::http::request_parser<boost::beast::http::string_body> {
 public:
  RequestParser();

  // Consumes input up to the end of the header, or, once that is done, of the body. Returns
  // http::error::need_more before that end, and another error for an invalid request. A request
  // with a trailer is invalid. It does not throw.
  [[nodiscard]] boost::system::error_code consume(boost::beast::flat_buffer& input);

 private:
  struct TrailerCheck {
    void operator()(std::uint64_t chunk_bytes, boost::beast::string_view extensions,
                    boost::system::error_code& error) const;
    std::string_view text;  // The input that Beast is parsing.
  };

  [[nodiscard]] boost::system::error_code consume_part(boost::beast::flat_buffer& input);

  TrailerCheck trailer_check_;
  std::size_t header_bytes_ = 0;  // Consumed so far, while the header is incomplete.
};

}  // namespace cierzo::api
