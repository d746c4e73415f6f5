// The attributes of a type whose text is not simply the scalar in the manifest. Pure.
//
//   file    The manifest has a path, and scripts get the content of that file.
//   users   Scripts get a line "NAME UID KEY" for each SSH key, or "NAME UID" without a key.
//   share   A directory on all VMs. Scripts get "SERVER:/PATH", or the size of a volume that the
//           role AttributeType::served_by has at /NAME.
#pragma once
#include <string>
#include <string_view>

#include "resources/schema/attributes.hpp"
#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

[[nodiscard]] inline bool is_compound(AttributeKind kind) { return kind >= AttributeKind::file; }

// Returns the text of such an attribute. The text has no meaning after a reported error.
[[nodiscard]] std::string read_compound(const manifests::Value& value,
                                        const AttributeType& attribute, const FileReader& read_file,
                                        const FieldReport& report);
// The inverse of read_compound() for `users`.
[[nodiscard]] manifests::Value users_value(const std::string& text);

// True for a name that `useradd` accepts and that is safe as an argument of a shell or ssh.
[[nodiscard]] bool is_user_name(std::string_view text);

// Gives the roles the volumes of their shares. `resource` is that of the context, and has its
// roles' overrides.
void add_share_volumes(const ResourceContext& context, Resource& resource);
// The inverse of add_share_volumes().
[[nodiscard]] Resource without_share_volumes(Resource resource, const Type& type);

// Returns the value of an attribute that the manifest omits, or none if the attribute has no
// default.
[[nodiscard]] std::optional<std::string> default_value(const AttributeType& attribute,
                                                       const Resource& resource);

}  // namespace cierzo
