#include "resources/desired/secrets.hpp"

#include <map>
#include "manifests/text_file.hpp"
#include "resources/model/attribute_table.hpp"

namespace cierzo {
namespace {

// A text of a resource that is a secret or, as a domain template, can contain one.
struct SecretText {
  Secret text;
  bool is_template;
  std::function<void(const std::string&)> replace;
};

std::map<std::string, SecretText> secret_settings(VmSettings& vm) {
  std::map<std::string, SecretText> all;
  for (const BuiltInAttribute& row : built_in_attributes()) {
    const bool is_template = row.name == "vm_domain";
    if (!row.secret && !is_template) continue;
    all[std::string(row.name)] = {row.vm.print(vm), is_template,
                                  [&row, &vm](const std::string& text) { row.vm.parse(vm, text); }};
  }
  return all;
}

// The keys are the paths of the attributes in a manifest.
std::map<std::string, SecretText> secret_texts(Resource& resource) {
  std::map<std::string, SecretText> all = secret_settings(resource);
  std::erase_if(all, [](const auto& entry) { return entry.second.text.empty(); });
  for (auto& [key, text] : resource.secrets)
    all[key] = {text, false, [to = &text](const std::string& other) { *to = other; }};
  for (auto& [name, role] : resource.roles) {
    for (const auto& [key, secret] : secret_settings(role.overrides.values)) {
      if (role.overrides.names.contains(key)) all[name.value + "." + key] = secret;
    }
  }
  return all;
}

// In domain XML, the password of a console is the attribute `passwd` of <graphics>.
std::string hidden_text(const SecretText& secret) {
  std::string text = secret.text.reveal();
  if (!secret.is_template) return text.empty() ? text : stored_secret;
  constexpr std::string_view name = "passwd";
  for (std::size_t at = 0; (at = text.find(name, at)) != text.npos;) {
    at += name.size();
    const std::size_t open = text.find_first_not_of("= \t\r\n", at);
    if (open == text.npos || text.find('=', at) > open) continue;
    if (text[open] != '\'' && text[open] != '"') continue;
    text.replace(open + 1, text.find(text[open], open + 1) - open - 1, stored_secret);
  }
  return text;
}

}  // namespace

void fill_secrets(Resource& declared, const Type& type, const Resource* before,
                  const std::function<std::string()>& make) {
  const auto fill = [&](const std::string& name, const AttributeType& attribute) {
    if (!attribute.generate || declared.secrets.count(name) != 0) return;
    const bool is_known = before && before->secrets.count(name) != 0;
    declared.secrets[name] = is_known ? before->secrets.at(name) : make();
  };
  for (const auto& [name, attribute] : type.attributes) fill(name, attribute);
  for (const auto& [role, spec] : declared.roles) {
    const RoleType* known = type.role(role);
    if (!known) continue;
    for (const auto& [name, attribute] : known->attributes) {
      fill(role.value + "." + name, attribute);
    }
  }
}

Resource hide_secrets(Resource resource) {
  for (const auto& [key, secret] : secret_texts(resource)) secret.replace(hidden_text(secret));
  return resource;
}

void keep_stored_line_ends(Resource& declared, Resource stored) {
  const auto known = secret_texts(stored);
  for (const auto& [key, secret] : secret_texts(declared)) {
    const std::string& text = secret.text.reveal();
    const auto found = known.find(key);
    const bool ignores_line_ends = secret.is_template || text.starts_with("#cloud-config") ||
                                   (text.contains("-----BEGIN ") && !key.ends_with("user_data"));
    if (found == known.end() || !ignores_line_ends) continue;
    const std::string& before = found->second.text.reveal();
    if (manifests::plain_text(before) == text) secret.replace(before);
  }
}

std::vector<std::string> restore_hidden_secrets(Resource& declared, const Resource* before) {
  Resource stored = before ? *before : Resource{};
  const auto known = secret_texts(stored);
  std::vector<std::string> errors;
  for (const auto& [key, secret] : secret_texts(declared)) {
    if (!secret.text.reveal().contains(stored_secret)) continue;
    const auto found = known.find(key);
    if (found != known.end() && hidden_text(found->second) == secret.text) {
      secret.replace(found->second.text.reveal());
      continue;
    }
    const bool has_changed = secret.is_template && found != known.end();
    errors.push_back(declared.type + "." + declared.name.value + "." + key + ": " +
                     (has_changed ? "the template has changed" : "no such secret is stored") +
                     "; write the real value instead of " + stored_secret);
  }
  return errors;
}

}  // namespace cierzo
