#include "manifests/puppet/model.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "manifests/ascii.hpp"

namespace cierzo::manifests {

namespace {

// Limits the bytes that variables, defaults and title lists add by copying. Otherwise forty lines
// that each double a variable would exhaust the memory.
constexpr std::size_t copied_max = 4 * text_max;

constexpr std::size_t compared_max = 200;  // Limits the candidates for "did you mean".

std::size_t weight_of(const Value& value) {
  std::size_t weight = 16 + value.typed.size();
  if (const auto* text = value.get<std::string>()) weight += text->size();
  if (const auto* array = value.get<Array>()) {
    for (const Value& item : *array) weight += weight_of(item);
  }
  if (const auto* hash = value.get<Hash>()) {
    for (const Entry& entry : *hash) weight += entry.key.size() + weight_of(entry.value);
  }
  return weight;
}

int depth_of(const Value& value) {
  int depth = 0;
  if (const auto* array = value.get<Array>()) {
    for (const Value& item : *array) depth = std::max(depth, depth_of(item));
    ++depth;
  }
  if (const auto* hash = value.get<Hash>()) {
    for (const Entry& entry : *hash) depth = std::max(depth, depth_of(entry.value));
    ++depth;
  }
  return depth;
}

// Formats a value for string interpolation as Puppet does: undef is empty, and there are no quotes.
// Unlike there, a number stays as it was typed.
std::string interpolate(const Value& value) {
  return to_line(value, {"", " => ", verbatim, verbatim, as_typed});
}

std::string in_line(int line) { return "first on line " + std::to_string(line); }

}  // namespace

// --- values ---

Value PuppetModel::pop() {
  Value value = std::move(values_.back());
  values_.pop_back();
  return value;
}

bool PuppetModel::open_collection(std::size_t offset) {
  if (collections_.size() >= static_cast<std::size_t>(value_nesting_max)) return false;
  collections_.push_back({values_.size(), source_.at(offset)});
  return true;
}

void PuppetModel::close_array() {
  const Collection collection = std::move(collections_.back());
  collections_.pop_back();
  const auto first = values_.begin() + static_cast<std::ptrdiff_t>(collection.first);
  Array array(std::make_move_iterator(first), std::make_move_iterator(values_.end()));
  values_.erase(first, values_.end());
  push(Value{std::move(array), collection.at});
}

void PuppetModel::close_hash() {
  const Collection collection = std::move(collections_.back());
  collections_.pop_back();
  AttributeList hash;
  for (std::size_t i = collection.first; i + 1 < values_.size(); i += 2) {
    const Value& key = values_[i];
    // Keys are strings, so numbers and booleans are converted to text.
    if (key.is_collection() || key.is_null()) {
      report(error_at(key.at, shown(key),
                      "a key must be a string, got " + std::string(kind_name(key))));
      continue;
    }
    std::string text = interpolate(key);
    if (text.size() > name_max) report(name_too_long(key.at, "key", text));
    add_once(hash, Entry{text, std::move(values_[i + 1]), key.at}, "'" + text + "'",
             "duplicate key");
  }
  values_.resize(collection.first);
  push(Value{std::move(hash.entries), collection.at});
}

void PuppetModel::add_once(AttributeList& list, Entry&& entry, const std::string& what,
                           const std::string& problem) {
  const auto [first, added] = list.line_of.emplace(entry.key, entry.at.line);
  if (added) {
    list.entries.push_back(std::move(entry));
  } else {
    report(error_at(entry.at, what, problem + ", " + in_line(first->second)));
  }
}

const PuppetModel::Variable* PuppetModel::find_variable(std::string_view name, std::size_t offset) {
  if (name.substr(0, 2) == "::") name.remove_prefix(2);  // There is only the top scope.
  const auto found = variables_.find(name);
  if (found != variables_.end()) return &found->second;
  std::vector<std::string> known;
  for (const auto& [known_name, variable] : variables_) {
    if (known.size() >= compared_max) break;
    known.push_back("$" + known_name);
  }
  const std::string shown_name = in_secret() ? "a variable" : "$" + std::string(name);
  const bool is_for_shell = !name.empty() && is_upper(name[0]);
  Diagnostic unknown =
      unknown_name(source_.at(offset), shown_name, shown_name, std::move(known),
                   is_for_shell ? "Puppet variables start with a lowercase letter; for a shell "
                                  "variable, write \\$ or use single quotes"
                                : "undefined variable");
  unknown.accepted.clear();
  undefined_.push_back({parsed_.diagnostics.size(), std::string(name)});
  report(std::move(unknown));
  return nullptr;
}

void PuppetModel::push_variable(std::string_view name, std::size_t offset) {
  const Position at = source_.at(offset);
  const Variable* variable = find_variable(name, offset);
  if (variable == nullptr || !charge(variable->weight, at)) {
    push(Value{{}, at});
    return;
  }
  const int depth = static_cast<int>(collections_.size()) + variable->depth;
  if (depth > value_nesting_max) {
    report(error_at(at, "$" + std::string(name),
                    fmt::format("nested too deeply: at most {} levels", value_nesting_max)));
    push(Value{{}, at});
    return;
  }
  push(Value{variable->value.data, at, variable->value.typed});
}

void PuppetModel::append_variable(std::string_view name, std::size_t offset) {
  const Variable* variable = find_variable(name, offset);
  if (variable == nullptr || !charge(variable->weight, source_.at(offset))) return;
  text_ += interpolate(variable->value);
}

void PuppetModel::push_text(std::size_t offset) {
  push(Value{std::move(text_), source_.at(offset)});
  text_.clear();
}

bool PuppetModel::charge(std::size_t weight, const Position& at) {
  if (copy_limit_exceeded_) return false;
  copied_ += weight;
  if (copied_ <= copied_max) return true;
  copy_limit_exceeded_ = true;
  report(error_at(at, "variables, defaults and lists of titles",
                  fmt::format("expand to more than {} bytes in total", copied_max)));
  return false;
}

// --- statements ---

void PuppetModel::begin_assignment(std::string_view name, std::size_t offset) {
  variable_ = std::string(name);
  variable_at_ = source_.at(offset);
  const bool starts_correctly = name[0] == '_' || is_lower(name[0]);
  if (!starts_correctly || name.contains(':')) {
    report(error_at(variable_at_, "$" + variable_,
                    "a variable name must start with a lowercase letter or _, followed by letters, "
                    "digits and _"));
  }
}

void PuppetModel::end_assignment() {
  Value value = pop();
  const std::size_t weight = weight_of(value);
  const int depth = depth_of(value);
  const auto [existing, added] = variables_.try_emplace(
      std::exchange(variable_, {}), Variable{std::move(value), weight, depth, variable_at_.line});
  if (!added) {
    report(error_at(variable_at_, "$" + existing->first,
                    "assigned twice, " + in_line(existing->second.line)));
  }
}

void PuppetModel::begin_statement(std::string_view type) {
  if (type.substr(0, 2) == "::") type.remove_prefix(2);
  type_ = std::string(type);
  in_defaults_ = body_is_default_ = false;
  errors_before_ = errors_;
  body_ = Body{};
  bodies_.clear();
  body_defaults_ = AttributeList{};
}

void PuppetModel::begin_defaults(std::string_view type) {
  begin_statement(type);
  type_ = to_lowercase(type_);
  in_defaults_ = true;
}

void PuppetModel::end_title() { add_title(pop()); }

// Adds a title, or each title of a possibly nested list. An empty list declares nothing.
void PuppetModel::add_title(const Value& title) {
  if (const auto* titles = title.get<Array>()) {
    for (const Value& listed_title : *titles) add_title(listed_title);
    return;
  }
  const auto* text = title.get<std::string>();
  if (text == nullptr) {
    report(error_at(title.at, shown(title),
                    "a title must be a string, got " + std::string(kind_name(title))));
  } else if (text->empty()) {
    report(error_at(title.at, type_, "a title must not be empty"));
  } else if (text->size() > name_max) {
    report(name_too_long(title.at, "title", *text));
  } else {
    body_.titles.emplace_back(*text, title.at);
  }
}

void PuppetModel::begin_attribute(std::string_view name, std::size_t offset) {
  attribute_ = std::string(name);
  attribute_at_ = source_.at(offset);
}

void PuppetModel::end_attribute() {
  Value value = pop();
  const std::string name = std::exchange(attribute_, {});
  if (name != "*") {
    add_attribute(Entry{name, std::move(value), attribute_at_});
    return;
  }
  auto* hash = std::get_if<Hash>(&value.data);  // `* => $hash` sets one attribute per key.
  if (hash == nullptr) {
    report(error_at(value.at, "* =>", "expected a hash, got " + std::string(kind_name(value))));
    return;
  }
  for (Entry& entry : *hash) {
    if (is_attribute_name(entry.key)) {
      entry.at = attribute_at_;
      add_attribute(std::move(entry));
    } else {
      report(error_at(entry.at, "'" + entry.key + "'", "invalid attribute name"));
    }
  }
}

void PuppetModel::add_attribute(Entry attribute) {
  if (attribute.key.size() > name_max) {
    report(name_too_long(attribute.at, "name", attribute.key));
    return;
  }
  add_once(body_.attributes, std::move(attribute), attribute.key, "duplicate attribute");
}

void PuppetModel::end_body() {
  if (std::exchange(body_is_default_, false)) {
    body_defaults_ = std::move(body_.attributes);
  } else {
    bodies_.push_back(std::move(body_));
  }
  body_ = Body{};
}

void PuppetModel::end_defaults() {
  AttributeList& defaults = defaults_[type_];
  for (Entry& entry : body_.attributes.entries) {
    add_once(defaults, std::move(entry), entry.key, "duplicate default");
  }
  body_ = Body{};
  in_defaults_ = false;
}

void PuppetModel::end_resource() {
  const bool complete = errors_ == errors_before_;
  for (Body& body : bodies_) {
    Hash& attributes = body.attributes.entries;
    add_missing(attributes, body_defaults_);
    const std::size_t weight = body.titles.size() > 1 ? weight_of(Value{attributes}) : 0;
    for (const auto& [title, at] : body.titles) {
      if (charge(weight, at)) declare(title, at, attributes, complete);
    }
  }
  bodies_.clear();
}

void PuppetModel::declare(const std::string& title, const Position& at, const Hash& attributes,
                          bool complete) {
  const auto [first, added] = line_of_title_.emplace(std::pair(type_, title), at.line);
  if (added) {
    parsed_.declarations.push_back(Declaration{type_, title, attributes, at, complete, type_at_});
  } else {
    report(error_at(at, type_ + " '" + title + "'", "declared twice, " + in_line(first->second)));
  }
}

// Appends the defaults that are not set. As in Puppet, an explicit `undef` counts as set.
void PuppetModel::add_missing(Hash& attributes, const AttributeList& defaults) {
  if (defaults.entries.empty()) return;
  std::set<std::string, std::less<>> present;
  for (const Entry& entry : attributes) present.insert(entry.key);
  for (const Entry& entry : defaults.entries) {
    if (present.count(entry.key) > 0) continue;
    if (!charge(weight_of(entry.value), entry.at)) return;
    attributes.push_back(entry);
  }
}

// --- errors ---

void PuppetModel::report(Diagnostic diagnostic) {
  if (diagnostic.severity == Severity::error) {
    ++errors_;
    // An error in a default or a variable can affect every resource.
    if (in_defaults_ || !variable_.empty()) shared_errors_ = true;
  }
  parsed_.diagnostics.push_back(std::move(diagnostic));
}

void PuppetModel::drop_after(const Mark& mark) {
  values_.resize(std::min(values_.size(), mark.values));
  collections_.resize(std::min(collections_.size(), mark.collections));
  attribute_.clear();
}

void PuppetModel::abandon_statement() {
  in_defaults_ = false;
  if (!variable_.empty()) {
    variables_.try_emplace(std::exchange(variable_, {}), Variable{{}, 0, 0, variable_at_.line});
  }
}

void PuppetModel::abandon_body() {
  body_ = Body{};
  body_is_default_ = false;
}

// Unused defaults usually mean that the type name is misspelled.
void PuppetModel::warn_of_unused_defaults() {
  for (const auto& defaults : defaults_) {
    const auto is_of_type = [&](const Declaration& declaration) {
      return declaration.type == defaults.first;
    };
    const auto& all = parsed_.declarations;
    const Hash& entries = defaults.second.entries;
    if (entries.empty() || std::ranges::any_of(all, is_of_type)) continue;
    report(warning(entries.front().at, "defaults of " + defaults.first,
                   "unused, because this file has no resource of that type"));
  }
}

Parsed PuppetModel::finish() {
  for (const UndefinedUse& use : undefined_) {
    const auto assigned = variables_.find(use.name);
    if (assigned == variables_.end()) continue;
    Diagnostic& diagnostic = parsed_.diagnostics[use.diagnostic];
    diagnostic.expected =
        "used before its assignment on line " + std::to_string(assigned->second.line);
    diagnostic.nearest.clear();
  }
  // A default applies to the whole file, including the resources above it.
  for (Declaration& declaration : parsed_.declarations) {
    const auto defaults = defaults_.find(declaration.type);
    if (defaults != defaults_.end()) add_missing(declaration.attributes, defaults->second);
    if (shared_errors_) declaration.complete = false;
  }
  if (!has_errors(parsed_.diagnostics)) warn_of_unused_defaults();
  sort_and_truncate(parsed_.diagnostics);
  return std::move(parsed_);
}

}  // namespace cierzo::manifests
