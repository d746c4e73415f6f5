#include "agent/ctl/manual.hpp"

namespace cierzo::ctl {
namespace {

// Escapes backslashes, dashes, and lines that man(7) would take for a request.
std::string escape_roff(std::string_view text) {
  std::string out;
  for (const char c : text) {
    const bool begins = out.empty() || out.back() == '\n';
    if (begins && (c == '.' || c == '\'')) out += "\\&";
    if (c == '\\') {
      out += "\\e";
    } else if (c == '-') {
      out += "\\-";
    } else {
      out += c;
    }
  }
  return out;
}

std::string bold(const std::string& text) { return "\\fB" + escape_roff(text) + "\\fR"; }
std::string italic(const std::string& text) { return "\\fI" + escape_roff(text) + "\\fR"; }

// Returns a tagged paragraph.
std::string item(const std::string& term, const std::string& meaning) {
  return ".TP\n" + term + "\n" + escape_roff(meaning) + "\n";
}

std::string option_items(const Subcommand& subcommand) {
  std::string out;
  for (const Option& option : subcommand.options) {
    std::string term = option.is_positional() ? italic(option.name) : bold(option.name);
    if (!option.is_positional() && !option.value_name.empty()) {
      term += " " + italic(option.value_name);
    }
    const std::string& fallback = option.default_text;
    out += item(term, option.help + prefixed("; as it stands: ", fallback));
  }
  return out;
}

std::string synopsis(const Subcommand& subcommand) {
  std::string options, arguments;
  for (const Option& option : subcommand.options) {
    if (option.is_positional()) {
      const std::string value = italic(option.name) + (option.is_repeated() ? "..." : "");
      arguments += option.required ? " " + value : " [" + value + "]";
    } else {
      options = " [" + italic("OPTION") + "]...";
    }
  }
  return bold("agentctl " + std::string(subcommand.info.name)) + options + arguments;
}

// Returns one subsection for each subcommand in a group and its nested groups.
std::string subsections(const Subcommand& group) {
  std::string out;
  for (const Subcommand& member : group.subcommands) {
    if (member.subcommands.empty()) {
      out += ".SS " + synopsis(member) + "\n" + escape_roff(member.info.help) + ".\n" +
             option_items(member);
    }
    out += subsections(member);
  }
  return out;
}

}  // namespace

std::string manual_page(const Subcommand& table, const std::string& version) {
  return ".TH AGENTCTL 1 \"\" \"Cierzo " + version + "\" \"Cierzo\"\n" +
         ".SH NAME\nagentctl \\- control a Cierzo cluster through the agent of this host\n" +
         ".SH SYNOPSIS\n.B agentctl\n[\\fIOPTION\\fR]... \\fIVERB\\fR [\\fIARGUMENT\\fR]...\n" +
         ".SH OPTIONS\nThese stand before the verb or behind it.\n" + option_items(table) +
         ".SH VERBS\n" + subsections(table) + ".SH NOTES\n.nf\n" + escape_roff(table.info.example) +
         "\n.fi\n.SH FILES\n" +
         item("\\fI/run/cierzo/agent.sock\\fR", "the agent's control socket") +
         ".SH SEE ALSO\n.BR agentd (8),\n.BR agentd.yaml (5),\n.BR cierzo\\-manifest (5)\n";
}

}  // namespace cierzo::ctl
