#include "manifests/yaml_tree.hpp"

#include <fmt/core.h>
#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/exceptions.h>
#include <yaml-cpp/parser.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <sstream>
#include <utility>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "manifests/source.hpp"
#include "manifests/utf8.hpp"

namespace cierzo::manifests {

namespace {

// yaml-cpp decodes the escapes \_ (U+00A0) and \N (U+0085) as single bytes. This converts them to
// UTF-8. They are the only invalid bytes that a scalar can contain.
std::string with_latin_escapes_fixed(std::string_view text) {
  std::string fixed;
  while (!text.empty()) {
    const std::size_t length = utf8_length(text);
    if (length == 0) (void)append_utf8(fixed, static_cast<unsigned char>(text[0]));
    fixed += text.substr(0, length);
    text.remove_prefix(std::max<std::size_t>(1, length));
  }
  return fixed;
}

// JSON writes a character beyond U+FFFF as two escapes, such as \ud83d\ude00, which yaml-cpp
// refuses. Their backslashes are therefore replaced with a byte that UTF-8 never has, which keeps
// all positions.
constexpr char hidden_backslash = '\xc0';
constexpr std::size_t surrogate_pair_length = 12;

// Returns the character of the surrogate pair at the start of the text, or none.
std::optional<unsigned> read_surrogate_pair(std::string_view text, char backslash) {
  if (text.size() < surrogate_pair_length) return std::nullopt;
  const auto bits_of = [&](std::size_t at, unsigned first) -> std::optional<unsigned> {
    const unsigned unit = parse_number<unsigned>(text.substr(at + 2, 4), 16).value_or(0);
    if (text[at] != backslash || text[at + 1] != 'u' || (unit & 0xfc00U) != first)
      return std::nullopt;
    return unit - first;
  };
  const auto high = bits_of(0, 0xd800), low = bits_of(surrogate_pair_length / 2, 0xdc00);
  return high && low ? std::optional(0x10000 + (*high << 10) + *low) : std::nullopt;
}

std::string hide_surrogate_pairs(std::string text) {
  for (std::size_t at = 0; (at = text.find('\\', at)) != text.npos; at += 2) {
    if (read_surrogate_pair(std::string_view(text).substr(at), '\\'))
      text[at] = text[at + surrogate_pair_length / 2] = hidden_backslash;
  }
  return text;
}

// Decodes the hidden pairs of a scalar. Without escapes, they become the text that they were.
std::string restore_surrogate_pairs(std::string_view text, bool has_escapes) {
  std::string restored;
  while (!text.empty()) {
    const bool is_hidden = text[0] == hidden_backslash;
    const auto character =
        is_hidden && has_escapes ? read_surrogate_pair(text, hidden_backslash) : std::nullopt;
    if (!character || !append_utf8(restored, *character)) restored += is_hidden ? '\\' : text[0];
    text.remove_prefix(character ? surrogate_pair_length : 1);
  }
  return restored;
}

// Limits alias expansion, because a few lines of nested aliases could exhaust the memory.
constexpr std::size_t aliased_max = 100'000;

struct Extent {
  std::size_t nodes = 1, levels = 0;  // `levels` is the nesting depth.
};

Extent extent_of(const YamlNode& node) {
  Extent all;
  const auto add = [&](const YamlNode& child) {
    const Extent part = extent_of(child);
    all.nodes += part.nodes;
    all.levels = std::max(all.levels, part.levels);
  };
  for (const YamlNode& child : node.children) add(child);
  for (const YamlEntry& entry : node.entries) add(entry.value);
  const bool collects =
      node.kind == YamlNode::Kind::sequence || node.kind == YamlNode::Kind::mapping;
  all.levels += collects ? 1 : 0;
  return all;
}

struct Stop {};  // Unwinds yaml-cpp's recursion. It is caught in this file.

// Builds the tree from yaml-cpp's events, which show the tags and duplicate keys that its Node
// hides. An alias becomes a copy of the anchored node, with that node's positions.
class TreeBuilder : public YAML::EventHandler {
 public:
  TreeBuilder(const Source& source, YamlTree& tree, Severity missing_colon)
      : source_(source),
        tree_(tree),
        diagnostics_(tree.diagnostics),
        missing_colon_(missing_colon) {}

