#include "resources/domain_xml/template.hpp"

#include <algorithm>
#include <pugixml.hpp>
#include <stdexcept>
#include <string_view>

#include "manifests/source.hpp"
#include "resources/domain_xml/interfaces.hpp"

namespace cierzo {
namespace {

struct Placeholder {
  std::size_t begin, end;  // Includes the delimiters; `end` is npos if "%>" is missing.
  std::string key;         // Empty unless the placeholder has the form vm[:key].
};

std::vector<Placeholder> placeholders_of(std::string_view text) {
  std::vector<Placeholder> found;
  for (std::size_t begin = text.find("<%"); begin != std::string_view::npos;
       begin = text.find("<%", found.back().end)) {
    const std::size_t end = text.find("%>", begin + 2);
    if (end == std::string_view::npos) {
      found.push_back({begin, std::string_view::npos, {}});
      break;
    }
    std::string inside(text.substr(begin + 2, end - begin - 2));
    std::erase_if(inside, [](char c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; });
    std::string key;
    if (inside.starts_with("=vm[:") && inside.ends_with("]")) {
      key = inside.substr(5, inside.size() - 6);
    }
    found.push_back({begin, end + 2, std::move(key)});
  }
  return found;
}

// The last three could end a comment, CDATA or a processing instruction. A template must have the
// same elements whatever the values are, because the allowlist is checked with other ones.
std::string escaped(std::string_view text) {
  static const std::map<char, std::string> entities = {
      {'<', "&lt;"},    {'>', "&gt;"},  {'&', "&amp;"}, {'"', "&quot;"},
      {'\'', "&apos;"}, {'-', "&#45;"}, {']', "&#93;"}, {'?', "&#63;"}};
  std::string out;
  for (const char c : text) out += entities.contains(c) ? entities.at(c) : std::string(1, c);
  return out;
}

// Replaces each character of a placeholder with '#'. Positions stay the same, and a placeholder
// inside an XML name is an error, as its value would be.
std::string without_placeholders(std::string_view text, const std::vector<Placeholder>& all) {
  std::string xml(text);
  for (const Placeholder& each : all) {
    for (std::size_t i = each.begin; i < each.end; ++i) {
      if (xml[i] != '\n') xml[i] = '#';
    }
  }
  return xml;
}

}  // namespace

PlaceholderValues placeholder_values(const Instance& instance, const std::string& uuid,
                                     const std::string& disk) {
  return {{"name", instance.name.value},
          {"uuid", uuid},
          {"mem", std::to_string(instance.memory_kib)},
          {"ncpu", std::to_string(instance.vcpus)},
          {"disk", disk},
          {"mac", instance.mac}};
}

std::string fill_placeholders(const std::string& text, const PlaceholderValues& values) {
  std::string out;
  std::size_t done = 0;
  for (const Placeholder& each : placeholders_of(text)) {
    const auto value = values.find(each.key);
    if (each.end == std::string::npos || value == values.end()) {
      throw std::invalid_argument("placeholder");
    }
    out += text.substr(done, each.begin - done) + escaped(value->second);
    done = each.end;
  }
  return out + text.substr(done);
}

std::vector<manifests::Diagnostic> template_errors(const std::string& text, const std::string& file,
                                                   const std::string& where) {
  std::vector<manifests::Diagnostic> found;
  const manifests::Source source(text, file);
  if (auto defect = source.defect()) return {*std::move(defect)};
  const std::vector<std::string> names = {"name", "uuid", "mem", "ncpu", "disk", "mac"};
  const std::string_view body = source.text();
  const std::vector<Placeholder> placeholders = placeholders_of(body);
  for (const Placeholder& each : placeholders) {
    const manifests::Position at = source.at(each.begin);
    if (each.end == std::string_view::npos) {
      found.push_back(manifests::error_at(at, where, "'<%' without '%>'"));
      return found;
    }
    if (std::ranges::count(names, each.key) > 0) continue;
    const std::string shown(
        body.substr(each.begin, std::min<std::size_t>(each.end - each.begin, 60)));
    found.push_back(manifests::unknown_name(
        at, where, each.key, names,
        "unknown placeholder '" + shown + "'; placeholders have the form '<%= vm[:name] %>'"));
  }
  const std::string xml = without_placeholders(body, placeholders);
  pugi::xml_document document;
  const pugi::xml_parse_result parsed = document.load_buffer(xml.data(), xml.size());
  if (parsed.status == pugi::status_no_document_element) {
    found.push_back(manifests::error_at(source.at(0), where, "contains no XML element"));
    return found;
  }
  if (!parsed) {
    found.push_back(manifests::error_at(source.at(static_cast<std::size_t>(parsed.offset)), where,
                                        std::string("is not valid XML: ") + parsed.description()));
    return found;
  }
  const pugi::xml_node domain = document.document_element();
  const auto place = [&](const pugi::xml_node& node) {  // The position of the element's '<'.
    return source.at(static_cast<std::size_t>(std::max<std::ptrdiff_t>(1, node.offset_debug())) -
                     1);
  };
  if (std::string_view(domain.name()) != "domain") {
    found.push_back(manifests::error_at(
        place(domain), where,
        "must be a libvirt <domain>, got <" + std::string(domain.name()) + ">"));
  }
  for (pugi::xml_node other = domain.next_sibling(); other; other = other.next_sibling()) {
    if (other.type() != pugi::node_element) continue;
    found.push_back(manifests::error_at(
        place(other), where, "has a second root element, <" + std::string(other.name()) + ">"));
    break;
  }
  for (const pugi::xml_node interface : domain.child("devices").children("interface")) {
    if (const pugi::xml_node vlan = interface.child("vlan"))
      found.push_back(manifests::warning(place(vlan), where, describe_vlan_removal(vlan)));
  }
  return found;
}

}  // namespace cierzo
