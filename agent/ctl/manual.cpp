// agentctl(1) from the table of its verbs.
#include "agent/ctl/command_table.hpp"

namespace cierzo::ctl {
namespace {

// For man(7): a backslash, a dash that is to be copied, and a line that would be a command.
std::string plain(const std::string& text) {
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

std::string bold(const std::string& text) { return "\\fB" + plain(text) + "\\fR"; }
std::string italic(const std::string& text) { return "\\fI" + plain(text) + "\\fR"; }

// .TP: a term, and what it means behind it.
std::string item(const std::string& term, const std::string& meaning) {
  return ".TP\n" + term + "\n" + plain(meaning) + "\n";
}

std::string meaning_of(const OptionHelp& option) {
  std::string text = option.help;
  if (!option.fallback.empty()) text += "; as it stands: " + option.fallback;
  return text;
}

std::string options_of(const SubcommandHelp& verb) {
  std::string out;
  for (const OptionHelp& option : verb.options) {
    std::string term;
    for (const std::string& name : option.names) {
      if (name == "--help" || name == "-h") continue;
      term += (term.empty() ? "" : ", ") + bold(name);
    }
    if (option.names.empty()) term = italic(option.value);
    if (term.empty()) continue;
    if (!option.names.empty() && !option.value.empty()) term += " " + italic(option.value);
    out += item(term, meaning_of(option));
  }
  return out;
}

std::string synopsis(const std::string& words, const SubcommandHelp& verb) {
  std::string out = bold(words);
  bool has_options = false;
  for (const OptionHelp& option : verb.options) {
    has_options = has_options || (!option.names.empty() && option.names.back() != "--help");
  }
  if (has_options) out += " [" + italic("OPTION") + "]...";
  for (const OptionHelp& option : verb.options) {
    if (!option.names.empty()) continue;
    const std::string value = italic(option.value) + (option.repeated ? "..." : "");
    out += option.required ? " " + value : " [" + value + "]";
  }
  return out;
}

// A verb, and those below it: "host add".
std::string verbs_of(const std::string& before, const SubcommandHelp& table) {
  std::string out;
  for (const SubcommandHelp& verb : table.verbs) {
    const std::string words = before + " " + verb.name;
    if (verb.verbs.empty()) {
      out += ".SS " + synopsis(words, verb) + "\n" + plain(verb.help) + ".\n" + options_of(verb);
    }
    out += verbs_of(words, verb);
  }
  return out;
}

}  // namespace

std::string manual_page(const SubcommandHelp& table, const std::string& version) {
  return ".TH AGENTCTL 1 \"\" \"Cierzo " + version + "\" \"Cierzo\"\n" +
         ".SH NAME\nagentctl \\- control a Cierzo site through the agent of this host\n" +
         ".SH SYNOPSIS\n.B agentctl\n[\\fIOPTION\\fR]... \\fIVERB\\fR [\\fIARGUMENT\\fR]...\n" +
         ".SH OPTIONS\nThese stand before the verb or behind it.\n" + options_of(table) +
         ".SH VERBS\n" + verbs_of("agentctl", table) + ".SH NOTES\n.nf\n" + plain(table.footer) +
         "\n.fi\n.SH FILES\n" +
         item("\\fI/run/cierzo/agent.sock\\fR", "the agent's control socket") +
         ".SH SEE ALSO\n.BR agentd (8),\n.BR agentd.yaml (5),\n.BR cierzo\\-manifest (5)\n";
}

}  // namespace cierzo::ctl
