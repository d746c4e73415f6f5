// A frame is its kind, exchange and number, the size of each field, and then the fields. Integers
// have the byte order of the host.
#include "agent/http/frame.hpp"

#include <stdexcept>

#include "agent/http/limits.hpp"

namespace cierzo::api {
namespace {

using Kind = Frame::Kind;

std::size_t field_count(Frame::Kind kind) {
  using enum Frame::Kind;
  if (kind == request || kind == upgrade) return 8;
  if (kind == serve || kind == response) return 2;
  return kind == input || kind == asset || kind == event || kind == text || kind == binary ? 1 : 0;
}

void append_integer(std::string& bytes, auto value) {
  bytes.append(reinterpret_cast<const char*>(&value), sizeof value);
}

bool take_integer(std::string_view& bytes, auto& value) {
  if (bytes.size() < sizeof value) return false;
  bytes.copy(reinterpret_cast<char*>(&value), sizeof value);
  bytes.remove_prefix(sizeof value);
  return true;
}

}  // namespace

std::string encode_frame(const Frame& frame) {
  std::string bytes;
  append_integer(bytes, frame.kind);
  append_integer(bytes, frame.exchange);
  append_integer(bytes, frame.number);
  for (const std::string& field : frame.fields)
    append_integer(bytes, static_cast<std::uint32_t>(field.size()));
  for (const std::string& field : frame.fields) bytes += field;
  return bytes;
}

std::optional<Frame> decode_frame(std::string_view& input, FrameSender sender) {
  std::string_view rest = input;
  Frame frame;
  if (!take_integer(rest, frame.kind)) return std::nullopt;
  const bool is_front = sender == FrameSender::front;
  if (is_front ? frame.kind > Kind::close : frame.kind < Kind::ping || frame.kind > Kind::binary)
    throw std::runtime_error("a frame has an invalid kind");
  if (!take_integer(rest, frame.exchange) || !take_integer(rest, frame.number)) return std::nullopt;
  std::vector<std::uint32_t> sizes(field_count(frame.kind));
  std::uint64_t total = 0;
  for (std::uint32_t& size : sizes) {
    if (!take_integer(rest, size)) return std::nullopt;
    total += size;
  }
  if (is_front && total > (frame.kind == Kind::input ? body_max : 2 * header_max))
    throw std::runtime_error("a frame is too large");
  if (rest.size() < total) return std::nullopt;
  for (const std::uint32_t size : sizes) {
    frame.fields.emplace_back(rest.substr(0, size));
    rest.remove_prefix(size);
  }
  input = rest;
  return frame;
}

}  // namespace cierzo::api