  // Closes all open collections and returns the tree.
  [[nodiscard]] YamlNode take() {
    ended_ = true;
    while (!open_.empty()) close();
    return std::move(root_);
  }

  void OnDocumentStart(const YAML::Mark& mark) override {
    if (std::exchange(document_seen_, true)) {
      report_syntax(place(mark), "second document ('---')",
                    "a file must contain only one document");
      throw Stop{};
    }
  }
  void OnDocumentEnd() override {}

  void OnNull(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    YamlNode null = node(YamlNode::Kind::null, mark);
    check_colon(null);
    if (anchor != YAML::NullAnchor) anchors_[anchor] = null;
    add(std::move(null));
  }

  void OnAlias(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    const auto found = anchors_.find(anchor);
    if (found == anchors_.end()) {
      report(place(mark), "alias (*)", "refers to a node that contains it");
      return add(node(YamlNode::Kind::null, mark));
    }
    const Extent extent = extent_of(found->second);
    check_depth(open_.size() + extent.levels, place(mark));
    aliased_ += extent.nodes;
    if (aliased_ > aliased_max) {
      report(place(mark), "alias (*)",
             fmt::format("aliases expand to more than {} values in total", aliased_max));
      throw Stop{};
    }
    add(found->second);
  }

  void OnScalar(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                const std::string& value) override {
    check_tag(mark, tag);
    YamlNode scalar = node(YamlNode::Kind::scalar, mark);
    scalar.quoted = tag == "!";  // yaml-cpp tags a quoted or block scalar "!", and a plain one "?".
    scalar.text = with_latin_escapes_fixed(
        value.contains(hidden_backslash)
            ? restore_surrogate_pairs(value, scalar.quoted && has_double_quotes(mark))
            : value);
    if (scalar.quoted) check_quotes(mark);
    if (value.contains('\0')) {
      report(scalar.at, "NUL character", "not allowed in a string");
      scalar.text.clear();
    }
    if (anchor != YAML::NullAnchor) anchors_[anchor] = scalar;
    add(std::move(scalar));
  }

  void OnSequenceStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                       YAML::EmitterStyle::value) override {
    check_tag(mark, tag);
    open(node(YamlNode::Kind::sequence, mark), anchor);
  }
  void OnSequenceEnd() override { close(); }

  void OnMapStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                  YAML::EmitterStyle::value style) override {
    check_tag(mark, tag);
    open(node(YamlNode::Kind::mapping, mark), anchor);
    open_.back().is_block = style == YAML::EmitterStyle::Block;
  }
  void OnMapEnd() override { close(); }

  [[nodiscard]] Position place(const YAML::Mark& mark) const {
    // Only the byte offset is used, because yaml-cpp counts columns in bytes.
    return mark.is_null() ? source_.whole_file() : source_.at(static_cast<std::size_t>(mark.pos));
  }

 private:
  struct Open {
    YamlNode node;
    YAML::anchor_t anchor{YAML::NullAnchor};
    std::set<std::string> keys{};  // A mapping's keys, to find duplicates.
    bool is_block{false};          // It is a mapping without braces.
    bool key_read{false};          // The next event is the value of `key`.
    bool key_rejected{false};      // The value of `key` is dropped.
    bool merges{false};            // The value of `key` is merged, because the key is `<<`.
    std::vector<YamlEntry> merged{};
    std::string key{};
    Position key_at{};
  };

  [[nodiscard]] YamlNode node(YamlNode::Kind kind, const YAML::Mark& mark) const {
    return {kind, {}, false, place(mark), {}, {}};
  }

  void report(const Position& at, std::string what, std::string expected) {
    diagnostics_.push_back(error_at(at, std::move(what), std::move(expected)));
  }

  void report_syntax(const Position& at, std::string what, std::string expected) {
    report(at, std::move(what), std::move(expected));
    if (!tree_.syntax_error) tree_.syntax_error = diagnostics_.back();
  }

  void check_tag(const YAML::Mark& mark, const std::string& tag) {
    if (tag.empty() || tag == "?" || tag == "!") return;
    report(place(mark), "tag '" + tag + "'", "tags are not supported; remove it");
    // The tag is not quoted here, because it is often a password that begins with '!'.
    if (!tag.starts_with("tag:yaml.org,") && !tree_.syntax_error)
      tree_.syntax_error =
          error_at(place(mark), "unknown tag", "quote a text that begins with '!'");
  }

