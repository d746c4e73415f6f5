#include "resources/schema/export/json_schema.hpp"

#include <utility>

#include "manifests/scalar.hpp"
#include "resources/common/json_value.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/export/field_names.hpp"
#include "resources/schema/inline_roles.hpp"
#include "resources/schema/legacy/role_files.hpp"
#include "resources/schema/role_addresses.hpp"

namespace cierzo {
namespace json_schema {
namespace {

using manifests::Array;
using manifests::Value;

Value reference(const std::string& name) { return json_object({{"$ref", "#/$defs/" + name}}); }

// The parser reads every scalar as text, and null as a value that is left out.
Value scalar() {
  return json_object({{"type", json_array({"string", "number", "boolean", "null"})}});
}

Value scalar_or_list() {
  return json_object({{"type", json_array({"string", "number", "boolean", "null", "array"})},
                      {"items", scalar()}});
}

// Each word is accepted with and without quotes.
Value one_of(const std::vector<std::string>& words) {
  Array values;
  for (const std::string& word : words) {
    const Value plain = manifests::read_plain_scalar(word);
    if (!plain.get<std::string>() && !plain.is_null()) values.push_back(plain);
    values.push_back({word});
  }
  values.emplace_back();
  return json_object({{"enum", std::move(values)}});
}

Value mapping(Value properties, JsonPart others = false) {
  return json_object({{"type", json_array({"object", "null"})},
                      {"properties", std::move(properties)},
                      {"additionalProperties", std::move(others)}});
}

// The properties with these names, and any values.
template <class Names>
Value any_values(const Names& names) {
  Value properties = json_object({});
  for (const auto& name : names) set_member(properties, name, true);
  return properties;
}

Value built_in_schema(const BuiltInAttribute& attribute) {
  Value schema = scalar();
  if (attribute.name == "volumes") {
    schema = mapping(json_object({}), mapping(any_values(volume_fields)));
  } else if (attribute.name == "backup") {
    Value fields = any_values(backup_fields);
    set_member(fields, "keep", mapping(any_values(keep_rule_names)));
    schema = json_object({{"if", json_object({{"type", "object"}})},
                          {"then", mapping(std::move(fields))},
                          {"else", one_of({"off", "false"})}});
  } else if (!attribute.choices().empty()) {
    schema = one_of(attribute.choices());
  } else if (attribute.shown_as == ShownAs::list || attribute.name == "ssh_authorized_keys") {
    schema = scalar_or_list();
  }
  set_member(schema, "description", attribute.summary);
  return schema;
}

Value attribute_schema(const AttributeType& attribute) {
  Value schema = scalar();  // A secret of any kind can also be `stored_secret`.
  if (attribute.kind == AttributeKind::strings) {
    schema = scalar_or_list();
  } else if (attribute.kind == AttributeKind::users) {
    schema = json_object({{"type", json_array({"object", "string", "null"})}});
  } else if (attribute.kind == AttributeKind::boolean && !attribute.secret) {
    schema = one_of({"true", "false"});
  } else if (attribute.kind == AttributeKind::integer && !attribute.secret) {
    schema = json_object(
        {{"type", json_array({"integer", "string", "null"})}, {"pattern", "^[-+]?[0-9]+$"}});
    if (attribute.least) set_member(schema, "minimum", *attribute.least);
    if (attribute.most) set_member(schema, "maximum", *attribute.most);
  } else if (!attribute.choices.empty() && !attribute.secret) {
    schema = one_of(attribute.choices);
  }
  if (!attribute.summary.empty()) set_member(schema, "description", attribute.summary);
  return schema;
}

// `names` are the fields of the role, besides the VM attributes and its own attributes.
Value role_mapping(const std::vector<std::string>& names,
                   const std::map<std::string, AttributeType>& attributes) {
  Value fields = any_values(names);
  for (const char* name : {"autoscale", "overflow", "interfaces"})
    set_member(fields, name, reference(std::string("role.") + name));
  for (const std::string& name : vm_attribute_names())
    set_member(fields, name, reference("attribute." + name));
  for (const auto& [name, attribute] : attributes)
    set_member(fields, name, attribute_schema(attribute));
  return mapping(std::move(fields));
}

// A role is a mapping, a pair of an address and an image, or a list of these. `name` is its own
// name among the definitions.
Value role_schema(Value fields, const std::string& name) {
  set_member(fields, "type", json_array({"object", "array", "null"}));
  set_member(fields, "items",
             json_object({{"if", json_object({{"type", "string"}})}, {"else", reference(name)}}));
  return fields;
}

Value resource_schema(const Type& type, Value& definitions) {
  Value properties = json_object({});
  for (const BuiltInAttribute& attribute : built_in_attributes())
    set_member(properties, attribute.name, reference("attribute." + std::string(attribute.name)));
  if (!type.roles_in_manifest) {
    for (const std::string_view name : legacy_attributes) set_member(properties, name, scalar());
  }
  Array required{{std::string("ensure")}};
  for (const auto& [name, attribute] : type.attributes) {
    set_member(properties, name, attribute_schema(attribute));
    if (attribute.required && !attribute.fallback) required.push_back({name});
  }
  std::vector<std::string> fields = common_role_fields();
  fields.emplace_back("health_check");
  for (const RoleType& role : type.roles) {
    const std::string name = "type." + type.name + "." + role.name.value;
    set_member(definitions, name, role_schema(role_mapping(fields, role.attributes), name));
    set_member(properties, role.name.value, reference(name));
  }
  if (type.has_seats)
    set_member(properties, "roles", mapping(json_object({}), reference("role.inline")));
  Value schema = mapping(std::move(properties), type.roles_in_manifest && !type.has_seats
                                                    ? JsonPart(reference("role.inline"))
                                                    : JsonPart(false));
  set_member(schema, "type", "object");
  set_member(schema, "required", std::move(required));
  return schema;
}

Value common_definitions() {
  Value all = json_object({});
  for (const BuiltInAttribute& attribute : built_in_attributes())
    set_member(all, "attribute." + std::string(attribute.name), built_in_schema(attribute));
  set_member(all, "role.autoscale", mapping(any_values(autoscale_fields)));
  set_member(all, "role.overflow",
             json_object({{"type", json_array({"object", "null", "array"})},
                          {"properties", any_values(overflow_fields)},
                          {"additionalProperties", false},
                          {"items", mapping(any_values(overflow_fields))}}));
  set_member(all, "role.interfaces",
             json_object({{"items", mapping(any_values(interface_fields))}}));
  set_member(all, "role.inline",
             role_schema(role_mapping(inline_role_fields(), {}), "role.inline"));
  return all;
}

}  // namespace
}  // namespace json_schema

manifests::Value manifest_schema(const std::map<std::string, Type>& types) {
  manifests::Value definitions = json_schema::common_definitions(), by_type = json_object({});
  for (const auto& [name, type] : types) {
    manifests::Value resources =
        json_schema::mapping(json_object({}), json_schema::resource_schema(type, definitions));
    set_member(resources, "description", type.summary);
    set_member(by_type, name, std::move(resources));
  }
  return json_object({{"$schema", "https://json-schema.org/draft/2020-12/schema"},
                      {"title", "Cierzo manifest"},
                      {"type", "object"},
                      {"properties", std::move(by_type)},
                      {"patternProperties", json_object({{"^x-", true}})},
                      {"additionalProperties", false},
                      {"$defs", std::move(definitions)}});
}

}  // namespace cierzo
