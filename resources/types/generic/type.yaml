# Roles of any name, with their commands in the manifest. docs/reference/manifests.md lists the fields.
type: generic
summary: VMs with any roles, whose commands are in the manifest
roles_in_manifest: true