  // `mark` is that of a quoted or block scalar, and may be at an anchor before it.
  [[nodiscard]] bool has_double_quotes(const YAML::Mark& mark) const {
    const std::string_view text = source_.text();
    auto at = static_cast<std::size_t>(mark.pos);
    if (at < text.size() && text[at] == '&') at = text.find_first_of(" \t\r\n", at);
    while ((at = text.find_first_of("\"'|>#", at)) != text.npos && text[at] == '#')
      at = text.find('\n', at);
    return at != text.npos && text[at] == '"';
  }

  // yaml-cpp takes a last line without a colon for a key. It then puts the value at the key's own
  // position, which no value after a colon has.
  void check_colon(const YamlNode& value) {
    if (open_.empty()) return;
    const Open& parent = open_.back();
    if (parent.is_block && parent.key_read && !parent.key_rejected &&
        parent.key_at.line == value.at.line && parent.key_at.column == value.at.column) {
      report_syntax(value.at, "line without ':'",
                    "write it as 'key: value', with a space after the colon");
      diagnostics_.back().severity = missing_colon_;
    }
  }

  // yaml-cpp accepts a string without a closing quote, and reports a lone ! tag as quotes.
  void check_quotes(const YAML::Mark& mark) {
    const std::string_view rest = source_.text().substr(
        std::min(source_.text().size(), static_cast<std::size_t>(std::max(0, mark.pos))));
    const char quote = rest.empty() ? '\0' : rest[0];
    if (quote == '!') report(place(mark), "tag '!'", "tags are not supported; remove it");
    if (quote != '"' && quote != '\'') return;
    for (std::size_t i = 1; i < rest.size(); ++i) {
      if (quote == '"' && rest[i] == '\\') {
        ++i;
      } else if (rest[i] == quote) {
        if (quote == '"' || i + 1 >= rest.size() || rest[i + 1] != quote) return;
        ++i;  // '' is an escaped quote.
      }
    }
    report_syntax(place(mark), "unterminated string", "add the closing quote");
  }

  void check_depth(std::size_t levels, const Position& at) {
    if (levels <= static_cast<std::size_t>(nesting_max)) return;
    report(at, "nested too deeply", fmt::format("at most {} levels", nesting_max));
    throw Stop{};
  }

  void open(YamlNode collection, YAML::anchor_t anchor) {
    check_depth(open_.size() + 1, collection.at);
    open_.push_back(Open{std::move(collection), anchor});
  }

  void close() {
    Open& last = open_.back();
    for (YamlEntry& entry : last.merged) {
      if (last.keys.insert(entry.key).second) last.node.entries.push_back(std::move(entry));
    }
    YamlNode done = std::move(last.node);
    if (last.anchor != YAML::NullAnchor) anchors_[last.anchor] = done;
    open_.pop_back();
    add(std::move(done));
  }

  // Handles `<<: *name` and `<<: [*one, *other]`. The first mapping that has a key wins.
  void merge(Open& parent, YamlNode from) {
    if (from.kind == YamlNode::Kind::sequence) {
      for (YamlNode& child : from.children) merge(parent, std::move(child));
    } else if (from.kind == YamlNode::Kind::mapping) {
      std::move(from.entries.begin(), from.entries.end(), std::back_inserter(parent.merged));
    } else {
      report(from.at, "'<<'", "expected an alias of a mapping, as in '<<: *name'");
    }
  }

  void add(YamlNode child) {
    if (open_.empty()) {
      root_ = std::move(child);
      return;
    }
    Open& parent = open_.back();
    if (parent.node.kind == YamlNode::Kind::sequence) {
      parent.node.children.push_back(std::move(child));
    } else if (!parent.key_read) {
      add_key(parent, std::move(child));
    } else {
      parent.key_read = false;
      if (std::exchange(parent.merges, false)) return merge(parent, std::move(child));
      if (parent.key_rejected) return;
      parent.node.entries.push_back(
          YamlEntry{std::move(parent.key), std::move(parent.key_at), std::move(child)});
    }
  }

