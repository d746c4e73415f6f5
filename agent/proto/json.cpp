#include "agent/proto/json.hpp"

#include <fmt/core.h>
#include <google/protobuf/message.h>
#include <google/protobuf/text_format.h>
#include <google/protobuf/util/json_util.h>
#include <google/protobuf/util/time_util.h>

#include <algorithm>
#include <cmath>
#include <memory>
#include <set>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/print.hpp"
#include "manifests/text_file.hpp"
#include "manifests/utf8.hpp"
#include "manifests/value.hpp"
#include "resources/common/text.hpp"

namespace cierzo::api {
namespace {

namespace pb = google::protobuf;

constexpr std::ptrdiff_t json_parts_max = 500'000;

bool has_invalid_text(const pb::Message& message) {
  const pb::Reflection& r = *message.GetReflection();
  const pb::Descriptor& type = *message.GetDescriptor();
  std::string scratch;
  for (int k = 0; k < type.field_count(); ++k) {
    const pb::FieldDescriptor* field = type.field(k);
    const bool text = field->type() == pb::FieldDescriptor::TYPE_STRING;
    if (!text && field->type() != pb::FieldDescriptor::TYPE_MESSAGE) continue;
    if (field->is_repeated()) {
      for (int i = 0, size = r.FieldSize(message, field); i < size; ++i) {
        if (text ? !manifests::is_utf8(r.GetRepeatedStringReference(message, field, i, &scratch))
                 : has_invalid_text(r.GetRepeatedMessage(message, field, i))) {
          return true;
        }
      }
    } else if (text
                   ? !manifests::is_utf8(r.GetStringReference(message, field, &scratch))
                   : r.HasField(message, field) && has_invalid_text(r.GetMessage(message, field))) {
      return true;
    }
  }
  return false;
}

// Changes every text field, at any depth. Fields of type `bytes` stay as they are.
void repair_texts(pb::Message& message, std::string (*repair)(std::string_view),
                  std::string_view except = {}) {
  const pb::Reflection& r = *message.GetReflection();
  std::vector<const pb::FieldDescriptor*> fields;
  r.ListFields(message, &fields);
  for (const pb::FieldDescriptor* field : fields) {
    const bool text = field->type() == pb::FieldDescriptor::TYPE_STRING;
    if (!text && field->type() != pb::FieldDescriptor::TYPE_MESSAGE) continue;
    if (field->name() == except) continue;
    if (field->is_repeated()) {
      for (int i = 0; i < r.FieldSize(message, field); ++i) {
        if (text) {
          r.SetRepeatedString(&message, field, i, repair(r.GetRepeatedString(message, field, i)));
        } else {
          repair_texts(*r.MutableRepeatedMessage(&message, field, i), repair, except);
        }
      }
    } else if (text) {
      r.SetString(&message, field, repair(r.GetString(message, field)));
    } else {
      repair_texts(*r.MutableMessage(&message, field), repair, except);
    }
  }
}

std::unique_ptr<pb::Message> repaired_copy(const pb::Message& message) {
  std::unique_ptr<pb::Message> copy(message.New());
  copy->CopyFrom(message);
  repair_texts(*copy, manifests::replace_invalid_utf8);
  return copy;
}

manifests::Value value_of(const pb::Message& message);

// One value of a field; `index` is -1 where the field is not repeated.
manifests::Value value_of(const pb::Message& message, const pb::FieldDescriptor* field, int index) {
  using Kind = pb::FieldDescriptor::CppType;
  const pb::Reflection& r = *message.GetReflection();
  const bool is_singular = index < 0;
  if (field->has_presence() && !r.HasField(message, field)) return {};
  switch (field->cpp_type()) {
    case Kind::CPPTYPE_BOOL:
      return {is_singular ? r.GetBool(message, field) : r.GetRepeatedBool(message, field, index),
              {}};
    case Kind::CPPTYPE_UINT32:
      return {std::int64_t{is_singular ? r.GetUInt32(message, field)
                                       : r.GetRepeatedUInt32(message, field, index)},
              {}};
    case Kind::CPPTYPE_INT32:
      return {std::int64_t{is_singular ? r.GetInt32(message, field)
                                       : r.GetRepeatedInt32(message, field, index)},
              {}};
    case Kind::CPPTYPE_DOUBLE: {
      const double real =
          is_singular ? r.GetDouble(message, field) : r.GetRepeatedDouble(message, field, index);
      if (std::trunc(real) == real) return {static_cast<std::int64_t>(real), {}};
      return {real, {}};
    }
    case Kind::CPPTYPE_STRING:
      return {
          is_singular ? r.GetString(message, field) : r.GetRepeatedString(message, field, index),
          {}};
    case Kind::CPPTYPE_ENUM:
      return {(is_singular ? r.GetEnum(message, field) : r.GetRepeatedEnum(message, field, index))
                  ->name(),
              {}};
    case Kind::CPPTYPE_MESSAGE:
      return value_of(is_singular ? r.GetMessage(message, field)
                                  : r.GetRepeatedMessage(message, field, index));
    default:
      return {};  // api.proto uses no other types.
  }
}

// The fields in the order of the schema, as JSON has them.
manifests::Value value_of(const pb::Message& message) {
  manifests::Hash hash;
  for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
    const pb::FieldDescriptor* field = message.GetDescriptor()->field(i);
    manifests::Value value;
    if (field->is_repeated()) {
      manifests::Array array;
      const int size = message.GetReflection()->FieldSize(message, field);
      for (int k = 0; k < size; ++k) array.push_back(value_of(message, field, k));
      value.data = std::move(array);
    } else {
      value = value_of(message, field, -1);
    }
    hash.push_back({field->name(), std::move(value), {}});
  }
  return {std::move(hash), {}};
}

// A long value must not push the others out of a record.
constexpr std::size_t selected_bytes_max = 200;

// `index` is -1 unless the field is repeated.
std::string plain_text(const pb::Message& message, const pb::FieldDescriptor* field, int index) {
  const pb::Reflection& access = *message.GetReflection();
  std::string text;
  if (field->cpp_type() == pb::FieldDescriptor::CPPTYPE_STRING) {
    text = index < 0 ? access.GetString(message, field)
                     : access.GetRepeatedString(message, field, index);
  } else if (const pb::Descriptor* type = field->message_type()) {
    const pb::Message& inner = index < 0 ? access.GetMessage(message, field)
                                         : access.GetRepeatedMessage(message, field, index);
    for (int i = 0; i < type->field_count(); ++i) {
      if (!type->field(i)->is_repeated())
        text += (i > 0 ? ":" : "") + plain_text(inner, type->field(i), -1);
    }
  } else {
    pb::TextFormat::PrintFieldValueToString(message, field, index, &text);
  }
  // The end stays, because a path can be padded with slashes.
  if (text.size() > selected_bytes_max)
    text.replace(selected_bytes_max / 2, text.size() - selected_bytes_max, "...");
  return text;
}

// Protobuf does not limit the depth of arrays, and its time grows with the square of that depth.
bool is_nested_too_deeply(std::string_view json) {
  constexpr int depth_max = 32;
  int depth = 0;
  char quote = 0;  // Protobuf also accepts strings in single quotes.
  for (std::size_t at = 0; at < json.size() && depth <= depth_max; ++at) {
    const char c = json[at];
    if (quote != 0) {
      if (c == '\\') ++at;
      if (c == quote) quote = 0;
    } else if (c == '"' || c == '\'') {
      quote = c;
    } else {
      depth += (c == '[' || c == '{') - (c == ']' || c == '}');
    }
  }
  return depth > depth_max;
}

}  // namespace

