#include "resources/guest/held_services.hpp"

#include <string_view>

#include "resources/common/shell.hpp"

namespace cierzo {
namespace {

constexpr std::string_view held_variables = R"sh(held_list=/var/lib/cierzo/held-units held_units=
[ ! -s $held_list ] || read -r held_units <$held_list
)sh";

constexpr std::string_view hold_part = R"sh(if [ -s /run/cierzo/stopped-units ]; then
  while read -r unit; do
    mkdir -p /var/lib/cierzo "/etc/systemd/system/$unit.d" &&
      printf '# %s\n[Unit]\nConditionPathExists=/run/cierzo/units-may-start\n' \
        "$(systemctl is-enabled "$unit")" >"/etc/systemd/system/$unit.d/cierzo-held.conf" || exit 1
    held_units="$held_units $unit"
  done </run/cierzo/stopped-units
  printf '%s\n' "$held_units" >$held_list && systemctl daemon-reload || exit 1
  : >/run/cierzo/stopped-units
fi
)sh";

// A `start` that has failed may rely on a running service, which it finds after any other boot. The
// next attempt gets that service, but only the guest itself can connect to it. If the failure had
// another cause, that filter can keep the service from its peers. Every fifth attempt therefore
// begins like the first. The others leave a slow service the time to come up.
constexpr std::string_view offer_part = R"sh(if [ -n "$held_units" ]; then
  : >/run/cierzo/units-may-start
  attempts_file=/run/cierzo/${fact##*/}.tried attempts=0
  [ ! -s "$attempts_file" ] || read -r attempts <"$attempts_file"
  [ "$attempts" = 0 ] || [ -s "$fact" ] || for unit in $held_units; do
    filter=/run/systemd/system/$unit.d/cierzo-local.conf
    if [ $((attempts % 5)) = 0 ]; then
      [ -e "$filter" ] && systemctl stop "$unit" && rm "$filter" && systemctl daemon-reload
    elif [ "${unit##*.} $(systemctl is-active "$unit")" = "service inactive" ]; then
      mkdir -p "${filter%/*}" &&
        printf '[Service]\nIPAddressDeny=any\nIPAddressAllow=\nIPAddressAllow=localhost %s\n' \
          "$(hostname -I)" >"$filter" &&
        systemctl daemon-reload && systemctl start "$unit"
    fi
  done
  echo $((attempts + 1)) >"$attempts_file"
fi
)sh";

// The settings reach the disk before a boot can start the services. A `start` may have disabled a
// unit, in order to run the daemon in its own way. A service that runs from the offer may not have
// read the settings, and systemd keeps its packet filter until it stops.
constexpr std::string_view release_part = R"sh(have_all_started() {
  read -r awaited </run/cierzo/awaited-roles || return 1
  for one in $awaited; do
    [ "$one" = "$started_role" ] || grep -qs '^start ' "/run/cierzo/roles/$one" || return 1
  done
}
if [ -n "$held_units" ] && have_all_started; then
  sync -f /etc || exit 1
  set --
  no_block=--no-block
  for unit in $held_units; do
    hold=/etc/systemd/system/$unit.d/cierzo-held.conf
    filter=/run/systemd/system/$unit.d/cierzo-local.conf
    [ ! -e "$filter" ] || { no_block= && systemctl stop "$unit"; } || exit 1
    case $(systemctl is-enabled "$unit") in
      masked*) ;;
      disabled) ! grep -qsx '# disabled' "$hold" || set -- "$@" "$unit" ;;
      *) set -- "$@" "$unit" ;;
    esac
    rm -f "$hold" "$filter" || exit 1
  done
  systemctl daemon-reload && sync -f /etc || exit 1
  [ $# = 0 ] || systemctl start $no_block "$@"
  rm -f $held_list
fi
)sh";

}  // namespace

std::string hold_services_snippet() { return std::string(held_variables).append(hold_part); }

std::string await_roles_snippet(const std::set<RoleName>& roles) {
  std::string text(held_variables);
  text += "[ -z \"$held_units\" ] || echo";
  for (const RoleName& role : roles) text += " " + shell_quote(role.value);
  return text.append(" >/run/cierzo/awaited-roles || exit 1\nstarted_role=\n").append(release_part);
}

std::string allow_held_services_snippet() { return std::string(held_variables).append(offer_part); }

std::string release_services_snippet() {
  return std::string("started_role=${fact##*/}\n").append(release_part);
}

}  // namespace cierzo
