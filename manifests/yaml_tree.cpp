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
#include "manifests/lookalikes.hpp"
#include "manifests/source.hpp"
#include "manifests/yaml_scanner_gaps.hpp"

namespace cierzo::manifests {

namespace {

// Limits alias expansion, because a few lines of nested aliases could exhaust the memory.
constexpr std::size_t aliased_max = 100'000, aliased_bytes_max = 16 * text_max;
constexpr std::string_view string_tag = "tag:yaml.org,2002:str";

struct Extent {
  std::size_t nodes = 1, bytes = 0, levels = 0;  // `levels` is the nesting depth.
};

Extent extent_of(const YamlNode& node) {
  Extent all{.bytes = node.text.size()};
  const auto add = [&](const YamlNode& child) {
    const Extent part = extent_of(child);
    all.nodes += part.nodes;
    all.bytes += part.bytes;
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
  TreeBuilder(const Source& source, YamlTree& tree, Severity typos)
      : source_(source), tree_(tree), diagnostics_(tree.diagnostics), typos_(typos) {}

  // Closes all open collections.
  void finish() {
    ended_ = true;
    while (!open_.empty()) close();
  }

  void OnDocumentStart(const YAML::Mark& mark) override {
    // yaml-cpp starts empty documents forever at a token that it cannot use, such as a comma.
    if (std::exchange(document_offset_, mark.pos) == mark.pos) {
      report_syntax(place(mark), "YAML syntax error", "unexpected token; quote the value");
      throw Stop{};
    }
    anchors_.clear();
    if (tree_.syntax_error || !std::exchange(document_seen_, true)) return;
    tree_.syntax_error =
        error_at(place(mark), "second document ('---')", "the file must have only one");
  }
  void OnDocumentEnd() override {}

  void OnNull(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    YamlNode null = node(YamlNode::Kind::null, mark);
    null.is_blank = !lacks_colon(null) && !spells_null(mark);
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
    count_copy(extent, place(mark));
    add(found->second);
  }

  void OnScalar(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                const std::string& value) override {
    if (tag != string_tag) check_tag(mark, tag);
    YamlNode scalar = node(YamlNode::Kind::scalar, mark);
    // yaml-cpp tags a quoted or block scalar "!", and a plain one "?".
    scalar.quoted = tag == "!" || tag == string_tag;
    scalar.text = restore_scalar(value, tag == "!" && has_double_quotes(mark));
    if (tag == "!") check_quotes(mark);
    if (!scalar.quoted) check_lookalikes(scalar);
    check_for_pyyaml(mark, scalar);
    if (value.contains('\0')) {
      report(scalar.at, "NUL character", "not allowed in a string");
      scalar.text.clear();
    }
    if (anchor != YAML::NullAnchor) anchors_[anchor] = scalar;
    add(std::move(scalar));
  }

  void OnSequenceStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                       YAML::EmitterStyle::value style) override {
    check_tag(mark, tag);
    open(node(YamlNode::Kind::sequence, mark), anchor);
    open_.back().is_block = style == YAML::EmitterStyle::Block;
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
    bool is_block{false};          // The collection is written without brackets.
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
    // The tag is not quoted, because it is often a password that begins with '!'.
    report(place(mark), "tag",
           "tags are not supported; remove it, or quote a value that begins with '!'");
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
  bool lacks_colon(const YamlNode& value) {
    if (open_.empty()) return false;
    const Open& parent = open_.back();
    if (!parent.is_block || !parent.key_read || parent.key_rejected ||
        parent.key_at.line != value.at.line || parent.key_at.column != value.at.column)
      return false;
    report_syntax(value.at, "line without ':'",
                  "write it as 'key: value', with a space after the colon");
    diagnostics_.back().severity = typos_;
    return true;
  }

  // The mark of a null that is not spelled out is at the next token, which can be a key.
  [[nodiscard]] bool spells_null(const YAML::Mark& mark) const {
    const std::string_view text = source_.text();
    const std::string_view rest =
        text.substr(std::min(text.size(), static_cast<std::size_t>(mark.pos)), 5);
    const std::string_view word = rest.substr(0, rest.find_first_of(" \t\n,]}"));
    return word == "~" || word == "null" || word == "Null" || word == "NULL";
  }

  void check_lookalikes(const YamlNode& plain) {
    const std::string lookalike = describe_lookalike_around(plain.text);
    if (lookalike.empty()) return;
    report(plain.at, lookalike, "retype it or, if it is meant, put the text in straight quotes");
    diagnostics_.back().severity = typos_;
  }

  // cloud-init's parser refuses these forms, although YAML 1.2 allows them.
  void check_for_pyyaml(const YAML::Mark& mark, const YamlNode& scalar) {
    if (tree_.syntax_error) return;
    const std::string_view before = source_.text().substr(0, static_cast<std::size_t>(mark.pos));
    if (before.ends_with('\t')) {
      tree_.syntax_error = error_at(scalar.at, "tab before a value", "use a space");
    } else if (!scalar.quoted && scalar.text.contains('?') && !open_.empty() &&
               !open_.back().is_block) {
      tree_.syntax_error = error_at(scalar.at, "'?' in brackets", "quote the value");
    }
  }

  void count_copy(const Extent& extent, const Position& at) {
    aliased_.nodes += extent.nodes;
    aliased_.bytes += extent.bytes;
    if (aliased_.nodes <= aliased_max && aliased_.bytes <= aliased_bytes_max) return;
    report(
        at, "alias (*)",
        aliased_.nodes > aliased_max
            ? fmt::format("aliases expand to more than {} values in total", aliased_max)
            : fmt::format("aliases expand to more than {} MiB in total", aliased_bytes_max >> 20));
    throw Stop{};
  }

  // yaml-cpp accepts a string without a closing quote, and reports a lone ! tag as quotes.
  void check_quotes(const YAML::Mark& mark) {
    const std::string_view rest = source_.text().substr(
        std::min(source_.text().size(), static_cast<std::size_t>(std::max(0, mark.pos))));
    const char quote = rest.empty() ? '\0' : rest[0];
    if (quote == '!') report(place(mark), "tag '!'", "quote a value that begins with '!'");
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
    const YAML::anchor_t anchor = last.anchor;
    open_.pop_back();
    if (anchor != YAML::NullAnchor && !ended_) {
      // Each anchor around this one keeps another copy.
      if (std::ranges::any_of(open_, &Open::anchor)) count_copy(extent_of(done), done.at);
      anchors_[anchor] = done;
    }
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
      if (child.kind != YamlNode::Kind::null) tree_.root.children.push_back(std::move(child));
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
  const Severity typos_;
  std::vector<Open> open_{};
  bool document_seen_{false};
  std::optional<int> document_offset_{};
  std::map<YAML::anchor_t, YamlNode> anchors_{};  // Only complete nodes.
  Extent aliased_{.nodes = 0};                    // What the copies of anchored nodes have added.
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

// Converts yaml-cpp's error, which names neither the character at fault nor a remedy.
Diagnostic syntax_error(const Source& source, Position at, const YAML::Exception& error) {
  const std::string_view text = source.text();
  if (!error.mark.is_null()) {
    const std::size_t place = std::min(text.size(), static_cast<std::size_t>(error.mark.pos));
    const std::size_t begin = text.substr(0, place).rfind('\n') + 1;
    const std::string_view line = text.substr(begin, text.find('\n', begin) - begin);
    const std::size_t indent = std::min(line.find_first_not_of(" \t"), line.size());
    if (line.substr(0, indent).contains('\t'))
      return error_at(std::move(at), "tab in indentation", "indent with spaces");
    // A key without a true space after its colon runs on into the next line.
    const std::size_t previous = begin < 2 ? 0 : text.rfind('\n', begin - 2) + 1;
    std::string hidden =
        describe_lookalike_in(text.substr(previous, begin + line.size() - previous));
    if (!hidden.empty())
      return error_at(std::move(at), std::move(hidden), "retype this line and the one before");
  }
  // The rest of a message can quote a secret, such as the name of an alias.
  std::string advice = error.msg.substr(0, error.msg.find(": ")) +
                       "; check the indentation, brackets and quotes before this point";
  if (error.msg != YAML::ErrorMsg::END_OF_MAP && error.msg != YAML::ErrorMsg::END_OF_SEQ) {
    advice +=
        ". Quote a value that has ': ' or begins with one of * & ! % @ ` | > [ {, and in "
        "brackets one with any of , [ ] { }";
  }
  return error_at(std::move(at), "YAML syntax error", std::move(advice));
}

// `text` is that of the source, or has its offsets. Sets `is_refused` if yaml-cpp refuses it.
YamlTree scan(const Source& source, std::string text, Severity typos, bool& is_refused) {
  is_refused = false;
  YamlTree tree;
  TreeBuilder builder(source, tree, typos);
  try {
    std::istringstream stream{hide_from_scanner(std::move(text))};
    YAML::Parser parser(stream);
    while (parser.HandleNextDocument(builder)) {
    }
  } catch (const Stop&) {
    // The builder has reported the error.
  } catch (const YAML::Exception& error) {
    is_refused = true;
    tree.diagnostics.push_back(syntax_error(source, builder.place(error.mark), error));
    if (!tree.syntax_error) tree.syntax_error = tree.diagnostics.back();
  }
  builder.finish();
  return tree;
}

}  // namespace

const YamlNode* YamlNode::find(std::string_view key) const {
  const auto entry = std::ranges::find(entries, key, &YamlEntry::key);
  return entry == entries.end() ? nullptr : &entry->value;
}

YamlTree parse_yaml_documents(std::string_view text, std::string file_name, Severity typos) {
  const Source source(text, std::move(file_name));
  YamlTree tree;
  if (auto defect = source.defect() ? source.defect() : unprintable(source)) {
    tree.diagnostics.push_back(*defect);
    tree.syntax_error = std::move(defect);
  } else {
    bool is_refused = false;
    std::string scanned(source.text());
    tree = scan(source, scanned, typos, is_refused);
    for (const bool after_spaces : {false, true}) {
      const std::string changed = is_refused ? without_idle_tabs(scanned, after_spaces) : scanned;
      if (std::exchange(scanned, changed) == changed) continue;
      std::optional<Diagnostic> for_others = std::move(tree.syntax_error);
      tree = scan(source, scanned, typos, is_refused);
      tree.syntax_error = std::move(for_others);  // cloud-init's parser refuses such tabs too.
    }
  }
  if (const std::size_t tab = source.text().find("\n\t"); tab != text.npos && !tree.syntax_error)
    tree.syntax_error = error_at(source.at(tab + 1), "tab in indentation", "indent with spaces");
  tree.root.at = source.whole_file();
  sort_and_truncate(tree.diagnostics);
  return tree;
}

YamlTree parse_yaml_tree(std::string_view text, std::string file_name, Severity typos) {
  YamlTree tree = parse_yaml_documents(text, std::move(file_name), typos);
  std::vector<YamlNode> documents = std::exchange(tree.root.children, {});
  if (documents.size() > 1) {
    tree.diagnostics.push_back(
        error_at(documents[1].at, "second document ('---')", "the file must have only one"));
  }
  if (!documents.empty()) tree.root = std::move(documents.front());
  return tree;
}

}  // namespace cierzo::manifests
