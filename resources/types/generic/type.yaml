# What needs no type of its own: roles of any name, with their commands straight in the manifest.
# docs/reference/manifests.md, "Commands in the manifest", has the fields.
type: generic
summary: VMs with any roles, whose commands are in the manifest
roles_in_manifest: true
