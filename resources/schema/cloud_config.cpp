#include "resources/schema/cloud_config.hpp"

#include <algorithm>
#include <array>
#include <ranges>
#include <vector>

#include "manifests/ascii.hpp"
#include "manifests/nearest.hpp"
#include "manifests/yaml_tree.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

using manifests::YamlNode;

// The prefixes of "User data formats" in cloud-init's documentation, in lower case.
constexpr std::array format_prefixes{
    "#cloud-config", "#!",           "#include",      "#cloud-boothook",
    "#part-handler", "## template:", "content-type:", "mime-version:"};

// The top-level keys of cloud-init 25.1. An image may know others, so only a near miss is reported.
constexpr std::string_view cloud_config_keys =
    "allow_public_ssh_keys ansible apk_repos apt apt_pipelining apt_reboot_if_required apt_update "
    "apt_upgrade authkey_hash autoinstall bootcmd byobu_by_default ca-certs ca_certs chef "
    "chpasswd cloud_config_modules cloud_final_modules cloud_init_modules create_hostname_file "
    "device_aliases disable_ec2_metadata disable_root disable_root_opts disk_setup drivers fan "
    "final_message fqdn fs_setup groups growpart grub-dpkg grub_dpkg hostname keyboard landscape "
    "launch-index locale locale_configfile lxd manage_etc_hosts manage_resolv_conf mcollective "
    "merge_how merge_type migrate mount_default_fields mounts no_ssh_fingerprints ntp output "
    "package_reboot_if_required package_update package_upgrade packages password phone_home "
    "power_state prefer_fqdn_over_hostname preserve_hostname puppet random_seed reporting "
    "resize_rootfs resolv_conf rh_subscription rsyslog runcmd salt_minion snap spacewalk ssh "
    "ssh_authorized_keys ssh_deletekeys ssh_fp_console_blacklist ssh_genkeytypes ssh_import_id "
    "ssh_key_console_blacklist ssh_keys ssh_publish_hostkeys ssh_pwauth ssh_quiet_keygen swap "
    "system_info timezone ubuntu_advantage ubuntu_pro updates user users vendor_data version "
    "wireguard write_files yum_repo_dir yum_repos zypper";

// cloud-init ignores the case of a prefix. Only a cloud-config works after leading white space.
std::string normalize_header(std::string_view text) {
  const auto begin = [](std::string_view whole) {
    return manifests::to_lowercase(std::string(whole.substr(0, 32)));
  };
  const std::string header = begin(trimmed(text, " \t\r\n"));
  return header.starts_with("#cloud-config") ? header : begin(text);
}

void warn_of_misspelled_keys(const YamlNode& root, const FieldReport& report) {
  const auto known =
      std::views::split(cloud_config_keys, ' ') | std::ranges::to<std::vector<std::string>>();
  for (const manifests::YamlEntry& entry : root.entries) {
    if (std::ranges::contains(known, entry.key)) continue;
    if (const std::string hint = manifests::did_you_mean(entry.key, known); !hint.empty())
      report.warn(entry.at, "cloud-init ignores '" + entry.key + "'; " + hint);
  }
}

// `user` names the default user in another way, and a text lists users with commas.
void warn_of_missing_default_user(const YamlNode& root, const FieldReport& report) {
  const YamlNode* users = root.find("users");
  if (users == nullptr || users->kind != YamlNode::Kind::sequence || root.find("user") != nullptr)
    return;
  const auto is_default = [](const YamlNode& user) {
    const YamlNode* name = user.find("name");
    return (name == nullptr ? user : *name).text == "default";
  };
  if (std::ranges::none_of(users->children, is_default)) {
    report.warn(users->at,
                "without `- default` in `users`, no user gets the manifest's ssh_authorized_keys");
  }
}

}  // namespace

bool has_user_data_format(std::string_view text) {
  const std::string header = normalize_header(text);
  return std::ranges::any_of(format_prefixes,
                             [&](const char* prefix) { return header.starts_with(prefix); });
}

void check_cloud_config(const std::string& text, const std::string& path, bool has_ssh_keys,
                        const FieldReport& report) {
  const std::string header = normalize_header(text);
  if (!header.starts_with("#cloud-config")) return;
  using enum YamlNode::Kind;
  const manifests::YamlTree tree = manifests::parse_yaml_tree(text, path);
  // The variants of the format, such as #cloud-config-archive, are lists.
  const bool needs_keys = !header.starts_with("#cloud-config-");
  if (const auto& error = tree.syntax_error) {
    report.error(error->at, "cloud-init would ignore this file: " + error->what +
                                (error->expected.empty() ? "" : ": " + error->expected));
    return;
  }
  if (needs_keys && tree.root.kind != mapping && tree.root.kind != null) {
    report.error(tree.root.at,
                 "cloud-init would ignore this file: it must have 'key: value' lines");
  } else if (const auto& duplicate = tree.duplicate_key) {
    report.warn(duplicate->at, duplicate->what + ": " + duplicate->expected +
                                   "; cloud-init uses only the last one");
  }
  warn_of_misspelled_keys(tree.root, report);
  if (has_ssh_keys) warn_of_missing_default_user(tree.root, report);
}

}  // namespace cierzo