void strip_texts(pb::Message& message) {
  repair_texts(message, strip_control_characters, "password");
}

std::string select_fields(const pb::Message& message, const std::vector<std::string>& names) {
  const pb::Reflection& access = *message.GetReflection();
  std::string text;
  for (const std::string& name : names) {
    const pb::FieldDescriptor* field = message.GetDescriptor()->FindFieldByName(name);
    if (field == nullptr) continue;
    std::vector<std::string> values;
    if (field->is_repeated()) {
      const int size = access.FieldSize(message, field);
      std::size_t bytes = 0;
      for (int i = 0; i < size && bytes < selected_bytes_max && (i == 0 || name != "command"); ++i)
        bytes += values.emplace_back(plain_text(message, field, i)).size() + 1;
      if (field->is_map()) std::ranges::sort(values);
    } else if (access.HasField(message, field)) {
      values.push_back(plain_text(message, field, -1));
    }
    if (!values.empty()) text += " " + name + "=" + manifests::join(values, ",");
  }
  return text;
}

int count_elements(const pb::Message& message) {
  const pb::Reflection& access = *message.GetReflection();
  std::vector<const pb::FieldDescriptor*> fields;
  access.ListFields(message, &fields);
  int count = 0;
  for (const pb::FieldDescriptor* field : fields) {
    const int size = field->is_repeated() ? access.FieldSize(message, field) : 0;
    count += size;
    if (field->message_type() == nullptr) continue;
    if (!field->is_repeated()) count += count_elements(access.GetMessage(message, field));
    for (int i = 0; i < size; ++i)
      count += count_elements(access.GetRepeatedMessage(message, field, i));
  }
  return count;
}

