// agentctl notify add|list|test|remove: manages the targets of notifications.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/output/table.hpp"
#include "agent/ctl/subcommand.hpp"
#include "monitor/notifications/target.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::size_t notify_file_bytes_max = 64 * 1024;

struct NotifyOptions {
  std::string name, url, url_file, user, password_file, ca_file, from;
  std::vector<std::string> to;
  std::uint64_t after = notify::after_default / std::chrono::seconds(1);
  bool no_tls = false;
};

std::string notify_path(const NotifyOptions& options) {
  return "/v1/notifications/" + encode_path_segment(options.name);
}

// The agent begins each error with the name of a field of the request.
void name_notify_options(Refusal& refusal) {
  const std::pair<std::string_view, const char*> options[] = {
      {"to:", "--mail-to:"},         {"from:", "--mail-from:"},
      {"user:", "--user:"},          {"password:", "--password-file:"},
      {"ca:", "--ca-file:"},         {"no_tls:", "--no-tls:"},
      {"after_seconds:", "--after:"}};
  for (std::string& error : refusal.details) {
    for (const auto& [field, option] : options) {
      if (error.starts_with(field)) error = option + error.substr(field.size());
    }
  }
}

int run_notify_add(Context& context, const NotifyOptions& options) {
  if (options.url.empty() == options.url_file.empty()) {
    throw Refusal{exit_usage, "give either a URL or --url-file", "see: agentctl notify add --help"};
  }
  const auto read = [&](const std::string& file) {
    if (file.empty()) return std::string();
    std::string text(trimmed(read_input(context, file, notify_file_bytes_max), "\r\n"));
    if (text.empty()) throw Refusal{exit_failed, file + " is empty"};
    return text;
  };
  api::NotifyTargetRequest request;
  request.set_name(options.name);
  request.set_url(options.url + read(options.url_file));
  request.set_user(options.user);
  request.set_password(read(options.password_file));
  request.set_ca(read(options.ca_file));
  request.set_no_tls(options.no_tls);
  request.set_from(options.from);
  api::append(*request.mutable_to(), options.to);
  request.set_after_seconds(
      static_cast<std::uint32_t>(std::min<std::uint64_t>(options.after, UINT32_MAX)));
  auto reply = ask_view<api::ApplyAnswer>(context, "POST", "/v1/notifications",
                                          api::to_request_json(request));
  if (auto* refusal = std::get_if<Refusal>(&reply)) name_notify_options(*refusal);
  const auto answer = value_or_throw(std::move(reply));
  return print_answer(context, answer,
                      show_changes(answer) + "to send a message now, run: " +
                          command_hint(context, "notify test " + options.name) + "\n");
}

int run_notify_list(Context& context) {
  const auto view = api_get<api::NotifyTargetsView>(context, "/v1/notifications");
  std::vector<Row> rows;
  for (const api::NotifyTargetRow& target : view.targets()) {
    rows.push_back({{target.name()},
                    {target.server()},
                    {target.to().empty() ? "-" : join(target.to(), ",")},
                    {format_duration(std::chrono::seconds(target.after_seconds()))},
                    {target.last_sent_at().empty() ? "never" : target.last_sent_at()}});
    if (target.failures() > 0)
      rows.push_back({{"failed " + counted(target.failures(), "time") + ": " + target.error()}});
  }
  if (rows.empty()) {
    return print_answer(
        context, view,
        "there are no notification targets; add one with: agentctl notify add NAME URL\n");
  }
  return print_answer(
      context, view,
      table({{"NAME"}, {"SERVER"}, {"TO"}, {"AFTER"}, {"LAST SENT"}}, rows, context.color));
}

int run_notify_test(Context& context, const NotifyOptions& options) {
  if (context.err_is_terminal) context.err << "waiting up to 25 s for the server" << std::endl;
  const auto view = value_or_throw(
      ask_view<api::NotifyTestView>(context, "POST", notify_path(options) + "/test"));
  return print_answer(context, view,
                      view.server() + " has accepted a test message from " + view.host() + "\n");
}

int run_notify_remove(Context& context, const NotifyOptions& options) {
  const auto answer =
      value_or_throw(ask_view<api::ApplyAnswer>(context, "DELETE", notify_path(options)));
  return print_answer(context, answer, show_changes(answer));
}

std::vector<Option> declare_notify_name(NotifyOptions& options) {
  return {Option("NAME", &options.name, "Name of the target").require()};
}

std::vector<Option> declare_notify_add(NotifyOptions& options) {
  return {
      declare_notify_name(options).front(),
      Option("URL", &options.url, "Mail server (smtp://, smtps://) or webhook (https://)"),
      Option("--url-file FILE", &options.url_file,
             "Read a secret URL from this file, or - for stdin"),
      Option("--mail-to ADDRESS", &options.to, "Recipient of the mail"),
      Option("--mail-from ADDRESS", &options.from, "Sender of the mail"),
      Option("--user USER", &options.user, "Log in as this user"),
      Option("--password-file FILE", &options.password_file,
             "File with the password, or with a webhook's bearer token"),
      Option("--ca-file FILE", &options.ca_file,
             "Trust these certificates instead of the system's"),
      Option("--no-tls", &options.no_tls, "Send mail without STARTTLS, or a password over http://"),
      Option("--after TIME", &options.after, "Send a problem when it has lasted this long")
          .accept_time()
          .show_default("1m")};
}

const Registration notify_group({.name = "notify",
                                 .summary = "Send problems and failovers by mail or webhook"});

const Registration notify_add_subcommand(
    {.name = "notify add",
     .summary = "Add or change a notification target",
     .description = R"(
The target gets every problem that `agentctl status` lists, its end, and every
failover. smtp:// requires STARTTLS, and smtps:// uses TLS from the start. A
webhook gets a POST with JSON. The files are read once, and the cluster stores
their content. Adding a name again replaces all of its settings.
)",
     .examples =
         {"agentctl notify add ops smtp://localhost --no-tls --mail-from ha@example.org --mail-to "
          "ops@example.org",
          "agentctl notify add chat --url-file webhook.txt --after 5m"}},
    declare_notify_add, run_notify_add);

const Registration notify_list_subcommand({.name = "notify list",
                                           .summary = "List the notification targets",
                                           .examples = {"agentctl notify list"}},
                                          run_notify_list);

const Registration notify_test_subcommand({.name = "notify test",
                                           .summary = "Send a test message from this host",
                                           .description = R"(
Succeeds when the server has accepted the message for every recipient. Any host
may have to send notifications, so run it on each of them.
)",
                                           .examples = {"agentctl notify test ops"}},
                                          declare_notify_name, run_notify_test);

const Registration notify_remove_subcommand({.name = "notify remove",
                                             .summary = "Remove a notification target",
                                             .examples = {"agentctl notify remove ops"}},
                                            declare_notify_name, run_notify_remove);

}  // namespace
}  // namespace cierzo::ctl
