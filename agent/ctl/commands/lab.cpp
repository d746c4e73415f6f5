// agentctl lab cards and lab reimage: the logins of a lab, and new disks for its seats.
#include <map>

#include "agent/ctl/confirm.hpp"
#include "agent/ctl/output/cards.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/wait.hpp"
#include "agent/login/urls.hpp"
#include "manifests/join.hpp"
#include "manifests/text_file.hpp"

namespace cierzo::ctl {
namespace {

struct CardsOptions {
  std::string name, format, file, url;
  std::vector<std::string> seats;
};

int run_lab_cards(Context& context, const CardsOptions& options) {
  if (manifests::has_ending(options.file, ".pdf")) {
    throw Refusal{exit_failed, "cards are written as HTML or CSV, not as PDF",
                  "use --out cards.html, and print that file from a browser"};
  }
  auto view = api_get<api::SeatsView>(context, resource_path(options.name) + "/seats");
  for (const std::string& seat : options.seats) {
    if (std::ranges::count(view.seats(), seat, &api::SeatRow::user) > 0) continue;
    throw Refusal{exit_not_found, options.name + " has no seat " + seat,
                  "its seats are: " + manifests::join(view.seats(), ", ", &api::SeatRow::user)};
  }
  erase_rows(*view.mutable_seats(), [&](const api::SeatRow& row) {
    return !options.seats.empty() && std::ranges::count(options.seats, row.user()) == 0;
  });
  if (!options.url.empty()) view.set_url(login::seat_url(options.url));
  const bool csv = options.format.empty() ? manifests::has_ending(options.file, ".csv")
                                          : options.format == "csv";
  const std::string text = csv ? cards_csv(view) : cards_html(view);
  if (options.file.empty()) {
    return print_answer(context, view, text);
  }
  write_private(options.file, text);
  context.err << "wrote " << counted(static_cast<std::size_t>(view.seats_size()), "card") << " to "
              << options.file << "\n";
  return exit_done;
}

std::vector<Option> declare_lab_cards(CardsOptions& options) {
  return {resource_argument(options.name, "Lab name").require(),
          Option("SEAT", &options.seats, "Only these seats (default: all)"),
          Option("--format FORMAT", &options.format,
                 "html or csv (default: html, or csv if FILE ends with .csv)")
              .accept({"html", "csv"}),
          Option("--url URL", &options.url,
                 "Address at which students reach the web console (default: the leader's)")
              .accept_url(),
          Option("--out FILE", &options.file, "Write to this file, with mode 0600")};
}

struct ReimageOptions : ResourceOptions {
  std::vector<std::string> seats;
  bool dry_run = false, yes = false;
};

// Returns the instances of the seats that the status lists, by name.
std::map<std::string, api::InstanceRow> rows_of_seats(const api::StatusView& status,
                                                      const ReimageOptions& options) {
  std::map<std::string, api::InstanceRow> rows;
  for (const api::ResourceRow& resource : status.resources()) {
    if (resource.name() != options.name || resource.ensure() != api::DesiredState::running)
      continue;
    for (const api::InstanceRow& row : resource.instances()) {
      if (std::ranges::count(options.seats, row.seat()) > 0) rows.emplace(row.name(), row);
    }
  }
  return rows;
}

// Waits until each VM of `before` has been replaced and runs. The other seats do not matter.
void await_reimage(Context& context, const ReimageOptions& options,
                   std::map<std::string, api::InstanceRow> before) {
  std::map<std::string, std::string> shown;
  Waiting waiting(context, options.timeout);
  do {
    const auto answer = waiting.ask<api::StatusView>("GET", "/v1/status");
    const auto* status = std::get_if<api::StatusView>(&answer);
    waiting.report_problem(status ? status->no_leader() : std::get<Refusal>(answer).message);
    if (!status || status->local_view()) continue;
    const auto rows = rows_of_seats(*status, options);
    for (const auto& entry : before) {
      if (rows.contains(entry.first)) continue;
      throw Refusal{exit_failed, entry.first + " was stopped or removed before it ran on new disks",
                    "see: agentctl status " + options.name};
    }
    for (const auto& [name, row] : rows) {
      const auto old = before.find(name);
      if (old == before.end()) continue;
      const bool is_old =
          !row.incarnation().empty() && row.incarnation() == old->second.incarnation();
      const bool runs = row.state() == api::InstanceState::running;
      const bool is_stuck = row.state() == api::InstanceState::failed || row.host().empty();
      const bool is_busy = row.reason_code() == "action_in_progress" && row.host().empty();
      const std::string state =
          is_busy ? "replacing its disks"
                  : (is_old ? "stopping" : api::word(row.state())) +
                        (is_stuck && !row.reason().empty() ? ": " + row.reason() : "");
      if (std::exchange(shown[name], state) != state) waiting.print_line(name + ": " + state);
      if (runs && !is_old) before.erase(old);
    }
    if (before.empty()) return;
  } while (waiting.again());
  throw Refusal{exit_timed_out, "timed out; the change is stored and continues",
                "see: agentctl describe " + before.begin()->first};
}

int run_lab_reimage(Context& context, const ReimageOptions& options) {
  const std::string seats = manifests::join(options.seats, " ", quote_argument);
  const std::string path = resource_path(options.name) + "/reimage";
  api::ReimageRequest request;
  api::append(*request.mutable_seats(), options.seats);
  if (options.dry_run || !options.yes) {
    request.set_dry_run(true);
    const auto preview = api_post(context, path, request);
    if (options.dry_run) return print_dry_run(context, preview, show_changes(preview));
    confirm_by_harm(context, Harm::data_loss, show_changes(preview),
                    "Restart " + seats + " on new disks?");
    request.clear_dry_run();
  }
  auto before = rows_of_seats(api_get<api::StatusView>(context, "/v1/status"), options);
  const auto answer = api_post(context, path, request);
  context.messages() << show_changes(answer) << std::flush;
  if (before.empty())
    context.messages() << "stored; the seats run on new disks once the lab is started\n";
  if (!options.no_wait && !before.empty()) await_reimage(context, options, std::move(before));
  return print_answer(context, answer, "");
}

std::vector<Option> declare_lab_reimage(ReimageOptions& options) {
  return {resource_argument(options.name, "Lab name").require(),
          Option("SEAT", &options.seats, "User name of the seat").require(),
          dry_run_option(options.dry_run),
          yes_option(options.yes),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration lab_group({.name = "lab", .summary = "Hand out and reimage the seats of a lab"});

const Registration lab_cards_subcommand(
    {.name = "lab cards",
     .summary = "Print the address, user and password of each seat",
     .description = R"(
Writes cards to print and cut out, or CSV with one row for each VM.
)",
     .examples = {"agentctl lab cards --out cards.html linux101",
                  "agentctl lab cards --format csv linux101"}},
    declare_lab_cards, run_lab_cards);

const Registration lab_reimage_subcommand(
    {.name = "lab reimage",
     .summary = "Give seats new disks, and keep their logins",
     .description = R"(
Restarts the VMs of the seats on new disks. The old disks are retained, and
`agentctl disk restore` brings them back. Needs confirmation.
)",
     .examples = {"agentctl lab reimage --yes linux101 student7"}},
    declare_lab_reimage, run_lab_reimage);

}  // namespace
}  // namespace cierzo::ctl
