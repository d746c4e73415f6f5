// What the codec_views*.cpp files share. Gate file: protobuf's types stay in codec*.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proto/codec_views.hpp"

namespace cierzo::api {

// JSON has no whole numbers of 64 bits that every reader understands.
[[nodiscard]] inline double number(std::uint64_t value) { return static_cast<double>(value); }
[[nodiscard]] inline std::uint64_t whole(double value) {
  constexpr double most = 9007199254740992.0;  // 2^53
  return value >= 0 && value <= most ? static_cast<std::uint64_t>(value) : 0;
}

inline void fill_all(const std::vector<std::string>& from,
                     google::protobuf::RepeatedPtrField<std::string>* to) {
  for (const std::string& text : from) *to->Add() = utf8(text);
}
template <class From, class To>
void fill_all(const std::vector<From>& from, google::protobuf::RepeatedPtrField<To>* to) {
  for (const From& row : from) fill(row, *to->Add());
}

inline void read_all(const google::protobuf::RepeatedPtrField<std::string>& from,
                     std::vector<std::string>& to) {
  to.assign(from.begin(), from.end());
}
template <class From, class To>
void read_all(const google::protobuf::RepeatedPtrField<From>& from, std::vector<To>& to) {
  for (const From& row : from) read(row, to.emplace_back());
}

}  // namespace cierzo::api
