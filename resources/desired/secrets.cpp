#include "resources/desired/secrets.hpp"

#include <map>

#include "resources/desired/role_overrides.hpp"

namespace cierzo {
namespace {

// A text of a resource that is a secret or, as a domain template, can contain one.
struct SecretText {
  std::string* text;
  bool is_template;
};

// The keys are the paths of the attributes in a manifest.
std::map<std::string, SecretText> secret_texts(Resource& resource, const Type& type) {
  std::map<std::string, SecretText> all = {{"user_data", {&resource.cloud_init.user_data, false}},
                                           {"ssh_key", {&resource.ssh.key, false}},
                                           {"vm_domain", {&resource.domain_template, true}}};
  std::erase_if(all, [](const auto& one) { return one.second.text->empty(); });
  for (auto& [key, text] : resource.secrets) all[key] = {&text, false};
  for (auto& [key, text] : resource.attributes) {
    if (key.ends_with(".vm_domain") && is_role_override(type, key)) all[key] = {&text, true};
  }
  return all;
}

// In domain XML, the password of a console is the attribute `passwd` of <graphics>.
std::string hidden_text(const SecretText& secret) {
  std::string text = *secret.text;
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
  for (const auto& [role, slots] : declared.slots) {
    const RoleType* known = type.role(role);
    if (!known) continue;
    for (const auto& [name, attribute] : known->attributes) {
      fill(role.value + "." + name, attribute);
    }
  }
}

Resource hide_secrets(Resource resource, const Type& type) {
  for (const auto& [key, secret] : secret_texts(resource, type)) *secret.text = hidden_text(secret);
  return resource;
}

std::vector<std::string> restore_hidden_secrets(Resource& declared, const Type& type,
                                                const Resource* before) {
  Resource stored = before ? *before : Resource{};
  const auto known = secret_texts(stored, type);
  std::vector<std::string> errors;
  for (const auto& [key, secret] : secret_texts(declared, type)) {
    if (secret.text->find(stored_secret) == std::string::npos) continue;
    const auto found = known.find(key);
    if (found != known.end() && hidden_text(found->second) == *secret.text) {
      *secret.text = *found->second.text;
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
