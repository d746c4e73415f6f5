// The actions and the error recovery of the Puppet grammar. PuppetModel evaluates the text.
//
// If a required rule does not match, `need` throws a Stop. The innermost `recovering` rule catches
// it, reports it, and skips to the end of its attribute, body or statement.
#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <set>
#include <type_traits>
#include <utility>

#include "manifests/number.hpp"
#include "manifests/puppet/advice.hpp"
#include "manifests/puppet/grammar.hpp"
#include "manifests/puppet/model.hpp"
#include "manifests/scalar.hpp"
#include "manifests/utf8.hpp"

namespace cierzo::manifests {

namespace grammar {

namespace {

// --- errors ---

constexpr std::size_t nowhere = std::string::npos;

// A syntax error, thrown to the enclosing `recovering` rule.
struct Stop {
  std::size_t offset;
  std::string what;
  std::string expected;
  std::size_t resume = nowhere;  // Where parsing resumes, if not at `offset`.
  bool last = false;             // The rest is not Puppet, so parsing ends.
};

// The state that all rules share.
struct Reader {
  const Source& source;
  PuppetModel& model;
  std::string brackets{};           // The brackets that are currently open.
  std::size_t resource_at{0};       // Start of the current resource.
  std::size_t string_at = nowhere;  // Start of the last multi-line string.
  std::size_t string_end{0};        // The first byte after that string.
  std::set<std::size_t> error_offsets{};
  bool aborted{false};  // Parsing has ended early, and nothing more is reported.

  [[nodiscard]] std::size_t offset(const char* place) const {
    return static_cast<std::size_t>(place - source.text().data());
  }
  [[nodiscard]] std::string_view rest(std::size_t offset) const {
    return source.text().substr(offset);
  }

  void report(const Stop& stop) {
    // Only the first error at each offset is reported.
    if (aborted || !error_offsets.insert(stop.offset).second) return;
    model.report(error_at(source.at(stop.offset), stop.what, stop.expected));
    aborted = stop.last || model.too_many_errors() || rest(stop.offset).substr(0, 2) == "/*";
  }

  // A syntax error directly after a multi-line string probably means that the string's first line
  // lacks a quote, so this reports the string instead. It does so only once, because parsing
  // resumes at that line and can reach this offset again.
  void report_runaway_string(std::size_t offset) {
    if (string_at == nowhere || offset < string_end) return;
    const std::string_view between = source.text().substr(string_end, offset - string_end);
    if (between.find_first_not_of(" \t\r\n") != std::string_view::npos) return;
    const std::size_t begin = std::exchange(string_at, nowhere);
    throw Stop{
        begin, "unterminated string",
        fmt::format("the closing quote ({}) is probably missing; the string continues to line {}",
                    source.text()[begin], source.at(string_end).line),
        source.text().find('\n', begin)};
  }

