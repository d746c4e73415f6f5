#include "agent/images/client.hpp"

#include <algorithm>

#include "agent/api/http/client.hpp"
#include "resources/recipe/recipe.hpp"

namespace cierzo::images {
namespace {

constexpr Duration poll_pause_min = std::chrono::milliseconds(20);
constexpr Duration poll_pause_max = std::chrono::milliseconds(500);
constexpr std::size_t json_input_bytes_max = 2 * recipe_files_bytes_max;  // Files are in base64.

}  // namespace

bool Polling::again() const {
  if (limit_ > Duration::zero() && elapsed() >= limit_) return false;
  control_.pause(std::clamp(elapsed() / 4, poll_pause_min, poll_pause_max));
  return true;
}

std::optional<AgentClient::Failure> AgentClient::try_ask(const std::string& method,
                                                         const std::string& target,
                                                         const std::string& body,
                                                         google::protobuf::Message& view,
                                                         Duration deadline) const {
  control.check();
  const api::Reply reply = api::ask(socket, method, target, body, deadline);
  if (const auto* unreachable = std::get_if<api::Unreachable>(&reply))
    return Failure{{unreachable->error, unreachable->next}, true};
  const auto& response = std::get<api::ApiResponse>(reply);
  api::ErrorView error;
  if (const auto invalid = api::parse_json(response.body, response.status == 200 ? view : error))
    return Failure{{"cannot parse the agent's response: " + invalid->text}};
  api::strip_texts(view);
  if (response.status == 200) return std::nullopt;
  api::strip_texts(error);
  return Failure{{error.error(), error.hint(), {error.errors().begin(), error.errors().end()}},
                 response.status == 429 || response.status >= api::status_unavailable};
}

Duration to_duration(double seconds) {
  return std::chrono::seconds(std::min<std::uint64_t>(api::to_integer(seconds), 365 * 86400));
}

void read_json_input(RunningTask& running, google::protobuf::Message& input) {
  std::string text;
  running.read_input([&](std::string_view piece) {
    if (text.append(piece).size() > json_input_bytes_max) refuse("its input is too large");
  });
  if (const auto invalid = api::parse_json(text, input, api::UnknownFields::refuse))
    refuse("its input is invalid: " + invalid->text);
}

void set_image_result(RunningTask& running, const api::ImageView& view, const std::string& verb) {
  const bool is_new = view.change() == api::ChangeKind::created;
  running.result.set_message((is_new ? verb : "unchanged, already") + " on " + view.host());
  running.result.set_result(view.SerializeAsString());
}

}  // namespace cierzo::images