std::string to_json(const pb::Message& message) {
  pb::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  options.always_print_primitive_fields = true;
  std::string json;
  // The status of a large cluster is copied only in the rare case that it needs a repair.
  const auto repaired = has_invalid_text(message) ? repaired_copy(message) : nullptr;
  // This cannot fail, because all texts are valid and no message contains an Any.
  (void)pb::util::MessageToJsonString(repaired ? *repaired : message, &json, options);
  // Protobuf omits an unset message whatever the options say, but clients look for its name.
  const pb::Descriptor& type = *message.GetDescriptor();
  for (int i = 0; i < type.field_count(); ++i) {
    const pb::FieldDescriptor* field = type.field(i);
    if (!field->has_presence() || message.GetReflection()->HasField(message, field)) continue;
    json.insert(1, '"' + field->name() + (json == "{}" ? "\":null" : "\":null,"));
  }
  return json;
}

std::string to_request_json(const pb::Message& message) {
  pb::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string json;
  (void)pb::util::MessageToJsonString(*repaired_copy(message), &json, options);
  return json;
}

std::string encode_path_segment(const std::string& name) {
  std::string out;
  for (const char c : name) {
    const bool is_plain = manifests::is_alnum_or({&c, 1}, "-_.");
    out += is_plain ? std::string(1, c) : fmt::format("%{:02X}", static_cast<unsigned char>(c));
  }
  return out;
}

EncodedRequest encode_request(std::string_view method, const std::string& path,
                              const pb::Message& request) {
  if (method != "GET" && method != "DELETE") return {path, to_request_json(request)};
  std::string target = path, query;
  for (int i = 0; i < request.GetDescriptor()->field_count(); ++i) {
    const pb::FieldDescriptor* field = request.GetDescriptor()->field(i);
    const bool is_text = field->type() == pb::FieldDescriptor::TYPE_STRING;
    if (!is_text && field->type() != pb::FieldDescriptor::TYPE_BOOL) continue;
    const std::string name = field->name();
    const std::string value =
        is_text ? encode_path_segment(manifests::join(get_texts(request, name), ","))
        : request.GetReflection()->GetBool(request, field) ? "true"
                                                           : "";
    if (const std::size_t at = target.find("{" + name + "}"); at != target.npos) {
      target.replace(at, name.size() + 2, value);
    } else if (!value.empty()) {
      query += (query.empty() ? "?" : "&") + name + "=" + value;
    }
  }
  return {target + query, {}};
}

std::string to_yaml(const pb::Message& message) {
  return manifests::to_yaml(value_of(*repaired_copy(message)));
}

std::optional<JsonError> parse_json(std::string_view json, pb::Message& message,
                                    UnknownFields unknown) {
  if (json.starts_with(manifests::byte_order_mark))
    json.remove_prefix(manifests::byte_order_mark.size());
  // Parsed, `{},{},{}` takes a hundred times its size. Characters inside strings count too, which
  // is harmless: the long strings are files in Base64, which has none of these characters.
  const auto parts = std::count_if(json.begin(), json.end(),
                                   [](char c) { return c == ',' || c == '{' || c == '['; });
  if (parts > json_parts_max) return JsonError{"too many elements"};
  if (is_nested_too_deeply(json)) return JsonError{"nested too deeply"};
  pb::util::JsonParseOptions options;
  options.ignore_unknown_fields = unknown == UnknownFields::ignore;
  const auto status = pb::util::JsonStringToMessage({json.data(), json.size()}, &message, options);
  if (!status.ok()) return JsonError{std::string(status.message())};
  return std::nullopt;
}

std::optional<std::int64_t> parse_timestamp(const std::string& text) {
  pb::Timestamp time;
  if (!pb::util::TimeUtil::FromString(text, &time)) return std::nullopt;
  return time.seconds();
}

std::string word(const pb::EnumDescriptor* type, int value) {
  const pb::EnumValueDescriptor* known = type->FindValueByNumber(value);
  return (known != nullptr ? known : type->value(0))->name();
}

std::vector<std::string> get_texts(const google::protobuf::Message& message,
                                   const std::string& field) {
  const auto* described = message.GetDescriptor()->FindFieldByName(field);
  if (!described->is_repeated()) return {message.GetReflection()->GetString(message, described)};
  std::vector<std::string> texts;
  for (int i = 0; i < message.GetReflection()->FieldSize(message, described); ++i)
    texts.push_back(message.GetReflection()->GetRepeatedString(message, described, i));
  return texts;
}

void set_texts(google::protobuf::Message& message, const std::string& field,
               const std::vector<std::string>& texts) {
  const auto* described = message.GetDescriptor()->FindFieldByName(field);
  if (described == nullptr) return;
  for (const std::string& text : texts) {
    if (described->type() == pb::FieldDescriptor::TYPE_BOOL) {
      message.GetReflection()->SetBool(&message, described, text == "true");
      continue;
    }
    described->is_repeated() ? message.GetReflection()->AddString(&message, described, text)
                             : message.GetReflection()->SetString(&message, described, text);
  }
}

}  // namespace cierzo::api