  void remember_string(std::size_t begin, std::size_t size) {
    if (!source.text().substr(begin, size).contains('\n')) return;
    string_at = begin;
    string_end = begin + size;
  }
};

template <typename Rule>
struct Control : normal<Rule> {
  template <typename ParseInput>
  [[noreturn]] static void raise(const ParseInput& in, Reader& reader) {
    const std::size_t offset = reader.offset(in.current());
    const std::string_view rest = reader.rest(offset);
    reader.report_runaway_string(offset);
    std::string what = "unexpected " + token_shown(rest);
    if (reader.model.in_secret()) what = "unexpected text";
    if constexpr (requires { Rule::what; }) what = Rule::what;
    std::string expected = Rule::expected;
    if constexpr (requires { Rule::advice; }) {
      if (const std::string_view better = Rule::advice(rest); !better.empty()) expected = better;
    }
    if constexpr (std::is_same_v<Rule, resource_close>) {
      expected +=
          " that starts on line " + std::to_string(reader.source.at(reader.resource_at).line);
    }
    const bool is_yaml = std::is_same_v<Rule, resource_open> && rest.substr(0, 1) == ":";
    throw Stop{offset, std::move(what), std::move(expected), nowhere, is_yaml};
  }
};

// --- error recovery ---

// One token to skip. Brackets and commas inside strings and comments do not count.
struct skipped : sor<plus<space>, line_comment, slash_comment, block_comment, seq<one<'\\'>, any>,
                     single_closed, double_closed, plus<identifier_other>, any> {};
struct at_attribute : at<attribute_name, gap, arrow> {};
struct at_statement : seq<at<sor<alpha, one<'$', '@', ':'>>>,
                          not_at<string<'e', 'l', 's'>, sor<one<'e'>, string<'i', 'f'>>>> {};
struct at_next_resource : at<next_resource> {};
struct at_next_statement : at<gap, at_statement> {};
struct at_continuation : at<gap, sor<seq<string<'e', 'l', 's'>, sor<one<'e'>, string<'i', 'f'>>>,
                                     string<'-', '>'>, string<'~', '>'>>> {};

template <typename Rule, typename Input>
bool matches(Input& in, Reader& reader) {
  return Control<Rule>::template match<apply_mode::nothing, rewind_mode::required, nothing,
                                       Control>(in, reader);
}

// Tracks the open brackets during error recovery. It counts them by kind, because a search at every
// token would take quadratic time.
class Brackets {
 public:
  explicit Brackets(std::string_view open) {
    for (const char c : open) take(c);
  }

  [[nodiscard]] bool none() const { return open_.empty(); }
  [[nodiscard]] bool in_braces() const { return count_[index('{')] > 0; }

  // Consumes one character. Returns false for a closing bracket without an opening one. A closing
  // bracket also closes all unclosed brackets inside its pair.
  bool take(char c) {
    constexpr std::string_view opening = "[{(";
    constexpr std::string_view closing = "]})";
    if (opening.contains(c)) {
      open_ += c;
      ++count_[index(c)];
    }
    const std::size_t kind = closing.find(c);
    if (kind == std::string_view::npos) return true;
    if (count_[kind] == 0) return false;
    for (bool found = false; !found; open_.pop_back()) {
      --count_[index(open_.back())];
      found = index(open_.back()) == kind;
    }
    return true;
  }

 private:
  static std::size_t index(char opening) { return opening == '[' ? 0 : opening == '{' ? 1 : 2; }

  std::string open_{};
  std::array<std::size_t, 3> count_{};
};

// Skips to, but not past, the end of an attribute (',', ';', '}' or the next name) or of a body
// (';' or '}').
template <Part part, typename Input>
void skip_inside_resource(Input& in, Reader& reader, Brackets open) {
  while (!in.empty()) {
    const char next = in.peek_char();
    if (open.none() && (next == ';' || next == '}')) return;
    if (part == Part::attribute && open.none() && next == ',') return;
    // `name =>` is valid inside a hash. Inside an array it shows that a ']' is missing.
    if (part == Part::attribute && !open.in_braces() && matches<at_attribute>(in, reader)) return;
    if (!open.take(next) && next == '}') return;
    (void)matches<skipped>(in, reader);
  }
}

// Skips at least one token, and stops after a block or at a line that starts a statement.
template <typename Input>
void skip_statement(Input& in, Reader& reader, Brackets open) {
  while (!in.empty()) {
    const char next = in.peek_char();
    const char* const token = in.current();
    (void)open.take(next);
    (void)matches<skipped>(in, reader);
    if (next == '}' && !open.in_braces() && !matches<at_continuation>(in, reader)) {
      // f('x', {}) continues. In [1, 2 { ... } followed by a statement, a bracket is missing.
      if (open.none() || matches<at_next_statement>(in, reader)) return;
    }
    if (next == ';' && open.none()) return;
    const bool new_line =
        std::string_view(token, static_cast<std::size_t>(in.current() - token)).find('\n') !=
        std::string_view::npos;
    const bool blank_token =
        next == '#' || next == '\n' || next == ' ' || next == '\r' || next == '\t';
    if (new_line && blank_token && open.none() && matches<at_statement>(in, reader)) return;
  }
}

}  // namespace

// The grammar declares this template, so it cannot be in the unnamed namespace.
template <typename Rule, Part part>
struct recovering {
  using rule_t = recovering;
  using subs_t = type_list<Rule>;

