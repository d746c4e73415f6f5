// agentctl edit NAME: opens the manifest of a resource in an editor, and applies the result.
#include <unistd.h>

#include <cstdlib>
#include <filesystem>

#include "agent/api/manifests/parser.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "manifests/parse.hpp"
#include "manifests/source.hpp"
#include "resources/os/files.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/resource_parser.hpp"
#include "resources/schema/type_loader.hpp"

namespace cierzo::ctl {
namespace {

struct EditOptions : ChangeOptions {
  std::string name;
  bool dry_run = false, print = false;
};

std::string choose_editor(const Context& context) {
  for (const char* variable : {"VISUAL", "EDITOR"}) {
    if (const char* command = std::getenv(variable); command && *command) return command;
  }
  if (context.interactive) return ::access("/usr/bin/editor", X_OK) == 0 ? "editor" : "vi";
  throw Refusal{exit_usage, "an editor needs a terminal", "in a script, use: agentctl set"};
}

// The manifest in a private directory, which also gets the editor's own files. It is deleted unless
// it has changes that were not stored.
class ManifestDraft {
 public:
  ManifestDraft(const Context& context, const api::ManifestView& stored)
      : context_(context), saved_(stored.manifest()) {
    const char* parent = std::getenv("TMPDIR");
    directory_ = std::string(parent && *parent ? parent : "/tmp") + "/agentctl-XXXXXX";
    report_file_errors(directory_, [&] {
      if (::mkdtemp(directory_.data()) == nullptr) refuse_errno(directory_);
    });
    const bool is_puppet = manifests::syntax_of(saved_, "") == manifests::Syntax::puppet;
    path_ = directory_ + "/" + stored.name() + (is_puppet ? ".pp" : ".yaml");
    write_private(path_, saved_);
  }
  ManifestDraft(const ManifestDraft&) = delete;
  ManifestDraft& operator=(const ManifestDraft&) = delete;
  ~ManifestDraft() {
    if (const std::string text = file_text(path_); !text.empty() && text != saved_) {
      context_.err << "your text is kept in " << path_ << "\n";
      return;
    }
    std::error_code ignored;
    std::filesystem::remove_all(directory_, ignored);
  }

  // Returns the text that the editor has left. As in Git, the editor is a shell command.
  [[nodiscard]] std::string edit(const std::string& editor) const {
    // NOLINTNEXTLINE(bugprone-command-processor): the command is the user's own.
    if (std::system((editor + " " + quote_argument(path_)).c_str()) != 0) {
      throw Refusal{exit_failed, "the editor '" + editor + "' has failed; nothing was changed",
                    "to choose another one, set VISUAL or EDITOR"};
    }
    return read_input(context_, path_, manifests::text_max);
  }
  void mark_saved(const std::string& text) { saved_ = text; }
  [[nodiscard]] const std::string& path() const { return path_; }