  void add_key(Open& parent, YamlNode key) {
    parent.key_read = true;
    parent.key_rejected = true;
    if (ended_) return;
    if (key.kind != YamlNode::Kind::scalar) {
      report(key.at, "invalid key", "a key must be a name or a quoted string");
    } else if (key.text.size() > name_max) {
      diagnostics_.push_back(name_too_long(key.at, "key", key.text));
    } else if (!parent.keys.insert(key.text).second) {
      const auto entry = std::ranges::find(parent.node.entries, key.text, &YamlEntry::key);
      const Position& first = entry == parent.node.entries.end() ? parent.node.at : entry->at;
      report(key.at, "'" + key.text + "'",
             "duplicate key, first on line " + std::to_string(first.line));
      if (!tree_.duplicate_key) tree_.duplicate_key = diagnostics_.back();
    } else if (key.text == "<<" && !key.quoted) {
      parent.merges = true;
    } else {
      parent.key_rejected = false;
      parent.key = std::move(key.text);
      parent.key_at = std::move(key.at);
    }
  }

  const Source& source_;
  YamlTree& tree_;
  std::vector<Diagnostic>& diagnostics_;
  const Severity missing_colon_;
  std::vector<Open> open_{};
  YamlNode root_{};
  bool document_seen_{false};
  std::map<YAML::anchor_t, YamlNode> anchors_{};  // Only complete nodes.
  std::size_t aliased_{0};                        // The number of nodes that aliases have added.
  bool ended_{false};  // The events have ended, so unfinished keys are not reported.
};

// Rejects control characters as YAML requires. yaml-cpp does not, and stops reading at U+0004.
std::optional<Diagnostic> unprintable(const Source& source) {
  const std::string_view text = source.text();
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (is_control(text[i]) && text[i] != '\t' && text[i] != '\n' && text[i] != '\r') {
      return error_at(source.at(i), "control character", "write it as an escape in double quotes");
    }
  }
  return std::nullopt;
}

// Converts yaml-cpp's error, with a clearer message for a tab in the indentation.
Diagnostic syntax_error(const Source& source, Position at, const YAML::Exception& error) {
  const std::string_view text = source.text();
  if (!error.mark.is_null()) {
    const std::size_t place = std::min(text.size(), static_cast<std::size_t>(error.mark.pos));
    const std::size_t before = place == 0 ? std::string_view::npos : text.rfind('\n', place - 1);
    const std::size_t line = before == std::string_view::npos ? 0 : before + 1;
    const std::size_t indent = text.find_first_not_of(" \t", line);
    if (text.substr(line, indent - line).contains('\t')) {
      return error_at(std::move(at), "tab in indentation", "indent with spaces");
    }
  }
  return error_at(std::move(at), "YAML syntax error",
                  error.msg + "; check the indentation, brackets and quotes before this point");
}

}  // namespace

const YamlNode* YamlNode::find(std::string_view key) const {
  const auto entry = std::ranges::find(entries, key, &YamlEntry::key);
  return entry == entries.end() ? nullptr : &entry->value;
}

YamlTree parse_yaml_tree(std::string_view text, std::string file_name, Severity missing_colon) {
  const Source source(text, std::move(file_name));
  YamlTree tree;
  tree.root.at = source.whole_file();
  std::optional<Diagnostic> defect = source.defect();
  if (!defect) defect = unprintable(source);
  if (defect) {
    tree.diagnostics.push_back(*defect);
    tree.syntax_error = std::move(defect);
    return tree;
  }
  TreeBuilder builder(source, tree, missing_colon);
  try {
    std::istringstream stream{hide_surrogate_pairs(std::string(source.text()))};
    YAML::Parser parser(stream);
    while (parser.HandleNextDocument(builder)) {
    }
  } catch (const Stop&) {
    // The builder has reported the error.
  } catch (const YAML::Exception& error) {
    tree.diagnostics.push_back(syntax_error(source, builder.place(error.mark), error));
    if (!tree.syntax_error) tree.syntax_error = tree.diagnostics.back();
  }
  tree.root = builder.take();
  sort_and_truncate(tree.diagnostics);
  return tree;
}

}  // namespace cierzo::manifests
