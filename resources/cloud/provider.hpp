// What a cloud provider asks of an administrator. `agentctl cloud add`, the API and the status are
// built from it, so they know no provider's terms. Pure.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "resources/model/cloud/launch.hpp"

namespace cierzo {

struct CloudProvider {
  // Every setting is required, and each of its values must be an identifier.
  struct Setting {
    std::string key;  // In Cloud::settings, and the name of its field in the API's CloudRow.
    std::string_view option;  // "--name VALUE"
    std::string_view help;
    std::string_view subject;  // For an error message: "the NAME".
    bool is_list = false;
    std::string_view column{};  // Its heading in `agentctl cloud list`; empty if it is not shown.
  };
  struct Credential {
    std::string key;       // In Cloud::credentials, and the name of its field in CloudRequest.
    const char* variable;  // In the environment of agentctl.
    std::string_view file_key;
    bool is_required = true;
  };

  std::string_view name;  // Cloud::provider
  std::vector<Setting> settings;
  std::vector<Credential> credentials;
  // The remaining texts are parts of help and messages.
  std::string_view title;  // What one cloud is, with its article.
  std::string_view endpoint_help, endpoint_default, endpoint_example;
  std::string_view credentials_file, credentials_phrase;
  std::string_view location_noun, placement_noun;
  std::string_view example;  // A whole `agentctl cloud add`.
  // Sets Cloud::location and Cloud::placements from complete settings, and an empty endpoint.
  void (*complete)(Cloud& cloud);
  bool has_spot = false;         // It accepts `overflow.spot`.
  bool has_image_names = false;  // `overflow.image` may be a name instead of an ID.
};

}  // namespace cierzo
