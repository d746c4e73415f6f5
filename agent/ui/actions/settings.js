// The actions for notification targets, guest networks, API tokens and invitations.
import {ApiError, field_error, get, path, post, request} from "../lib/api.js";
import {fill, make} from "../lib/dom.js";
import {date} from "../lib/format.js";
import {
  button,
  checkbox,
  choice,
  field_row,
  input,
  more_fields,
  note,
  text_area,
  toolbar
} from "../lib/widgets.js";

const hour = 3600, day = 24 * hour;

const list_of = (text = "") => text.split(/[\s,]+/).filter(Boolean);

// A form starts from the stored object, because the row on the screen may be old.
async function load_named(target, list, name) {
  const found = (await get(target))[list].find((row) => row.name === name);
  if (!found) throw new ApiError(404, {error: `${name} has been removed`});
  return found;
}

function show_secret(secret, ...advice) {
  const copy = button("Copy", async () => {
    try {
      await navigator.clipboard.writeText(secret);
      fill(copy, "Copied");
    } catch {
      fill(copy, "Copy it by hand");
    }
  });
  return [
    make("p", {}, "Keep this token secret. It cannot be shown again."),
    make("div", {class: "secret"}, make("code", {id: "secret"}, secret), toolbar(copy)),
    make("p", {}, advice)
  ];
}

// Takes a NotifyTargetRow. An empty revision adds a target.
function target_form({kind, name, server, from, to = [], after_seconds = 60, revision = ""}) {
  const is_mail = kind === "mail";
  const server_fields = [
    input("url", is_mail ? "Mail server" : "URL", {
      required: !name,
      placeholder: is_mail ? "smtp://mail.example.org:587" : "https://chat.example.org/hook"
    }),
    field_row(input("user", "User (optional)"),
              input("password", is_mail ? "Password" : "Password or bearer token",
                    {type: "password", autocomplete: "new-password"})),
    checkbox("no_tls",
             is_mail ? "No TLS: the server is a relay without STARTTLS"
                     : "No TLS: allow a password over http://"),
    text_area("ca", "CA certificates in PEM (optional)", {rows: 2})
  ];
  return {
    fields: [
      !name && [input("name", "Name", {required: true}), server_fields],
      is_mail &&
        [input("from", "Sender", {value: from}), input("to", "Recipients", {value: to.join(", ")})],
      input("after_seconds", "Seconds that a problem must last before it is sent",
            {type: "number", min: 0, max: day, value: after_seconds, required: true}),
      name &&
        more_fields("Replace the server or its login",
                    note(`Leave all of these fields empty to keep ${server} and its login.`),
                    server_fields)
    ],
    async run(values) {
      if (!is_mail && values.url.startsWith("smtp"))
        throw field_error("url", "a webhook needs https:// or http://");
      return post("v1/notifications", {name, revision, ...values, to: list_of(values.to)});
    },
  };
}

// Takes a NetworkRow. An empty revision adds a network.
function network_form({
  name,
  cidr,
  bridge,
  vlan,
  gateway,
  range,
  dns = [],
  dhcp_servers = [],
  no_probe,
  revision = ""
}) {
  const send = (values, dry_run) => request("PUT", path`v1/networks/${name ?? values.name}`, {
    name,
    revision,
    no_probe,
    ...values,
    vlan: values.vlan || 0,
    dns: list_of(values.dns),
    dhcp_servers: list_of(values.dhcp_servers),
    dry_run
  });
  return {
    title: name ? `Change network ${name}` : "Add network",
    text: "The bridge must already exist on every host that runs VMs.",
    // The name is a part of the path, where the agent could not blame a field for these characters.
    fields: [
      !name && input("name", "Name", {required: true, pattern: "\\w[\\w.\\-]*"}),
      field_row(
        input("bridge", "Bridge", {value: bridge, required: true}),
        input("vlan", "VLAN (optional)", {type: "number", min: 1, max: 4094, value: vlan || ""})),
      field_row(input("cidr", "Subnet, as ADDRESS/BITS", {value: cidr}),
                input("gateway", "Gateway (optional)", {value: gateway})),
      input("range", "Addresses for new VMs, as FIRST-LAST (optional)", {value: range}),
      input("dns", "DNS servers", {value: dns.join(", ")}),
      input("dhcp_servers", "DHCP servers (optional)", {value: dhcp_servers.join(", ")})
    ],
    preview: (values) => send(values, true),
    run: (values) => send(values, false),
  };
}

