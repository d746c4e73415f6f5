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
  TreeBuilder(const Source& source, std::vector<Diagnostic>& diagnostics)
      : source_(source), diagnostics_(diagnostics) {}

  // Closes all open collections and returns the tree.
  [[nodiscard]] YamlNode take() {
    ended_ = true;
    while (!open_.empty()) close();
    return std::move(root_);
  }

  void OnDocumentStart(const YAML::Mark& mark) override {
    if (std::exchange(document_seen_, true)) {
      report(place(mark), "second document ('---')", "a file must contain only one document");
      throw Stop{};
    }
  }
  void OnDocumentEnd() override {}

  void OnNull(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    YamlNode null = node(YamlNode::Kind::null, mark);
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
    scalar.text = with_latin_escapes_fixed(value);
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
                  YAML::EmitterStyle::value) override {
    check_tag(mark, tag);
    open(node(YamlNode::Kind::mapping, mark), anchor);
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

  void check_tag(const YAML::Mark& mark, const std::string& tag) {
    if (!tag.empty() && tag != "?" && tag != "!") {
      report(place(mark), "tag '" + tag + "'", "tags are not supported; remove it");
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
    report(place(mark), "unterminated string", "add the closing quote");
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
    } else if (key.text == "<<" && !key.quoted) {
      parent.merges = true;
    } else {
      parent.key_rejected = false;
      parent.key = std::move(key.text);
      parent.key_at = std::move(key.at);
    }
  }

  const Source& source_;
  std::vector<Diagnostic>& diagnostics_;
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

YamlTree parse_yaml_tree(std::string_view text, std::string file_name) {
  const Source source(text, std::move(file_name));
  YamlTree tree;
  tree.root.at = source.whole_file();
  std::optional<Diagnostic> defect = source.defect();
  if (!defect) defect = unprintable(source);
  if (defect) {
    tree.diagnostics.push_back(*std::move(defect));
    return tree;
  }
  TreeBuilder builder(source, tree.diagnostics);
  try {
    std::istringstream stream{std::string(source.text())};
    YAML::Parser parser(stream);
    while (parser.HandleNextDocument(builder)) {
    }
  } catch (const Stop&) {
    // The builder has reported the error.
  } catch (const YAML::Exception& error) {
    tree.diagnostics.push_back(syntax_error(source, builder.place(error.mark), error));
  }
  tree.root = builder.take();
  sort_and_truncate(tree.diagnostics);
  return tree;
}

}  // namespace cierzo::manifests
