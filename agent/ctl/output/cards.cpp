#include "agent/ctl/output/cards.hpp"

#include <fmt/core.h>

#include "resources/common/csv.hpp"
#include "resources/lab/roster.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::string_view cards_page = R"(<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<title>{}</title>
<style>
body {{ font: 11pt sans-serif; margin: 0; }}
section {{ display: inline-block; vertical-align: top; box-sizing: border-box; width: 50%;
  padding: 6mm; border: 1px dashed #888; break-inside: avoid; }}
h2 {{ margin: 0 0 3mm; font-size: 14pt; }}
th {{ text-align: left; font-weight: normal; padding-right: 4mm; }}
td {{ font: bold 11pt monospace; overflow-wrap: anywhere; }}
p {{ margin: 3mm 0 0; color: #444; }}
</style>
{}
</html>
)";

std::string html_escaped(const std::string& text) {
  std::string out;
  for (const char c : text) {
    out += c == '<' ? "&lt;" : c == '>' ? "&gt;" : c == '&' ? "&amp;" : std::string(1, c);
  }
  return out;
}

std::string card(const api::SeatsView& view, const api::SeatRow& seat) {
  std::string rows;
  const auto add = [&rows](const std::string& label, const std::string& value) {
    rows += "<tr><th>" + html_escaped(label) + "<td>" + html_escaped(value) + "\n";
  };
  add("User", account_of(seat.user()));
  add("Password", seat.password());
  for (const api::SeatVm& vm : seat.vms()) {
    add(seat.vms_size() == 1 ? "Log in" : vm.role(),
        "ssh " + account_of(seat.user()) + "@" + vm.address());
  }
  if (!view.url().empty()) add("Browser", view.url());
  const std::string until = view.expiry_text().empty() ? "" : ", until " + view.expiry_text();
  return fmt::format("<section>\n<h2>{}</h2>\n<table>\n{}</table>\n<p>{}</p>\n</section>",
                     html_escaped(seat.full_name().empty() ? seat.user() : seat.full_name()), rows,
                     html_escaped(view.lab() + until));
}

}  // namespace

std::string cards_html(const api::SeatsView& view) {
  std::string cards;  // White space between two cards would wrap the second.
  for (const api::SeatRow& seat : view.seats()) cards += card(view, seat);
  return fmt::format(cards_page, html_escaped(view.lab()), cards);
}

std::string cards_csv(const api::SeatsView& view) {
  std::string out = "user,full_name,password,address,role,instance,url\n";
  for (const api::SeatRow& seat : view.seats()) {
    for (const api::SeatVm& vm : seat.vms()) {
      out += fmt::format("{},{},{},{},{},{},{}\n", account_of(seat.user()),
                         csv_field(seat.full_name()), seat.password(), vm.address(), vm.role(),
                         vm.instance(), csv_field(view.url()));
    }
  }
  return out;
}

}  // namespace cierzo::ctl
