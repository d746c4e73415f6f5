// Walks the schema, and takes one text or list at a time to its bound and beyond.
#include <gtest/gtest.h>

#include <functional>
#include <set>

#include "agent/proto/field_table.hpp"
#include "agent/proto/peer.pb.h"
#include "monitor/recovery/history.hpp"
#include "tests/agent/proto/samples.hpp"

namespace cierzo::bounds_test {
namespace {

namespace pb = google::protobuf;
using Field = pb::FieldDescriptor;

// Changes one field of a valid message at a time, and asks the decoder.
class SchemaWalk {
 public:
  void walk_message(const PeerMessage& sample) {
    wire::Envelope root;
    ASSERT_TRUE(root.ParseFromString(encode(sample)));
    decode_ = [&](std::string& error) {
      const auto decoded = decode(root.SerializeAsString(), error);
      return decoded && encode(*decoded).size() == root.ByteSizeLong();
    };
    visit(root, "");
  }

  template <class Record, class Wire>
  void walk_record() {
    Record sample;
    fields::Filler().fill(sample);
    Wire root;
    ASSERT_TRUE(root.ParseFromString(encode_record(sample)));
    decode_ = [&](std::string& error) {
      const auto decoded = decode_record<Record>(root.SerializeAsString(), error);
      return decoded && encode_record(*decoded).size() == root.ByteSizeLong();
    };
    visit(root, root.GetDescriptor()->name());
  }

  int bounded = 0;
  std::set<std::string> long_texts, long_lists;  // The paths of the exceptions.

 private:
  std::string refusal() const {
    std::string error;
    return decode_(error) || !error.empty() ? error : "the round trip has changed it";
  }

  void visit(pb::Message& message, const std::string& parent) {
    const pb::Reflection& reflection = *message.GetReflection();
    std::vector<const Field*> present;
    reflection.ListFields(message, &present);
    for (const Field* field : present) {
      const std::string path = parent + "." + field->name();
      if (field->is_repeated()) stretch_list(message, field, path);
      if (field->cpp_type() == Field::CPPTYPE_STRING) stretch_text(message, field, path);
      if (field->cpp_type() != Field::CPPTYPE_MESSAGE) continue;
      visit(field->is_repeated() ? *reflection.MutableRepeatedMessage(&message, field, 0)
                                 : *reflection.MutableMessage(&message, field),
            path);
    }
  }

  void stretch_text(pb::Message& message, const Field* field, const std::string& path) {
    const pb::Reflection& reflection = *message.GetReflection();
    const auto set = [&](const std::string& text) {
      field->is_repeated() ? reflection.SetRepeatedString(&message, field, 0, text)
                           : reflection.SetString(&message, field, text);
    };
    const std::string original = field->is_repeated()
                                     ? reflection.GetRepeatedString(message, field, 0)
                                     : reflection.GetString(message, field);
    std::string error;
    for (const std::size_t bound : {codec::name_bytes_max, codec::text_bytes_max}) {
      set(std::string(bound, 'x'));
      EXPECT_EQ(refusal(), "") << path << " with " << bound << " bytes";
      set(std::string(bound + 1, 'x'));
      if (error = refusal(); error.empty()) continue;
      // The election's handwritten codec has its own words.
      EXPECT_TRUE(
          error.ends_with(field->name() + ": has more than " + std::to_string(bound) + " bytes") ||
          error.find("too long") != error.npos)
          << path << ": " << error;
      ++bounded;
      break;
    }
    if (error.empty()) long_texts.insert(path);
    set(original);
  }

  // The added elements are empty, which the decoder notices only after the size.
  void stretch_list(pb::Message& message, const Field* field, const std::string& path) {
    const pb::Reflection& reflection = *message.GetReflection();
    const int original = reflection.FieldSize(message, field);
    const auto is_refused_with = [&](int size) {
      codec::Encoding encoding{codec::Purpose::message};
      const codec::FieldWriter writer{message, *field, encoding};
      while (reflection.FieldSize(message, field) < size) {
        if (field->cpp_type() == Field::CPPTYPE_MESSAGE) {
          (void)writer.add_message();
        } else {
          field->cpp_type() == Field::CPPTYPE_STRING ? writer.write_text("")
                                                     : writer.write_integer(0);
        }
      }
      return refusal().ends_with(field->name() + ": has more than 4096 elements");
    };
    EXPECT_FALSE(is_refused_with(codec::list_elements_max)) << path;
    is_refused_with(codec::list_elements_max + 1) ? (void)++bounded : (void)long_lists.insert(path);
    while (reflection.FieldSize(message, field) > original) reflection.RemoveLast(&message, field);
  }

