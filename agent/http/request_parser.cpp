#include "agent/http/request_parser.hpp"

#include <algorithm>

#include "agent/http/limits.hpp"

namespace cierzo::api {

using boost::system::error_code;
using ParseError = boost::beast::http::error;

RequestParser::RequestParser() {
  body_limit(body_max);
  header_limit(header_max);
  on_chunk_header(trailer_check_);
}

// Beast calls it before it parses a trailer. An empty line must follow that of the last chunk.
void RequestParser::TrailerCheck::operator()(std::uint64_t chunk_bytes, boost::beast::string_view,
                                             error_code& error) const {
  if (chunk_bytes == 0 && text.find("\r\n", 1) != text.find("\r\n\r\n", 1))
    error = ParseError::bad_chunk;
}

error_code RequestParser::consume(boost::beast::flat_buffer& input) {
  const bool is_body = is_header_done();
  error_code error;
  try {
    while (!error && !(is_body ? is_done() : is_header_done())) error = consume_part(input);
  } catch (const std::exception&) {
    return ParseError::bad_value;
  }
  return error;
}

// A part is the header, the header of a chunk, or some data.
error_code RequestParser::consume_part(boost::beast::flat_buffer& input) {
  const std::string_view text(static_cast<const char*>(input.data().data()),
                              std::min(input.size(), header_max - header_bytes_));
  const bool is_chunked = is_header_done() && chunked();
  // Beast 1.74 fails an assertion if it gets the shortest ending, "0\r\n\r\n", in pieces.
  if (input.size() < (is_chunked ? 5 : 1)) return ParseError::need_more;
  if (text.empty()) return ParseError::header_limit;
  error_code error;
  trailer_check_.text = text;
  const std::size_t used = put(asio::buffer(text.data(), text.size()), error);
  const bool was_cut = text.size() < input.size();
  input.consume(used);
  header_bytes_ = is_header_done() ? 0 : header_bytes_ + used;
  return error == ParseError::need_more && was_cut ? ParseError::header_limit : error;
}

}  // namespace cierzo::api