 private:
  const Context& context_;
  std::string saved_, directory_, path_;
};

// Adds the files that the text names. A path of the stored manifest keeps its stored content, so
// that its author cannot make this user send a file of this host.
api::ManifestRequest with_named_files(const Context& context, const std::string& text,
                                      const api::ManifestView& stored) {
  api::ManifestRequest request;
  const auto require_text = [](const std::string& content, const std::string& file) {
    if (const auto defect = manifests::Source(content, file).defect())
      throw Refusal{exit_failed, "nothing was changed", {}, {to_string(*defect)}};
    return content;
  };
  request.set_manifest(require_text(text, api::manifest_file_name));
  const FileReader record = [&](const std::string& path,
                                std::string& error) -> std::optional<std::string> {
    if (path.starts_with(time_zone_directory)) return std::string(time_zone_magic);
    const auto content =
        stored.files().contains(path) ? stored.files().at(path) : relative_reader("-")(path, error);
    if (!content) throw Refusal{exit_failed, "nothing was changed", {}, {path + ": " + error}};
    return (*request.mutable_files())[path] = require_text(*content, path);
  };
  const TypesRead types = load_types(type_roots(context));
  const manifests::Parsed parsed = manifests::parse(text, api::manifest_file_name);
  for (const manifests::Declaration& declaration : parsed.declarations) {
    if (const Type* type = find_value(types.types, declaration.type)) {
      (void)read_resource(declaration, *type, record);  // The leader reports the errors.
    } else {
      *request.mutable_files() = stored.files();
    }
  }
  return request;
}

// Throws Refusal unless the plan replaces the very revision that the editor has shown.
void require_edited_revision(const api::PlanView& plan, const api::ManifestView& stored) {
  const std::string& name = stored.name();
  for (const api::ChangeRow& row : plan.changes()) {
    if (row.name() != name && row.renamed_from() != name) {
      throw Refusal{exit_failed,
                    "nothing was changed",
                    {},
                    {"the text declares " + row.name() + " instead of " + name +
                     "; to rename the resource, add renamed_from: " + name}};
    }
    if (row.before() != std::to_string(stored.revision())) {
      throw Refusal{
          exit_failed, name + " has changed while you edited it; nothing was changed",
          "look at the change, and edit it again; see: agentctl describe --history " + name};
    }
  }
}

// Opens the editor until the leader accepts the text, which is then in `request`. Returns its plan,
// or nothing if the text is unchanged or empty.
std::optional<api::PlanView> edit_until_valid(Context& context, const EditOptions& options,
                                              const api::ManifestView& stored,
                                              const ManifestDraft& draft,
                                              api::ManifestRequest& request) {
  for (const std::string editor = choose_editor(context);;) {
    const std::string text = draft.edit(editor);
    if (text == stored.manifest() || trimmed(text, " \t\r\n").empty()) return std::nullopt;
    try {
      request = with_named_files(context, text, stored);
      auto plan =
          api_post<api::PlanView>(context, "/v1/plan/manifest" + consent_query(options), request);
      require_edited_revision(plan, stored);
      return plan;
    } catch (Refusal& refusal) {
      if (refusal.details.empty()) throw;
      refusal.hint.clear();  // The hint is for clients of the HTTP API.
      const std::string file = api::manifest_file_name;
      for (std::string& error : refusal.details) {
        if (error.starts_with(file + ":")) error.replace(0, file.size(), draft.path());
      }
      if (!context.interactive) throw;
      context.err << join(refusal.details, "\n") << "\n";
      require_confirmation(context, "Edit the text again?");
    }
  }
}

int run_edit(Context& context, const EditOptions& given) {
  EditOptions options = given;
  // The user confirms a plan that names each restart, and cannot add an option in the editor.
  if (context.interactive && !options.yes) options.allow_restart = true;
  const api::StatusView status = get_leader_status(context);
  const std::string name = resolve_name(status, options.name).resource;
  if (!find_named(status.resources(), name))
    throw Refusal{exit_not_found, "there is no resource " + name, "see: agentctl list"};
  const auto stored =
      api_get<api::ManifestView>(context, "/v1/manifests/" + encode_path_segment(name));
  std::optional<ManifestDraft> draft(std::in_place, context, stored);
  api::ManifestRequest request;
  auto plan = edit_until_valid(context, options, stored, *draft, request);
  if (!plan || plan->changes().empty())
    return print_answer(context, api::ApplyAnswer{}, name + ": unchanged\n");
  plan->set_manifest(strip_control_characters(request.manifest()));
  if (options.print) return print_answer(context, *plan, plan->manifest());
  if (options.dry_run) return print_answer(context, *plan, show_plan(*plan));
  auto [answer, goals] =
      store_planned(context, options, *plan, "PUT",
                    "/v1/manifests/" + encode_path_segment(plan->changes(0).name()), request);
  draft->mark_saved(request.manifest());
  draft.reset();  // Ctrl-C during the wait must not leave it behind.
  return finish_change(context, options, std::move(answer), goals, true);
}

std::vector<Option> declare_edit(EditOptions& options) {
  return {resource_or_instance_argument(options.name).require(),
          dry_run_option(options.dry_run),
          Option("--print", &options.print, "Print the new manifest, and change nothing"),
          yes_option(options.yes),
          new_disks_option(options.new_disks),
          allow_restart_option(options.allow_restart),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration edit_subcommand({.name = "edit",
                                    .summary = "Change the manifest of a resource in an editor",
                                    .description = R"(
Opens the manifest in $VISUAL or $EDITOR, shows the plan, and applies it. The
cluster keeps the text with its comments. After an error you can edit it again.
It refuses if the resource has changed in the meantime. A text that was not
applied stays in a private file.
)",
                                    .examples = {"agentctl edit wiki"}},
                                   declare_edit, run_edit);

}  // namespace
}  // namespace cierzo::ctl