  std::function<bool(std::string& error)> decode_;
};

TEST(Bounds, each_field_arrives_at_its_bound_and_is_refused_beyond) {
  SchemaWalk walk;
  for (const PeerMessage& sample : samples::one_of_each()) walk.walk_message(sample);
  walk.walk_record<Revision, wire::RevisionRecord>();
  walk.walk_record<DiskRecord, wire::DiskRecord>();
  walk.walk_record<RoleOutputs, wire::OutputsRecord>();
  walk.walk_record<CircuitBreaker, wire::BreakerRecord>();
  walk.walk_record<MaintenanceRecord, wire::MaintenanceRecord>();
  walk.walk_record<PlatformRecord, wire::PlatformRecord>();
  walk.walk_record<RecoveryRecord, wire::RecoveryRecord>();
  walk.walk_record<Cloud, wire::CloudRecord>();
  walk.walk_record<CloudLaunch, wire::LaunchRecord>();
  EXPECT_GT(walk.bounded, 500);
  // Each exception in a message that all resources share needs a bound where its data enters.
  std::erase_if(walk.long_texts,
                [](const std::string& path) { return !path.starts_with(".report"); });
  EXPECT_EQ(walk.long_texts,
            (std::set<std::string>{".report.failovers", ".report.inventory.unsaved_variables.value",
                                   ".report_request.shared"}));
  for (const char* path : {".report.instances", ".report.inventory.replicas", ".report.unfinished"})
    EXPECT_TRUE(walk.long_lists.contains(path)) << path;
  std::erase_if(walk.long_lists, [](const std::string& path) {
    return !path.starts_with(".report.instances.") && !path.starts_with(".report.unfinished.");
  });
  EXPECT_EQ(walk.long_lists, std::set<std::string>{".report.instances.joined"}) << "within one VM";
}

// Collects the texts of a value, other than keys, with the first element of each list.
template <class T>
void collect_texts(T& value, std::vector<std::string*>& texts) {
  if constexpr (std::is_const_v<T>) {
    return;
  } else if constexpr (std::is_same_v<T, std::string>) {
    texts.push_back(&value);
  } else if constexpr (codec::is_a<T, std::variant>) {
    std::visit([&](auto& alternative) { collect_texts(alternative, texts); }, value);
  } else if constexpr (codec::is_a<T, std::optional>) {
    if (value) collect_texts(*value, texts);
  } else if constexpr (codec::is_a<T, std::pair>) {
    collect_texts(value.second, texts);
  } else if constexpr (requires { value.begin(); }) {
    if (!value.empty()) collect_texts(*value.begin(), texts);
  } else if constexpr (fields::Struct<T>) {
    std::apply([&](auto&... field) { (collect_texts(field, texts), ...); }, fields::all(value));
  }
}

TEST(Bounds, the_encoder_names_what_the_decoder_refuses_and_no_text_stops_a_report) {
  for (PeerMessage& sample : samples::one_of_each()) {
    if (std::holds_alternative<election::Message>(sample)) continue;  // See is_valid_catalog_key().
    std::vector<std::string*> texts;
    collect_texts(sample, texts);
    for (std::string* text : texts) {
      const std::string original = *text;
      for (const std::string& hostile : {std::string(20'000, 'x'), std::string("\xff")}) {
        *text = hostile;
        std::string excess, error;
        const bool arrives = decode(encode(sample, 0, &excess), error).has_value();
        EXPECT_EQ(arrives, excess.empty()) << original << ": " << error << excess;
        EXPECT_TRUE(arrives || !std::holds_alternative<Report>(sample)) << error;
      }
      *text = original;
    }
  }
}

TEST(Bounds, abridged_keys_stay_distinct_and_a_list_is_never_cut) {
  Report report;
  report.host = {1};
  for (const char* ending : {"a", "b"}) report.images[std::string(20'000, '/') + ending] = "digest";
  std::string excess, error;
  EXPECT_EQ(std::get<Report>(decode(encode(report), error).value()).images.size(), 2U);
  report.networks.resize(codec::list_elements_max + 1);
  EXPECT_FALSE(decode(encode(report, 0, &excess), error));
  EXPECT_EQ(excess, "HostInventory.networks: has more than 4096 elements");
  EXPECT_EQ(error, excess);
}

}  // namespace
}  // namespace cierzo::bounds_test