export const settings_actions = {
  add_mail: {label: "Add mail", role: "admin", dialog: () => target_form({kind: "mail"})},
  add_webhook: {label: "Add webhook", role: "admin", dialog: () => target_form({kind: "webhook"})},
  edit_notification: {
    label: "Change",
    role: "admin",
    dialog: async (name) => target_form(await load_named("v1/notifications", "targets", name))
  },

  test_notification: {
    label: "Send a test",
    role: "admin",
    dialog: (name) => ({
      title: `Send a test message to ${name}`,
      run: () => post(path`v1/notifications/${name}/test`)
                   .then(({server, host}) => ({message: `${server} has accepted it from ${host}`})),
    })
  },

  remove_notification: {
    label: "Remove",
    role: "admin",
    danger: true,
    dialog: (name) => ({
      text: "The target gets no more notifications, and its login is deleted.",
      run: () => request("DELETE", path`v1/notifications/${name}`),
    })
  },

  add_network: {label: "Add network", role: "admin", dialog: () => network_form({})},
  edit_network: {
    label: "Change",
    role: "admin",
    dialog: async (name) => network_form(await load_named("v1/networks", "networks", name))
  },

  remove_network: {
    label: "Remove",
    role: "admin",
    danger: true,
    dialog: (name) => ({
      text: "A network can be removed only if no VM uses it. Its bridge stays on the hosts.",
      run: () => request("DELETE", path`v1/networks/${name}`),
    })
  },

  create_token: {
    label: "Create token",
    role: "admin",
    dialog: () => ({
      text:
        "A token is valid on every host. An admin's token is equivalent to root on all of them.",
      fields: [
        input("name", "Name", {required: true}),
        field_row(choice("role", "Role", ["reader", "operator", "admin"]),
                  choice("ttl_seconds", "Lifetime",
                         [
                           [365 * day, "1 year"], [90 * day, "90 days"], [30 * day, "30 days"],
                           [day, "1 day"], [0, "No limit"]
                         ])),
        input("resources", "Only for these resources (optional)")
      ],
      run: (values) => post(
        "v1/tokens",
        {...values, ttl_seconds: Number(values.ttl_seconds), resources: list_of(values.resources)}),
      done: ({secret}) => show_secret(secret, "Sign in with it, or send it in the header ",
                                      make("code", {}, "Authorization: Bearer"), "."),
    })
  },

  revoke_token: {
    label: "Revoke",
    role: "admin",
    danger: true,
    dialog: (name) => ({
      text: "Every person and program that uses this token loses access.",
      name: () => name,
      run: () => request("DELETE", path`v1/tokens/${name}`),
    })
  },

  invite_host: {
    label: "Invite a host",
    role: "admin",
    dialog: () => ({
      text:
        "Anybody who has the token can add one host to the cluster, and so become root on all hosts.",
      fields: field_row(
        input("name", "Host name (optional)"),
        choice("ttl_seconds", "Lifetime", [[hour, "1 hour"], [day, "1 day"], [7 * day, "7 days"]])),
      run: ({name, ttl_seconds}) =>
        post("v1/cluster/invitations", {name, ttl_seconds: Number(ttl_seconds)}),
      done: ({token, expires_at}) => show_secret(
        token, "Install Cierzo on the new host, run ", make("code", {}, "agentctl host join"),
        ` there as root, and paste the token. It is valid until ${date(expires_at)}.`),
    })
  },

  revoke_invitation: {
    label: "Revoke",
    role: "admin",
    danger: true,
    dialog: (name, id) => ({
      title: `Revoke the invitation for ${name || "any host"}`,
      run: () => request("DELETE", path`v1/cluster/invitations?id=${id}`),
    })
  },
};
