#include "resources/domain_xml/template.hpp"

#include <algorithm>
#include <pugixml.hpp>
#include <string_view>

#include "manifests/source.hpp"
#include "resources/domain_xml/interfaces.hpp"
#include "resources/domain_xml/nodes.hpp"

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

const std::vector<std::string> placeholder_keys = {"name", "uuid", "mem", "ncpu", "disk", "mac"};

// The parser sees a placeholder as the mark, the digit of its key, and padding up to its length.
// Positions thus stay the same, and a placeholder inside an XML name is an error.
constexpr char placeholder_mark = '\x01', placeholder_padding = '\x02';

// Precondition: every placeholder is terminated.
pugi::xml_parse_result parse_with_marks(std::string_view text, const std::vector<Placeholder>& all,
                                        pugi::xml_document& document) {
  std::string xml(text);
  for (const Placeholder& placeholder : all) {
    const auto index =
        std::ranges::find(placeholder_keys, placeholder.key) - placeholder_keys.begin();
    const std::size_t length = placeholder.end - placeholder.begin;
    xml.replace(placeholder.begin, length, length, placeholder_padding);
    xml[placeholder.begin] = placeholder_mark;
    xml[placeholder.begin + 1] = static_cast<char>('0' + index);
  }
  return document.load_buffer(xml.data(), xml.size(), pugi::parse_default, pugi::encoding_utf8);
}

// `holder` is an attribute or a text node.
void replace_marks(auto holder, const PlaceholderValues& values) {
  const std::string_view text = holder.value();
  if (!text.contains(placeholder_mark)) return;
  std::string filled;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] == placeholder_mark && i + 1 < text.size()) {
      const auto index = static_cast<std::size_t>(text[++i] - '0');
      if (index < placeholder_keys.size()) filled += values.at(placeholder_keys[index]);
    } else if (text[i] != placeholder_padding) {
      filled += text[i];
    }
  }
  holder.set_value(filled.c_str());
}

void fill_placeholders(pugi::xml_node node, const PlaceholderValues& values) {
  replace_marks(node, values);
  for (const pugi::xml_attribute attribute : node.attributes()) replace_marks(attribute, values);
  for (const pugi::xml_node inner : node.children()) fill_placeholders(inner, values);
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

std::string parse_template(const std::string& text, const PlaceholderValues& values,
                           pugi::xml_document& document) {
  const std::vector<Placeholder> placeholders = placeholders_of(text);
  for (const Placeholder& placeholder : placeholders) {
    if (!values.contains(placeholder.key)) return "the template has an invalid placeholder";
  }
  if (const pugi::xml_parse_result parsed = parse_with_marks(text, placeholders, document); !parsed)
    return parsed.description();
  if (is_nested_too_deeply(document)) return "the elements of the template are nested too deeply";
  if (std::string_view(document.document_element().name()) != "domain")
    return "the root element of the template is not <domain>";
  if (!placeholders.empty()) fill_placeholders(document, values);
  return {};
}

std::vector<manifests::Diagnostic> template_errors(const std::string& text, const std::string& file,
                                                   const std::string& where) {
  std::vector<manifests::Diagnostic> found;
  const manifests::Source source(text, file);
  if (auto defect = source.defect()) return {*std::move(defect)};
  const std::string_view body = source.text();
  const std::vector<Placeholder> placeholders = placeholders_of(body);
  for (const Placeholder& placeholder : placeholders) {
    const manifests::Position at = source.at(placeholder.begin);
    if (placeholder.end == std::string_view::npos) {
      found.push_back(manifests::error_at(at, where, "'<%' without '%>'"));
      return found;
    }
    if (std::ranges::count(placeholder_keys, placeholder.key) > 0) continue;
    const std::string shown(body.substr(
        placeholder.begin, std::min<std::size_t>(placeholder.end - placeholder.begin, 60)));
    found.push_back(manifests::unknown_name(
        at, where, placeholder.key, placeholder_keys,
        "unknown placeholder '" + shown + "'; placeholders have the form '<%= vm[:name] %>'"));
  }
  pugi::xml_document document;
  const pugi::xml_parse_result parsed = parse_with_marks(body, placeholders, document);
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