  template <apply_mode A, rewind_mode, template <typename...> class Action,
            template <typename...> class Control, typename Input>
  [[nodiscard]] static bool match(Input& in, Reader& reader) {
    const PuppetModel::Mark mark = reader.model.mark();
    const std::size_t brackets = reader.brackets.size();
    try {
      try {
        auto start = in.template mark<rewind_mode::required>();  // Rewinds on a Stop.
        return start(
            Control<Rule>::template match<A, rewind_mode::active, Action, Control>(in, reader));
      } catch (const Stop& stop) {
        reader.report(stop);
        const std::size_t start_at = reader.offset(in.current());
        const bool later = stop.resume != nowhere && stop.resume > start_at;
        // The error can be before this part. Moving back to it would cause an endless loop.
        in.bump((later ? stop.resume : std::max(stop.offset, start_at)) - start_at);
        reader.model.drop_after(mark);
        const Brackets open(std::string_view(reader.brackets).substr(brackets));
        reader.brackets.resize(brackets);
        skip(in, reader, open, reader.offset(in.current()) > start_at);
      }
    } catch (const Stop& stop) {  // Skipping found an unterminated comment.
      reader.report(stop);
    }
    if (reader.aborted) in.bump(in.size());
    return true;
  }

 private:
  template <typename Input>
  static void skip(Input& in, Reader& reader, const Brackets& open, bool moved) {
    if constexpr (part == Part::statement) {
      reader.model.abandon_statement();
      if (moved && matches<at_next_resource>(in, reader)) return;
      skip_statement(in, reader, open);
    } else {
      if (part == Part::body) reader.model.abandon_body();
      skip_inside_resource<part>(in, reader, open);
    }
  }
};

namespace {

// --- actions ---

// Each action receives the matched text and its offset.

// Quotes the text for a message, unless it is a secret.
std::string quoted_text(std::string_view text, const Reader& reader) {
  return reader.model.in_secret() ? "this value" : "'" + std::string(text) + "'";
}

void check(const Scalar& scalar, std::string_view text, std::size_t offset, Reader& reader) {
  if (!scalar.error.empty()) {
    reader.model.report(
        error_at(reader.source.at(offset), quoted_text(text, reader), scalar.error));
  }
  const bool is_word = scalar.value.is_null() || scalar.value.get<std::string>();
  reader.model.push(
      Value{scalar.value.data, reader.source.at(offset), std::string(is_word ? "" : text)});
}

void on_slash_comment(std::string_view, std::size_t offset, Reader& reader) {
  reader.report({offset, "'//'", "write comments with # or /* */"});
}

void on_number(std::string_view text, std::size_t offset, Reader& reader) {
  check(read_puppet_number(text), text, offset, reader);
}

void on_word(std::string_view text, std::size_t offset, Reader& reader) {
  check(read_puppet_word(text), text, offset, reader);
}

void on_single_text(std::string_view text, std::size_t offset, Reader& reader) {
  std::string value;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const bool escape = text[i] == '\\' && i + 1 < text.size();
    // Other backslashes are literal.
    if (escape && (text[i + 1] == '\\' || text[i + 1] == '\'')) ++i;
    value += text[i];
  }
  reader.remember_string(offset - 1, text.size() + 2);
  reader.model.push(Value{std::move(value), reader.source.at(offset - 1)});
}

void on_double_closed(std::string_view text, std::size_t offset, Reader& reader) {
  reader.remember_string(offset, text.size());
  reader.model.push_text(offset);
}

void on_plain_text(std::string_view text, std::size_t, Reader& reader) {
  reader.model.append_text(text);
}

void on_escaped(std::string_view text, std::size_t offset, Reader& reader) {
  constexpr std::string_view letters = "nrts";
  constexpr std::string_view meanings = "\n\r\t ";
  const char letter = text[1];
  const std::size_t known = letters.find(letter);
  if (known != std::string_view::npos) {
    reader.model.append_text(meanings.substr(known, 1));
  } else if (letter == '\\' || letter == '$' || letter == '"' || letter == '\'') {
    reader.model.append_text(text.substr(1));
  } else if (text.back() != '\n') {  // An escaped newline joins two lines.
    reader.model.append_text(text);
    const std::string why =
        letter == 'u' ? "expected four hexadecimal digits, or {digits}"
                      : "unknown escape sequence, kept literally; write \\\\ for a backslash";
    const std::string_view shown_letter =
        static_cast<unsigned char>(letter) < 0x80 ? text : text.substr(0, 1);
    reader.model.report(
        warning(reader.source.at(offset), "'" + std::string(shown_letter) + "'", why));
  }
}

void on_code_point(std::string_view text, std::size_t offset, Reader& reader) {
  std::string_view digits = text.substr(2);
  if (digits.front() == '{') digits = digits.substr(1, digits.size() - 2);
  std::string character;
  const std::optional<std::int64_t> code_point = parse_integer(digits, 16, false);
  if (!append_utf8(character, static_cast<unsigned long>(code_point.value_or(0)))) {
    reader.model.report(error_at(reader.source.at(offset), "'" + std::string(text) + "'",
                                 "invalid Unicode code point"));
  }
  reader.model.append_text(character);
}

void on_text_variable(std::string_view text, std::size_t offset, Reader& reader) {
  const std::size_t first = text.find_first_not_of("${ \t\r\n\v\f");
  const std::size_t end = text.find_first_of("} \t\r\n\v\f", first);
  reader.model.append_variable(text.substr(first, end - first), offset);
}

void on_braced_expression(std::string_view text, std::size_t offset, Reader& reader) {
  reader.model.report(error_at(reader.source.at(offset), quoted_text(text.substr(0, 40), reader),
                               "expected a variable name in ${}; expressions are not supported"));
}

void on_variable(std::string_view text, std::size_t offset, Reader& reader) {
  reader.model.push_variable(text.substr(1), offset);
}

void on_collection_open(std::string_view text, std::size_t offset, Reader& reader) {
  if (!reader.model.open_collection(offset)) {
    throw Stop{offset, "nested too deeply", fmt::format("at most {} levels", value_nesting_max)};
  }
  reader.brackets += text;
}

void on_array_close(std::string_view, std::size_t, Reader& reader) {
  reader.brackets.pop_back();
  reader.model.close_array();
}

void on_hash_close(std::string_view, std::size_t, Reader& reader) {
  reader.brackets.pop_back();
  reader.model.close_hash();
}

void on_type(std::string_view text, std::size_t offset, Reader& reader) {
  const std::string_view name = text.substr(0, 2) == "::" ? text.substr(2) : text;
  const std::string what = "'" + std::string(text) + "'";
  // Function names are not reserved. Such a name is a type if '{' follows it.
  std::string_view following = reader.rest(offset + text.size());
  following.remove_prefix(std::min(following.find_first_not_of(" \t\r\n"), following.size()));
  const bool is_type = is_type_name(name) && following.substr(0, 1) == "{";
  if (const std::string_view advice = keyword_advice(name); !is_type && !advice.empty()) {
    throw Stop{offset, what, std::string(advice)};
  }
  if (!is_type_name(name)) throw Stop{offset, what, "invalid type name"};
  if (name.size() > name_max) {
    throw Stop{offset, "type name is too long",
               fmt::format("at most {} bytes, got {}", name_max, name.size())};
  }
  reader.model.begin_resource(name, offset);
}

void on_defaults_type(std::string_view text, std::size_t, Reader& reader) {
  reader.model.begin_defaults(text);
}

void on_resource_open(std::string_view text, std::size_t offset, Reader& reader) {
  reader.resource_at = offset;
  reader.brackets += text;
}
void on_resource_close(std::string_view, std::size_t, Reader& reader) {
  reader.brackets.pop_back();
}

void on_attribute_name(std::string_view text, std::size_t offset, Reader& reader) {
  reader.model.begin_attribute(text, offset);
}

void on_assigned_name(std::string_view text, std::size_t offset, Reader& reader) {
  reader.model.begin_assignment(text, offset - 1);
}

template <void (*act)(std::string_view, std::size_t, Reader&)>
struct WithText {
  template <typename ActionInput>
  static void apply(const ActionInput& in, Reader& reader) {
    act(in.string_view(), reader.offset(in.begin()), reader);
  }
};

// An action that does not need the matched text.
template <void (PuppetModel::*act)()>
struct WithoutText {
  static void apply0(Reader& reader) { (reader.model.*act)(); }
};

// clang-format off
template <typename Rule> struct Action : nothing<Rule> {};
template <> struct Action<slash_comment> : WithText<on_slash_comment> {};
template <> struct Action<number> : WithText<on_number> {};
template <> struct Action<word> : WithText<on_word> {};
template <> struct Action<variable> : WithText<on_variable> {};
template <> struct Action<single_text> : WithText<on_single_text> {};
template <> struct Action<double_begin> : WithoutText<&PuppetModel::begin_text> {};
template <> struct Action<double_closed> : WithText<on_double_closed> {};
template <> struct Action<plain_text> : WithText<on_plain_text> {};
template <> struct Action<lone_dollar> : WithText<on_plain_text> {};
template <> struct Action<escaped> : WithText<on_escaped> {};
template <> struct Action<escaped_unicode> : WithText<on_code_point> {};
template <> struct Action<escaped_code_point> : WithText<on_code_point> {};
template <> struct Action<braced_variable> : WithText<on_text_variable> {};
template <> struct Action<bare_variable> : WithText<on_text_variable> {};
template <> struct Action<braced_expression> : WithText<on_braced_expression> {};
template <> struct Action<array_open> : WithText<on_collection_open> {};
template <> struct Action<array_close> : WithText<on_array_close> {};
template <> struct Action<hash_open> : WithText<on_collection_open> {};
template <> struct Action<hash_close> : WithText<on_hash_close> {};
template <> struct Action<resource_type> : WithText<on_type> {};
template <> struct Action<defaults_type> : WithText<on_defaults_type> {};
template <> struct Action<resource_open> : WithText<on_resource_open> {};
template <> struct Action<resource_close> : WithText<on_resource_close> {};
template <> struct Action<attribute_name> : WithText<on_attribute_name> {};
template <> struct Action<assigned_name> : WithText<on_assigned_name> {};
template <> struct Action<default_title> : WithoutText<&PuppetModel::title_is_default> {};
template <> struct Action<plain_title> : WithoutText<&PuppetModel::end_title> {};
template <> struct Action<attribute> : WithoutText<&PuppetModel::end_attribute> {};
template <> struct Action<body> : WithoutText<&PuppetModel::end_body> {};
template <> struct Action<resource> : WithoutText<&PuppetModel::end_resource> {};
template <> struct Action<defaults> : WithoutText<&PuppetModel::end_defaults> {};
template <> struct Action<assignment> : WithoutText<&PuppetModel::end_assignment> {};
// clang-format on

Parsed read(const Source& source) {
  PuppetModel model(source);
  if (std::optional<Diagnostic> defect = source.defect()) {
    model.report(*std::move(defect));
    return model.finish();
  }
  Reader reader{source, model};
  const std::string_view text = source.text();
  memory_input<tracking_mode::lazy, eol::lf_crlf, std::string> in(text.data(),
                                                                  text.data() + text.size(), "");
  try {
    (void)tao::pegtl::parse<program, Action, Control>(in, reader);
  } catch (const Stop& stop) {  // An unterminated comment between statements.
    reader.report(stop);
  }
  return model.finish();
}

}  // namespace

}  // namespace grammar

Parsed parse_puppet(std::string_view text, std::string file_name) {
  return grammar::read(Source(text, std::move(file_name)));
}

}  // namespace cierzo::manifests
