#include "manifests/puppet/advice.hpp"
#include "manifests/ascii.hpp"

#include <string>
#include <utility>

namespace cierzo::manifests {

namespace {

// For the parts of the language that Puppet itself can evaluate.
std::string or_real_puppet(const std::string& advice) {
  return advice + ", or use `puppet apply` with Cierzo's module (docs/guides/automation.md#puppet)";
}

const std::string no_classes =
    or_real_puppet("classes are not supported; declare resources at the top level");
const std::string no_includes = or_real_puppet(
    "includes are not supported; declare the resource in this file, or apply several files");
const std::string no_conditions = or_real_puppet(
    "conditionals are not supported; write one manifest for each case, or assign a $variable");
const std::string no_functions =
    or_real_puppet("functions are not supported; write the value or the resource directly");
const std::string no_types =
    or_real_puppet("defined types are not supported; create a directory with a type.yaml instead");
const std::string no_nodes =
    or_real_puppet("node definitions are not supported; select hosts with the attribute 'pool'");
const std::string no_expressions =
    or_real_puppet("expressions are not supported; write a literal value");
const std::string no_overrides = or_real_puppet(
    "references and overrides are not supported; set the attributes in the resource");
const std::string no_selectors =
    or_real_puppet("selectors are not supported; write a literal value");
const std::string no_indexing = or_real_puppet("indexing is not supported; write a literal value");

const std::pair<std::string_view, std::string_view> keywords[] = {
    {"class", no_classes},       {"inherits", no_classes},   {"define", no_types},
    {"type", no_types},          {"node", no_nodes},         {"site", no_nodes},
    {"application", no_nodes},   {"include", no_includes},   {"require", no_includes},
    {"contain", no_includes},    {"import", no_includes},    {"if", no_conditions},
    {"unless", no_conditions},   {"case", no_conditions},    {"else", no_conditions},
    {"elsif", no_conditions},    {"function", no_functions}, {"plan", no_functions},
    {"notice", no_functions},    {"warning", no_functions},  {"err", no_functions},
    {"info", no_functions},      {"debug", no_functions},    {"fail", no_functions},
    {"realize", no_functions},   {"tag", no_functions},      {"create_resources", no_functions},
    {"and", no_expressions},     {"or", no_expressions},     {"in", no_expressions},
    {"true", no_expressions},    {"false", no_expressions},  {"undef", no_expressions},
    {"default", no_expressions},
};

}  // namespace

std::string_view keyword_advice(std::string_view word) {
  for (const auto& [keyword, advice] : keywords) {
    if (keyword == word) return advice;
  }
  return {};
}

std::string_view statement_advice(std::string_view rest) {
  if (rest.starts_with("(")) return no_functions;
  if (rest.starts_with("[")) return no_overrides;
  if (rest.starts_with(":")) return "this looks like YAML; give the file the extension .yaml";
  if (rest.starts_with("<|") || rest.starts_with("<<|")) {
    return "collectors are not supported; set the attributes in the resource";
  }
  return {};
}

std::string_view operator_advice(std::string_view rest) {
  if (rest.starts_with("?")) return no_selectors;
  if (rest.starts_with("(") || rest.starts_with(".")) return no_functions;
  if (rest.size() > 1 && rest[0] == '=' && !std::string_view(">=~").contains(rest[1])) {
    return "chained assignments are not supported";
  }
  if (rest.starts_with("[")) return no_indexing;
  for (const std::string_view symbol :
       {"==", "!=", "=~", "!~", "<", ">", "+", "-", "*", "/", "%"}) {
    if (rest.starts_with(symbol)) return no_expressions;
  }
  return {};
}

std::string_view value_advice(std::string_view rest) {
  if (rest.starts_with("@(")) return "heredocs are not supported; use a quoted string";
  if (rest.starts_with("(") || rest.starts_with("!") || rest.starts_with("-") ||
      rest.starts_with("*")) {
    return no_expressions;
  }
  if (rest.starts_with("/")) {
    return "regular expressions are not supported; put a path in quotes";
  }
  return {};
}

std::string_view name_advice(std::string_view rest) {
  if (rest.starts_with("'") || rest.starts_with("\"")) {
    return "an attribute name must not be quoted";
  }
  if (!rest.empty() && (is_upper(rest[0]) || rest[0] == '_')) {
    return "an attribute name must start with a lowercase letter";
  }
  return {};
}

std::string_view arrow_advice(std::string_view rest) {
  if (rest.starts_with("+>")) return "appending is not supported; set the whole value with =>";
  if (rest.starts_with("-") && !rest.starts_with("->"))
    return "expected '=>'; use '_' instead of '-' in a name";
  if (rest.starts_with(":")) return "Puppet syntax is 'name => value', not 'name: value'";
  return {};
}

}  // namespace cierzo::manifests
